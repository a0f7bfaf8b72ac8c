//! The limits in `docs/timing.md` and the exceptions of the checks are one list.

use sim::{Difference, Flaw, Limit, judge};

const TIMING: &str = include_str!("../../../docs/timing.md");
const DIFFERENCES: &str = include_str!("../../differences.md");

#[test]
fn document_lists_the_limits_of_the_checks() {
    let (_, section) = TIMING.split_once("\n## Limits\n").unwrap();
    let section = section.split("\n## ").next().unwrap();
    // Each entry ends with its name, as in (`dead-daemon`).
    let names: Vec<&str> = section
        .split("\n- ")
        .skip(1)
        .map(|entry| {
            let entry = entry.split("\n\n").next().unwrap().trim_end();
            let name = entry.strip_suffix("`)").and_then(|it| it.rsplit_once("(`"));
            name.map_or(entry, |(_, name)| name)
        })
        .collect();
    assert_eq!(names, Limit::ALL.map(Limit::name));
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
