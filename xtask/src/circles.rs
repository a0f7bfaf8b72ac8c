//! Checks that the files of a crate have no circular dependencies.
//!
//! One exception: a `mod.rs` may use the files of its folder, and these may use what `mod.rs`
//! defines.

use crate::run::Outcome;
use crate::sizes::rust_files;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const CRATES: [&str; 7] = [
    "libqdevice",
    "qnetd",
    "qdevice",
    "qnetd-tool",
    "qdevice-tool",
    "tool-common",
    "net-certutil",
];

/// Fails with one line per circular dependency.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for name in CRATES {
        let source = root.join(name).join("src");
        let mut modules = Modules::new();
        for file in rust_files(&source)? {
            let text =
                std::fs::read_to_string(&file).map_err(|e| format!("{}: {e}", file.display()))?;
            let module = module_of(name, file.strip_prefix(&source).unwrap_or(&file));
            let paths = used_paths(&module, &text);
            modules.entry(module).or_insert(paths);
        }
        for circle in circles(&modules) {
            wrong.push(format!("use one another: {}", circle.join(", ")));
        }
    }
    if wrong.is_empty() {
        Ok(())
    } else {
        Err(wrong.join("\n"))
    }
}

/// The paths that each module uses. The key is a module such as `qnetd::dbus::node`.
///
/// A path without `crate` or `super` is taken as relative to the module. So `std::fmt` becomes
/// `qnetd::dbus::node::std::fmt`.
type Modules = BTreeMap<String, Vec<String>>;

/// Returns the module in a file below `src`.
fn module_of(name: &str, file: &Path) -> String {
    let file = file.with_extension("");
    file.iter()
        .map(|name| name.to_string_lossy())
        .filter(|name| !["lib", "main", "mod"].contains(&name.as_ref()))
        .fold(name.to_owned(), |above, name| format!("{above}::{name}"))
}

/// Returns the circular dependencies, each as a list of modules. A module is in at most one list.
fn circles(modules: &Modules) -> Vec<Vec<&str>> {
    let mut uses: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (module, paths) in modules {
        let others = paths.iter().map(|path| definer(modules, path));
        let is_other = |used: &&str| !format!("{used}::").starts_with(&format!("{module}::"));
        uses.insert(module, others.filter(is_other).collect());
    }
    let mut circles = Vec::new();
    while let Some(first) = uses.keys().next() {
        // Follows the uses to a module that has none, or to one that was passed before.
        let mut walk = vec![*first];
        let start = loop {
            let last = walk.len() - 1;
            let Some(next) = uses[walk[last]].first() else {
                break last;
            };
            match walk.iter().position(|passed| passed == next) {
                Some(start) => break start,
                None => walk.push(next),
            }
        };
        let done = walk.split_off(start);
        uses.retain(|module, _| !done.contains(module));
        for used in uses.values_mut() {
            used.retain(|module| !done.contains(module));
        }
        if done.len() > 1 {
            circles.push(done);
        }
    }
    circles
}

/// Returns the module that defines an item. Follows re-exports.
fn definer<'a>(modules: &'a Modules, mut path: &'a str) -> &'a str {
    let mut module = path;
    // Chains of re-exports are short. The limit ends loops between different items with the same name.
    for _ in 0..5 {
        module = path;
        while !modules.contains_key(module) {
            module = module.rsplit_once("::").expect("the crate is a module").0;
        }
        let name = path[module.len()..].split("::").nth(1);
        let imports = |import: &&String| import.rsplit("::").next() == name;
        match modules[module].iter().find(imports) {
            Some(import) => path = import,
            None => break,
        }
    }
    module
}

/// Returns all paths that the code uses, except in tests.
fn used_paths(module: &str, text: &str) -> Vec<String> {
    let without_tests = text
        .split_once("\n#[cfg(test)]\nmod tests")
        .map_or(text, |(code, _)| code);
    let lines: Vec<&str> = without_tests
        .lines()
        .filter_map(|line| line.split("//").next())
        .collect();
    let code = lines.join("\n");
    let mut paths = Vec::new();
    for start in ["use ", "crate::", "super::"] {
        for (at, _) in code.match_indices(start) {
            if !code[..at].ends_with(|before| is_of_name(before) || before == ':') {
                read_paths(code[at..].trim_start_matches("use "), module, &mut paths);
            }
        }
    }
    paths
}

/// Parses the path or tree at the start of `text`, such as `a::{b, c::d}`.
///
/// Adds each path to `paths`. Returns the remaining text.
fn read_paths<'a>(text: &'a str, above: &str, paths: &mut Vec<String>) -> &'a str {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        loop {
            rest = read_paths(rest, above, paths);
            let end = rest.find([',', '}']).unwrap_or(rest.len());
            match rest[end..].strip_prefix(',') {
                Some(next) => rest = next,
                None => return rest.get(end + 1..).unwrap_or_default(),
            }
        }
    }
    let end = text.find(|c| !is_of_name(c)).unwrap_or(text.len());
    let (name, rest) = text.split_at(end);
    let path = match name {
        "crate" => above
            .split_once("::")
            .map_or(above, |(top, _)| top)
            .to_owned(),
        "super" => above.rsplit_once("::").unwrap_or((above, "")).0.to_owned(),
        "self" | "" => above.to_owned(),
        _ => format!("{above}::{name}"),
    };
    if let Some(rest) = rest.strip_prefix("::") {
        return read_paths(rest, &path, paths);
    }
    if !text.starts_with('}') {
        paths.push(path);
    }
    rest
}

fn is_of_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(files: &[(&str, &str)]) -> Vec<String> {
        let mut modules = Modules::new();
        for (file, text) in files {
            let module = module_of("top", Path::new(file));
            let paths = used_paths(&module, text);
            modules.insert(module, paths);
        }
        let circles = circles(&modules);
        circles.iter().map(|circle| circle.join(" ")).collect()
    }

    #[test]
    fn finds_circle_through_imports_and_paths() {
        let files = [
            ("lib.rs", "mod a;\nmod b;\nmod c;"),
            ("a.rs", "use super::{\n    b::B as Other,\n};"),
            ("b.rs", "fn f() -> crate::c::C { todo!() }"),
            ("c.rs", "use crate::a;"),
        ];
        assert_eq!(found(&files), ["top::a top::b top::c"]);
    }

    #[test]
    fn follows_reexports_to_defining_file() {
        let top = ("a/mod.rs", "mod b;\nmod c;\npub use b::{B, D};\nuse c::C;");
        let down = ("a/b.rs", "use super::{C, Own};");
        assert_eq!(found(&[("lib.rs", ""), top, down, ("a/c.rs", "")]), [""; 0]);
        let up = ("a/c.rs", "use crate::a::D;");
        let circle = found(&[("lib.rs", ""), top, down, up]);
        assert_eq!(circle, ["top::a::b top::a::c"]);
    }

    #[test]
    fn ignores_tests_comments_and_other_crates() {
        let a = "use b::B;\n// crate::b\n#[cfg(test)]\nmod tests {\n    use crate::b::B;\n}";
        let files = [("lib.rs", ""), ("a.rs", a), ("b.rs", "use crate::a::A;")];
        assert_eq!(found(&files), [""; 0]);
    }
}
