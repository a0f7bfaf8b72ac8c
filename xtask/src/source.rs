//! Parses a Rust file, and finds its test code and the paths that it uses.

use crate::files;
use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::BTreeSet;
use std::path::Path;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};

/// The facts about a file that the gates need.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// Numbers of the lines of all items with `#[cfg(test)]`.
    test_lines: BTreeSet<usize>,
    uses: Vec<Use>,
}

/// A path in an import, in code, in a macro or in an attribute.
#[derive(Debug)]
pub(crate) struct Use {
    /// The path, beginning with the name of the crate.
    ///
    /// A path without `crate` or `super` is taken as relative to its module. So `std::fmt` in
    /// `qnetd::dbus` becomes `qnetd::dbus::std::fmt`.
    pub(crate) path: String,
    /// The name that an import gives to the path.
    pub(crate) imported_as: Option<String>,
    pub(crate) line: usize,
}

impl Source {
    /// Reads the file of a module such as `qnetd::dbus::node`.
    pub(crate) fn read(file: &Path, module: &str) -> Result<Self, String> {
        Self::parse(&files::read(file)?, module)
            .map_err(|error| format!("{}:{}: {error}", file.display(), error.span().start().line))
    }

    pub(crate) fn parse(text: &str, module: &str) -> syn::Result<Self> {
        let mut reader = Reader {
            module: module.split("::").map(str::to_owned).collect(),
            source: Self::default(),
        };
        reader.visit_file(&syn::parse_file(text)?);
        Ok(reader.source)
    }

    pub(crate) fn is_test_line(&self, number: usize) -> bool {
        self.test_lines.contains(&number)
    }

    pub(crate) fn uses(&self) -> &[Use] {
        &self.uses
    }

    pub(crate) fn uses_without_tests(&self) -> impl Iterator<Item = &Use> {
        let is_outside = |used: &&Use| !self.test_lines.contains(&used.line);
        self.uses.iter().filter(is_outside)
    }
}

/// Returns the module in a file below the folder `src` of a crate.
pub(crate) fn module_of(name: &str, file: &Path) -> String {
    let file = file.with_extension("");
    file.iter()
        .map(|name| name.to_string_lossy())
        .filter(|name| !["lib", "main", "mod"].contains(&name.as_ref()))
        .fold(name.to_owned(), |above, name| format!("{above}::{name}"))
}

struct Reader {
    /// Path of the module that is being read. It may be a module inside the file.
    module: Vec<String>,
    source: Source,
}

impl Reader {
    fn add(&mut self, names: &[syn::Ident], imported_as: Option<&syn::Ident>) {
        let Some(last) = names.last() else { return };
        let mut path = self.module.clone();
        for name in names {
            match name.to_string().as_str() {
                "crate" => path.truncate(1),
                "super" => path.truncate(path.len().max(2) - 1),
                "self" => {}
                name => path.push(name.to_owned()),
            }
        }
        self.source.uses.push(Use {
            path: path.join("::"),
            imported_as: imported_as.map(ToString::to_string),
            line: last.span().start().line,
        });
    }

    /// Adds each path of a tree such as `a::{b, c::d}`.
    fn add_tree(&mut self, above: &[syn::Ident], tree: &syn::UseTree) {
        let with = |name: &syn::Ident| [above, std::slice::from_ref(name)].concat();
        match tree {
            syn::UseTree::Path(it) => self.add_tree(&with(&it.ident), &it.tree),
            syn::UseTree::Name(it) if it.ident == "self" => self.add(above, above.last()),
            syn::UseTree::Name(it) => self.add(&with(&it.ident), Some(&it.ident)),
            syn::UseTree::Rename(it) => self.add(&with(&it.ident), Some(&it.rename)),
            syn::UseTree::Glob(_) => self.add(above, None),
            syn::UseTree::Group(group) => {
                for tree in &group.items {
                    self.add_tree(above, tree);
                }
            }
        }
    }

    /// Adds the paths in the arguments of a macro or an attribute, which have no known grammar.
    fn add_tokens(&mut self, above: &[syn::Ident], tokens: TokenStream) {
        let mut path = above.to_vec();
        // Number of colons since the last name.
        let mut colons = 0;
        for token in tokens {
            match &token {
                TokenTree::Punct(mark) if mark.as_char() == ':' => {
                    colons += 1;
                    continue;
                }
                TokenTree::Ident(name) if colons == 2 => path.push(name.clone()),
                TokenTree::Group(group) if colons == 2 && group.delimiter() == Delimiter::Brace => {
                    self.add_tokens(&path, group.stream());
                    path = above.to_vec();
                }
                TokenTree::Ident(_)
                | TokenTree::Group(_)
                | TokenTree::Punct(_)
                | TokenTree::Literal(_) => {
                    self.end_path(above, &mut path);
                    if let TokenTree::Ident(name) = token {
                        path.push(name);
                    } else if let TokenTree::Group(group) = token {
                        self.add_tokens(&[], group.stream());
                    }
                }
            }
            colons = 0;
        }
        self.end_path(above, &mut path);
    }

