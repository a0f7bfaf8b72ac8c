//! The limits in `docs/split-brain.md` and the exceptions of the checks are one list.

use sim::{Difference, Flaw, Limit, judge};

const SPLIT_BRAIN: &str = include_str!("../../../docs/split-brain.md");
const DIFFERENCES: &str = include_str!("../../differences.md");

#[test]
fn document_lists_the_limits_of_the_checks() {
    // The last cell of each row has the name, as in `dead-daemon`.
    let mut documented: Vec<&str> = SPLIT_BRAIN
        .lines()
        .filter_map(|line| line.strip_suffix(" |")?.rsplit_once("| "))
        .map(|(_, cell)| cell.trim_matches('`'))
        .filter(|&cell| cell != "Name")
        .collect();
    documented.sort_unstable();
    let mut checked = Limit::ALL.map(Limit::name);
    checked.sort_unstable();
    assert_eq!(documented, checked);
}

#[test]
fn each_limit_occurs_in_its_world() {
    for limit in Limit::ALL {
        let plan = limit.world();
        let outcome = judge(&plan, Flaw::None);
        assert!(outcome.limits.contains(&limit), "{limit:?}: {plan}");
        assert_eq!(outcome.violation, None, "{limit:?}: {plan}");
    }
}

#[test]
fn each_difference_has_a_row() {
    let rows = DIFFERENCES
        .lines()
        .filter_map(|line| line.split('|').nth(1));
    let numbers: Vec<&str> = rows
        .flat_map(|cell| cell.split(','))
        .map(str::trim)
        .collect();
    for difference in Difference::ALL {
        assert!(numbers.contains(&difference.number()), "{difference:?}");
    }
}
