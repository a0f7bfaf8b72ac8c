//! All test cases.

mod decoding;
mod framing;
mod handshake;
mod init;
mod init_refusals;
mod limits;
mod requests;
mod silence;

use crate::case::Case;
use std::collections::BTreeMap;

/// Returns all cases except those of the decision tables.
pub fn all() -> impl Iterator<Item = &'static Case> {
    let tables = [
        framing::CASES,
        decoding::CASES,
        handshake::CASES,
        init::CASES,
        init_refusals::CASES,
        requests::CASES,
        limits::CASES,
        silence::CASES,
    ];
    tables.into_iter().flatten()
}

/// Returns the cases that match `filter`, grouped by the server options they need.
#[must_use]
pub fn by_server(filter: &str) -> BTreeMap<&'static [&'static str], Vec<&'static Case>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for case in all().filter(|case| case.matches(filter)) {
        groups.entry(case.server).or_default().push(case);
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::Dialect;
    use bed::servers::Release;
    use std::collections::BTreeSet;

    #[test]
    fn cases_have_unique_names_and_descriptions() {
        let mut names = BTreeSet::new();
        for case in all() {
            assert!(names.insert(case.name), "{} twice", case.name);
            assert!(
                !case.rule.is_empty() && !case.shows.is_empty(),
                "{}",
                case.name
            );
        }
    }

    #[test]
    fn known_differences_change_the_script() {
        for case in all() {
            let theirs = Dialect::Theirs(Release::NEWEST);
            let [theirs, ours] = [theirs, Dialect::Ours].map(|d| case.script(d));
            assert_eq!(theirs.differences(), ours.differences(), "{}", case.name);
            if !theirs.differences().is_empty() {
                assert_ne!(theirs.steps, ours.steps, "{} does not differ", case.name);
            }
        }
    }
}