    fn end_path(&mut self, above: &[syn::Ident], path: &mut Vec<syn::Ident>) {
        if path.len() > above.len().max(1) {
            self.add(path, None);
        }
        path.truncate(above.len());
    }

    fn note_test(&mut self, attributes: &[syn::Attribute], item: &impl Spanned) {
        let is_test = |attribute: &syn::Attribute| {
            let condition = attribute.parse_args::<syn::Ident>();
            attribute.path().is_ident("cfg") && condition.is_ok_and(|name| name == "test")
        };
        if attributes.iter().any(is_test) {
            let span = item.span();
            let lines = span.start().line..=span.end().line;
            self.source.test_lines.extend(lines);
        }
    }
}

impl Visit<'_> for Reader {
    fn visit_item(&mut self, item: &syn::Item) {
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "any other item counts as code"
        )]
        let attributes: &[_] = match item {
            syn::Item::Const(it) => &it.attrs,
            syn::Item::Enum(it) => &it.attrs,
            syn::Item::Fn(it) => &it.attrs,
            syn::Item::Impl(it) => &it.attrs,
            syn::Item::Mod(it) => &it.attrs,
            syn::Item::Struct(it) => &it.attrs,
            syn::Item::Use(it) => &it.attrs,
            _ => &[],
        };
        self.note_test(attributes, item);
        visit::visit_item(self, item);
    }

    fn visit_impl_item_fn(&mut self, method: &syn::ImplItemFn) {
        self.note_test(&method.attrs, method);
        visit::visit_impl_item_fn(self, method);
    }

    fn visit_item_mod(&mut self, module: &syn::ItemMod) {
        self.module.push(module.ident.to_string());
        visit::visit_item_mod(self, module);
        self.module.pop();
    }

    fn visit_item_use(&mut self, import: &syn::ItemUse) {
        self.add_tree(&[], &import.tree);
    }

    fn visit_path(&mut self, path: &syn::Path) {
        if path.segments.len() > 1 {
            let names: Vec<_> = path.segments.iter().map(|it| it.ident.clone()).collect();
            self.add(&names, None);
        }
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        self.visit_path(&call.path);
        self.add_tokens(&[], call.tokens.clone());
    }

    fn visit_meta_list(&mut self, list: &syn::MetaList) {
        self.add_tokens(&[], list.tokens.clone());
        // serde takes paths as texts: `#[serde(with = "crate::a")]`.
        for token in list.tokens.clone() {
            let text = syn::parse2::<syn::LitStr>(token.into());
            if let Ok(path) = text.and_then(|text| text.parse()) {
                self.visit_path(&path);
            }
        }
    }

    /// `pub(in crate::a)` does not use `a`.
    fn visit_visibility(&mut self, _: &syn::Visibility) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(text: &str) -> String {
        let source = Source::parse(text, "top::a::b").unwrap();
        let paths: Vec<&str> = source.uses_without_tests().map(|it| &*it.path).collect();
        paths.join(" ")
    }

    #[test]
    fn finds_paths_in_every_position() {
        for (text, expected) in [
            (
                "use crate::{c::{self, D}, e::*};",
                "top::c top::c::D top::e",
            ),
            ("use super::super::c as d;", "top::c"),
            ("mod inner { use super::C; }", "top::a::b::C"),
            ("fn f(_: Vec<crate::c::D>) {}", "top::c::D"),
            ("crate::m! { crate::n!() }", "top::m top::n"),
            ("m!(x, [y: super::c::D], z);", "top::a::c::D"),
            ("m! { use crate::{c::D, e}; }", "top::c::D top::e"),
            ("macro_rules! m { () => { $crate::c::f() } }", "top::c::f"),
            ("#[serde(with = \"crate::c\")] struct S;", "top::c"),
        ] {
            assert_eq!(paths(text), expected, "{text}");
        }
    }

    #[test]
    fn ignores_what_uses_no_module() {
        for text in [
            "/* crate::c */ const S: &str = \"crate::c\";",
            "/// [`crate::c`]\npub(in crate::a) struct S;",
            "#[cfg(test)]\nmod tests {\n    use crate::c;\n}",
        ] {
            assert_eq!(paths(text), "", "{text}");
        }
    }

    #[test]
    fn counts_code_before_and_after_tests() {
        let text = "#[cfg(test)]\nmod tests;\nimpl S {\n#[cfg(test)]\nfn f() {\n}\n}\n#[cfg(not(test))]\nfn g() {}\n";
        let source = Source::parse(text, "top").unwrap();
        let code: Vec<usize> = (1..=9).filter(|line| !source.is_test_line(*line)).collect();
        assert_eq!(code, [3, 7, 8, 9]);
    }
}
