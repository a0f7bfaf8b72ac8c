use crate::clock::{Micros, number};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Measured values by name, number of clients and program; one value per round.
#[derive(Debug, Default)]
pub(crate) struct Figures(BTreeMap<(String, u64), BTreeMap<String, Vec<f64>>>);

impl Figures {
    pub(crate) fn add(&mut self, name: &str, clients: usize, program: &str, value: f64) {
        let figure = self.0.entry((name.to_owned(), clients as u64)).or_default();
        figure.entry(program.to_owned()).or_default().push(value);
    }

    /// Returns the median of all rounds.
    pub(crate) fn median(&self, name: &str, clients: u64, program: &str) -> Option<f64> {
        let values = self.0.get(&(name.to_owned(), clients))?.get(program)?;
        median(values)
    }

    /// Returns how many times the median of another program our median is.
    pub(crate) fn ratio(&self, name: &str, clients: u64, other: &str) -> Option<f64> {
        let other = self
            .median(name, clients, other)
            .filter(|other| *other > 0.0);
        Some(self.median(name, clients, "ours")? / other?)
    }

    /// Returns the medians of a figure by number of clients.
    pub(crate) fn curve(&self, name: &str, program: &str) -> Vec<(f64, f64)> {
        let known = self.0.keys().filter(|(known, _)| known == name);
        let point = |clients: u64| Some((number(clients), self.median(name, clients, program)?));
        known.filter_map(|(_, clients)| point(*clients)).collect()
    }

    /// Returns a table of medians and ratios.
    pub(crate) fn table(&self) -> String {
        let mut text = format!(
            "| {:<46} | clients | rounds | {:>10} | {:>10} | {:>10} | ours / C | ours / floor |\n\
             |{:-<48}|--------:|-------:|-----------:|-----------:|-----------:|---------:|-------------:|\n",
            "figure", "C", "ours", "floor", ""
        );
        for ((name, clients), values) in &self.0 {
            let shown = |program| {
                self.median(name, *clients, program)
                    .map_or_else(|| "-".to_owned(), short)
            };
            let ratio = |program| {
                self.ratio(name, *clients, program)
                    .map_or_else(String::new, |ratio| format!("{ratio:.3}"))
            };
            let rounds = values.values().map(Vec::len).max().unwrap_or(0);
            // Writing to a string cannot fail.
            let _ = writeln!(
                text,
                "| {name:<46} | {clients:>7} | {rounds:>6} | {:>10} | {:>10} | {:>10} | {:>8} | {:>12} |",
                shown("C"),
                shown("ours"),
                shown("floor"),
                ratio("C"),
                ratio("floor")
            );
        }
        text
    }

    /// Returns all values as CSV, one per line.
    pub(crate) fn csv(&self) -> String {
        let mut text = String::from("figure,clients,program,value\n");
        for ((name, clients), programs) in &self.0 {
            for (program, values) in programs {
                for value in values {
                    let _ = writeln!(text, "{name},{clients},{program},{value}");
                }
            }
        }
        text
    }

    /// Adds the values of a [`csv`](Self::csv) text. Skips invalid lines.
    pub(crate) fn read(&mut self, csv: &str) {
        for line in csv.lines() {
            let fields: Vec<&str> = line.split(',').collect();
            let &[name, clients, program, value] = fields.as_slice() else {
                continue;
            };
            if let (Ok(clients), Ok(value)) = (clients.parse(), value.parse()) {
                self.add(name, clients, program, value);
            }
        }
    }
}

/// Returns the median.
pub(crate) fn median(values: &[f64]) -> Option<f64> {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    let upper = values.get(values.len() / 2)?;
    let lower = values.get(values.len().saturating_sub(1) / 2)?;
    Some(f64::midpoint(*lower, *upper))
}

/// Returns a percentile in milliseconds.
pub(crate) fn percentile(times: &mut [Micros], hundredths: usize) -> f64 {
    times.sort_unstable();
    let last = times.len().saturating_sub(1);
    let at = times.len() * hundredths / 100;
    times
        .get(at.min(last))
        .map_or(f64::NAN, |micros| number(*micros) / 1000.0)
}

/// Formats a value with about three digits.
fn short(value: f64) -> String {
    match value.abs() {
        large if large >= 100.0 => format!("{value:.0}"),
        middle if middle >= 10.0 => format!("{value:.1}"),
        small if small >= 1.0 => format!("{value:.2}"),
        _ => format!("{value:.4}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_can_be_read_back() {
        let mut figures = Figures::default();
        for value in [3.0, 1.0, 2.5] {
            figures.add("storm: time to the last first vote (s)", 100, "ours", value);
        }
        let mut again = Figures::default();
        again.read(&figures.csv());
        assert_eq!(again.csv(), figures.csv());
        let curve = again.curve("storm: time to the last first vote (s)", "ours");
        assert_eq!(curve, [(100.0, 2.5)]);
    }

    #[test]
    fn percentile_of_few_values_is_one_of_them() {
        assert!((percentile(&mut [3000, 1000, 2000], 99) - 3.0).abs() < f64::EPSILON);
        assert!((percentile(&mut [3000, 1000, 2000], 50) - 2.0).abs() < f64::EPSILON);
        assert!(percentile(&mut [], 50).is_nan());
    }
}
