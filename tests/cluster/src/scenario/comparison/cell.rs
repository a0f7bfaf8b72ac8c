//! The table of the comparison. Each cell has a situation and a task.

use super::task::{Machines, REJOIN, TASKS, Task};
use crate::program::Side;
use anyhow::{Context as _, Result, bail, ensure};

const TABLE: &str = include_str!("../../../../programs/released/comparison/cells.txt");

/// A line of the table.
#[derive(Debug, Clone)]
pub struct Cell {
    /// The words of the line, joined with dots.
    pub name: String,
    pub(super) task: &'static Task,
    pub(super) nodes: u32,
    pub(super) arbiter: Arbiter,
    /// Daemon of one node. The others have ours.
    pub(super) neighbour: Side,
    pub(super) fault: Fault,
    pub(super) manager: Manager,
    pub(super) names: Names,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arbiter {
    Ours,
    C,
    ThreeOfOurs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    /// The last node has lost its power.
    NodeOff,
    /// The daemon of the first arbiter is stopped.
    ArbiterOff,
    /// The nodes are split, and the administrator works in the half that serves.
    SplitServing,
    /// The nodes are split, and the administrator works in the half that the arbiter refuses.
    SplitRefused,
    /// The last node and the first arbiter are off.
    BothOff,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Manager {
    None,
    Pacemaker,
    Sbd,
}

/// Speed of the name server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    Quick,
    Slow,
}

const NODES: [(&str, u32); 3] = [("2-nodes", 2), ("3-nodes", 3), ("4-nodes", 4)];
const ARBITERS: [(&str, Arbiter); 3] = [
    ("our-arbiter", Arbiter::Ours),
    ("c-arbiter", Arbiter::C),
    ("3-arbiters", Arbiter::ThreeOfOurs),
];
const NEIGHBOURS: [(&str, Side); 2] = [("our-nodes", Side::Ours), ("c-node", Side::C)];
const FAULTS: [(&str, Fault); 5] = [
    ("healthy", Fault::None),
    ("node-off", Fault::NodeOff),
    ("arbiter-off", Fault::ArbiterOff),
    ("split-serving", Fault::SplitServing),
    ("split-refused", Fault::SplitRefused),
];
/// Only the commands that overrule an arbiter meet two faults.
const TWO_FAULTS: [(&str, Fault); 1] = [("both-off", Fault::BothOff)];
const MANAGERS: [(&str, Manager); 3] = [
    ("plain", Manager::None),
    ("pacemaker", Manager::Pacemaker),
    ("sbd", Manager::Sbd),
];
const NAMES: [(&str, Names); 2] = [("quick-dns", Names::Quick), ("slow-dns", Names::Slow)];

impl Cell {
    /// Returns the cells whose name contains one of these texts, or all cells without a text.
    pub fn select(texts: &[String]) -> Result<Vec<Self>> {
        let mut cells = Vec::new();
        for line in TABLE.lines() {
            if !line.is_empty() && !line.starts_with('#') {
                let words: Vec<&str> = line.split_whitespace().collect();
                cells.push(Self::parse(&words).with_context(|| format!("cells.txt: {line}"))?);
            }
        }
        for text in texts {
            let is_known = cells.iter().any(|cell| cell.name.contains(text));
            ensure!(is_known, "no cell has {text} in its name");
        }
        cells.retain(|cell| texts.is_empty() || texts.iter().any(|it| cell.name.contains(it)));
        Ok(cells)
    }

    fn parse(words: &[&str]) -> Result<Self> {
        let &[task, nodes, arbiter, neighbour, fault, manager, names] = words else {
            bail!("a cell has seven words");
        };
        let mut tasks = TASKS.iter().chain([&REJOIN]);
        let cell = Self {
            name: words.join("."),
            task: tasks.find(|it| it.name == task).context("unknown task")?,
            nodes: value(&NODES, nodes)?,
            arbiter: value(&ARBITERS, arbiter)?,
            neighbour: value(&NEIGHBOURS, neighbour)?,
            fault: value(&[&FAULTS[..], &TWO_FAULTS].concat(), fault)?,
            manager: value(&MANAGERS, manager)?,
            names: value(&NAMES, names)?,
        };
        cell.check_is_possible()?;
        Ok(cell)
    }

