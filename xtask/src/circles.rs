//! Checks that the files of a crate have no circular dependencies.
//!
//! One exception: a `mod.rs` may use the files of its folder, and these may use what `mod.rs`
//! defines.

use crate::files;
use crate::run::{Outcome, fail_if_any};
use crate::source::{Source, module_of};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

pub(crate) const CRATES: [&str; 13] = [
    "libqdevice",
    "qnetd",
    "qdevice",
    "qnetd-tool",
    "qdevice-tool",
    "crates/admin",
    "crates/cli",
    "net-certutil",
    "crates/mail-hook",
    "crates/corosync",
    "crates/health",
    "crates/pki",
    "crates/system",
];

/// Fails with one line per circular dependency.
pub(crate) fn check(root: &Path) -> Outcome {
    let mut wrong = Vec::new();
    for name in CRATES {
        let folder = root.join(name).join("src");
        let mut modules = Modules::new();
        for file in files::rust_below(&folder)? {
            let module = module_of(name, &file);
            let source = Source::read(&folder.join(file), &module)?;
            modules.entry(module).or_insert(source);
        }
        for circle in circles(&modules) {
            wrong.push(format!("use one another: {}", circle.join(", ")));
        }
    }
    fail_if_any(&wrong)
}

/// The files of a crate. The key is a module such as `qnetd::dbus::node`.
type Modules = BTreeMap<String, Source>;

/// Returns the circular dependencies, each as a list of modules. A module is in at most one list.
fn circles(modules: &Modules) -> Vec<Vec<&str>> {
    let mut uses: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (module, source) in modules {
        let others = source
            .uses_without_tests()
            .filter_map(|used| definer(modules, &used.path));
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

/// Returns the module that defines an item. Follows imports and re-exports.
fn definer<'a>(modules: &'a Modules, path: &str) -> Option<&'a str> {
    let mut path = path.to_owned();
    let mut definer = None;
    // Chains of re-exports are short. The limit ends loops between different items with the same
    // name.
    for _ in 0..8 {
        let mut above = path.as_str();
        while !modules.contains_key(above) {
            above = above.rsplit_once("::")?.0;
        }
        let (module, source) = modules.get_key_value(above)?;
        definer = Some(module.as_str());
        let mut names = path[module.len()..].split("::").skip(1);
        let Some(name) = names.next() else { break };
        let mut uses = source.uses_without_tests();
        let Some(import) = uses.find(|used| used.imported_as.as_deref() == Some(name)) else {
            break;
        };
        path = names.fold(import.path.clone(), |above, name| {
            format!("{above}::{name}")
        });
    }
    definer
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(files: &[(&str, &str)]) -> Vec<String> {
        let mut modules = Modules::new();
        for (file, text) in files {
            let module = module_of("top", Path::new(file));
            let source = Source::parse(text, &module).unwrap();
            modules.insert(module, source);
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
    fn follows_renamed_and_imported_modules() {
        let files = [
            ("lib.rs", ""),
            ("a/mod.rs", "pub use b::B as Other;"),
            ("a/b.rs", "use crate::c::C;"),
            ("c.rs", "use crate::a;\nstruct C(a::Other);"),
        ];
        assert_eq!(found(&files), ["top::a::b top::c"]);
    }

    #[test]
    fn ignores_tests_comments_and_other_crates() {
        let a = "use b::B;\n// crate::b\n#[cfg(test)]\nmod tests {\n    use crate::b::B;\n}";
        let files = [("lib.rs", ""), ("a.rs", a), ("b.rs", "use crate::a::A;")];
        assert_eq!(found(&files), [""; 0]);
    }
}
