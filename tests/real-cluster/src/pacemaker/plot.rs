//! Plot of failover time against survived outage, from recorded runs.

use super::outage::Fault;
use super::record::Run;
use anyhow::{Context as _, Result};
use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

/// Results of one combination of programs and settings, in seconds.
#[derive(Debug)]
struct Point {
    label: String,
    is_c: bool,
    /// Times without service after the death of the active node, ascending. Not empty.
    failovers: Vec<f64>,
    /// Shortest total outage that stopped the service or fenced a node.
    shortest_harmful: f64,
    /// Longest total outage that did neither.
    longest_harmless: f64,
}

/// Draws the runs of a file that `outages --record` has written.
pub fn svg(record: &str) -> Result<String> {
    let mut groups = BTreeMap::<_, Vec<Run>>::new();
    for line in record.lines() {
        let run: Run = serde_json::from_str(line)?;
        groups
            .entry((run.pairing.clone(), run.settings.clone()))
            .or_default()
            .push(run);
    }
    let mut text = String::new();
    draw_axes(&mut text)?;
    for ((pairing, settings), runs) in groups {
        let point = Point::new(&pairing, &settings, &runs).with_context(|| {
            format!("{pairing} {settings:?} needs a death, and a harmless and a harmful outage of everything")
        })?;
        point.draw(&mut text)?;
    }
    Ok(text + "</svg>\n")
}

impl Point {
    fn new(pairing: &str, settings: &[String], runs: &[Run]) -> Option<Self> {
        let of = |fault: Fault| runs.iter().filter(move |run| run.fault == fault.name());
        let mut failovers: Vec<f64> = of(Fault::Death).filter_map(|run| run.down).collect();
        if failovers.is_empty() {
            return None;
        }
        failovers.sort_by(f64::total_cmp);
        let (harmful, harmless): (Vec<_>, Vec<_>) = of(Fault::Everything)
            .partition(|run| run.down.is_some() || run.active_fenced || run.passive_fenced);
        let is_c = pairing == "c-c";
        let label = match settings {
            [] if is_c => "C programs".to_owned(),
            [] => "default".to_owned(),
            _ => settings
                .join(", ")
                .replace("net_adaptive_heartbeat_interval=", "heartbeat "),
        };
        Some(Self {
            label,
            is_c,
            failovers,
            shortest_harmful: harmful.iter().map(|run| run.seconds).reduce(f64::min)?,
            longest_harmless: harmless.iter().map(|run| run.seconds).reduce(f64::max)?,
        })
    }

    /// Draws a dot where harm begins, with a bar for the lengths that had both outcomes and one for the range of the failover.
    fn draw(&self, text: &mut String) -> fmt::Result {
        let color = if self.is_c { "#b35900" } else { "#0b62a4" };
        let count = self.failovers.len();
        let median = f64::midpoint(self.failovers[(count - 1) / 2], self.failovers[count / 2]);
        let left = x(self.shortest_harmful.min(self.longest_harmless));
        let right = x(self.shortest_harmful.max(self.longest_harmless));
        let (bottom, middle, top) = (
            y(self.failovers[0]),
            y(median),
            y(self.failovers[count - 1]),
        );
        writeln!(
            text,
            r#"<path d="M{left:.0} {bottom:.0}V{top:.0}M{left:.0} {middle:.0}H{right:.0}" stroke="{color}" stroke-width="2"/>"#
        )?;
        writeln!(
            text,
            r#"<circle cx="{left:.0}" cy="{middle:.0}" r="5" fill="{color}"/>"#
        )?;
        writeln!(
            text,
            r#"<text x="{:.0}" y="{:.0}" text-anchor="end" fill="{color}">{}</text>"#,
            left - 10.0,
            middle,
            self.label
        )
    }
}

fn draw_axes(text: &mut String) -> fmt::Result {
    text.push_str(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 700 420" font-family="sans-serif" font-size="13">
<rect width="700" height="420" fill="white"/>
<text x="372" y="408" text-anchor="middle">Network outage that is survived, in seconds</text>
<text transform="translate(18 190) rotate(-90)" text-anchor="middle">Failover after the death of a node, in seconds</text>
"#,
    );
    for seconds in (0..=12).step_by(2) {
        let at = x(seconds.into());
        writeln!(text, r#"<path d="M{at:.0} 20V362" stroke="gainsboro"/>"#)?;
        writeln!(
            text,
            r#"<text x="{at:.0}" y="382" text-anchor="middle">{seconds}</text>"#
        )?;
    }
    for seconds in (0..=18).step_by(2) {
        let at = y(seconds.into());
        writeln!(text, r#"<path d="M60 {at:.0}H684" stroke="gainsboro"/>"#)?;
        writeln!(
            text,
            r#"<text x="52" y="{:.0}" text-anchor="end">{seconds}</text>"#,
            at + 4.0
        )?;
    }
    Ok(())
}

fn x(outage: f64) -> f64 {
    60.0 + 52.0 * outage
}

fn y(failover: f64) -> f64 {
    362.0 - 19.0 * failover
}

#[cfg(test)]
mod tests {
    #[test]
    fn plot_in_the_manual_shows_the_recorded_runs() {
        let record = include_str!("../../../data/outages/runs.jsonl");
        assert_eq!(
            super::svg(record).unwrap(),
            include_str!("../../../../docs/timing/failover.svg")
        );
    }
}