    fn check_is_possible(&self) -> Result<()> {
        ensure!(
            (self.neighbour, self.arbiter) != (Side::C, Arbiter::ThreeOfOurs),
            "a C node knows only one arbiter"
        );
        if self.task.machines == Machines::Server {
            ensure!(self.arbiter != Arbiter::C, "a C arbiter lacks our commands");
            ensure!(
                self.fault != Fault::SplitRefused,
                "the server is on no side of a split, so use split-serving"
            );
        }
        Ok(())
    }

    /// Returns the running nodes: first the partition in which the administrator works, then the
    /// other one.
    pub(super) fn partitions(&self) -> (Vec<u32>, Vec<u32>) {
        let half = self.nodes.div_ceil(2);
        let (serving, refused) = ((1..=half).collect(), (half + 1..=self.nodes).collect());
        match self.fault {
            Fault::None | Fault::ArbiterOff => ((1..=self.nodes).collect(), Vec::new()),
            Fault::NodeOff | Fault::BothOff => ((1..self.nodes).collect(), Vec::new()),
            Fault::SplitServing => (serving, refused),
            Fault::SplitRefused => (refused, serving),
        }
    }

    /// Returns the node that runs the C program. In a split, it is in the other half.
    pub(super) fn c_node(&self) -> Option<u32> {
        let (_, others) = self.partitions();
        (self.neighbour == Side::C).then(|| others.first().copied().unwrap_or(2))
    }

    /// Returns the nodes on which the administrator runs commands.
    pub(super) fn acting_nodes(&self) -> Vec<u32> {
        let (mut nodes, _) = self.partitions();
        nodes.retain(|&id| Some(id) != self.c_node());
        nodes
    }
}

fn value<T: Copy>(known: &[(&str, T)], word: &str) -> Result<T> {
    let found = known.iter().find(|(name, _)| *name == word);
    Ok(found.with_context(|| format!("unknown word {word}"))?.1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn words<T>(known: &[(&'static str, T)]) -> Vec<&'static str> {
        known.iter().map(|(word, _)| *word).collect()
    }

    fn possible_cells() -> Vec<Cell> {
        let columns = [
            TASKS.iter().map(|task| task.name).collect(),
            words(&NODES),
            words(&ARBITERS),
            words(&NEIGHBOURS),
            words(&FAULTS),
            words(&MANAGERS),
            words(&NAMES),
        ];
        let mut lines = vec![Vec::new()];
        for column in columns {
            let longer = |line: &Vec<_>| -> Vec<_> {
                let with = |word| [&line[..], &[word]].concat();
                column.iter().copied().map(with).collect()
            };
            lines = lines.iter().flat_map(longer).collect();
        }
        lines.iter().flat_map(|line| Cell::parse(line)).collect()
    }

    fn pairs(cells: &[Cell]) -> BTreeSet<(&str, &str)> {
        let mut pairs = BTreeSet::new();
        for cell in cells {
            let words: Vec<&str> = cell.name.split('.').collect();
            for (at, &first) in words.iter().enumerate() {
                pairs.extend(words[at + 1..].iter().map(|&second| (first, second)));
            }
        }
        pairs
    }

    #[test]
    fn table_has_every_possible_pair() {
        let (possible, table) = (possible_cells(), Cell::select(&[]).unwrap());
        let wanted = pairs(&possible);
        // The columns have 312 pairs. A C node excludes three arbiters, and each task of the server
        // excludes two words.
        assert_eq!(wanted.len(), 312 - 1 - 3 * 2);
        assert_eq!(&wanted - &pairs(&table), BTreeSet::new());
    }

    #[test]
    fn no_cell_is_listed_twice() {
        let cells = Cell::select(&[]).unwrap();
        let names: BTreeSet<_> = cells.iter().map(|cell| &cell.name).collect();
        assert_eq!(names.len(), cells.len());
    }

    #[test]
    fn selects_by_part_of_name() {
        let cells = Cell::select(&["both-off".to_owned()]).unwrap();
        assert!(!cells.is_empty());
        assert!(cells.iter().all(|cell| cell.fault == Fault::BothOff));
        assert!(Cell::select(&["5-nodes".to_owned()]).is_err());
    }
}
