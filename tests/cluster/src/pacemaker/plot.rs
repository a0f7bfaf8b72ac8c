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
    let mut points = Vec::new();
    for ((pairing, settings), runs) in groups {
        let point = Point::new(&pairing, &settings, &runs).with_context(|| {
            format!("{pairing} {settings:?} needs a death, and a harmful outage of everything")
        })?;
        points.push(point);
    }
    points.sort_by(|one, other| one.shortest_harmful.total_cmp(&other.shortest_harmful));
    let mut text = String::new();
    draw_axes(&mut text)?;
    draw_curve(&mut text, &points)?;
    for point in &points {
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
        let harmful = of(Fault::Everything)
            .filter(|run| run.down.is_some() || run.active_fenced || run.passive_fenced);
        let is_c = pairing == "c-c";
        let label = match settings {
            [] if is_c => "C programs".to_owned(),
            [] => "default".to_owned(),
            _ => match settings
                .join(", ")
                .strip_prefix("net_adaptive_heartbeat_interval=")
            {
                Some(millis) => format!("heartbeat {millis} ms"),
                None => settings.join(", "),
            },
        };
        Some(Self {
            label,
            is_c,
            failovers,
            shortest_harmful: harmful.map(|run| run.seconds).reduce(f64::min)?,
        })
    }

    fn median_failover(&self) -> f64 {
        let count = self.failovers.len();
        f64::midpoint(self.failovers[(count - 1) / 2], self.failovers[count / 2])
    }

    /// Draws a dot where harm begins, with a bar for the range of the failover.
    fn draw(&self, text: &mut String) -> fmt::Result {
        let color = if self.is_c { C_COLOR } else { OUR_COLOR };
        let dot = x(self.shortest_harmful);
        let bottom = y(self.failovers[0]);
        let middle = y(self.median_failover());
        let top = y(self.failovers[self.failovers.len() - 1]);
        writeln!(
            text,
            r#"<path d="M{dot:.0} {bottom:.0}V{top:.0}" stroke="{color}" stroke-opacity="0.4" stroke-width="3"/>"#
        )?;
        writeln!(
            text,
            r#"<circle cx="{dot:.0}" cy="{middle:.0}" r="6" fill="{color}"/>"#
        )?;
        // The label stands at the end of the vertical bar: above for C and below for us, so that
        // close points stay apart.
        let line = if self.is_c { top - 24.0 } else { bottom + 17.0 };
        writeln!(
            text,
            r#"<text x="{dot:.0}" y="{line:.0}" text-anchor="middle" fill="{color}" font-weight="bold">{}</text>"#,
            self.label
        )?;
        writeln!(
            text,
            r#"<text x="{dot:.0}" y="{:.0}" text-anchor="middle" fill="{color}">failover {:.1} s</text>"#,
            line + 16.0,
            self.median_failover()
        )
    }
}

/// Connects the points of our programs, which must be in the order of their outages.
fn draw_curve(text: &mut String, points: &[Point]) -> fmt::Result {
    text.push_str(r#"<polyline points=""#);
    for point in points.iter().filter(|point| !point.is_c) {
        let (across, up) = (x(point.shortest_harmful), y(point.median_failover()));
        write!(text, " {across:.0},{up:.0}")?;
    }
    writeln!(
        text,
        r#"" fill="none" stroke="{OUR_COLOR}" stroke-dasharray="5 4"/>"#
    )
}

fn draw_axes(text: &mut String) -> fmt::Result {
    text.push_str(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 700 420" font-family="sans-serif" font-size="13">
<rect width="700" height="420" fill="white"/>
<text x="372" y="408" text-anchor="middle">Shortest network outage that did harm, in seconds (longer is better)</text>
<text transform="translate(18 190) rotate(-90)" text-anchor="middle">Failover after a death, in seconds (shorter is better)</text>
"#,
    );
    for seconds in 4..=11 {
        let at = x(seconds.into());
        writeln!(text, r#"<path d="M{at:.0} 20V362" stroke="whitesmoke"/>"#)?;
        writeln!(
            text,
            r#"<text x="{at:.0}" y="382" text-anchor="middle">{seconds}</text>"#
        )?;
    }
    for seconds in (0..=18).step_by(2) {
        let at = y(seconds.into());
        writeln!(text, r#"<path d="M60 {at:.0}H676" stroke="whitesmoke"/>"#)?;
        writeln!(
            text,
            r#"<text x="52" y="{:.0}" text-anchor="end">{seconds}</text>"#,
            at + 4.0
        )?;
    }
    writeln!(
        text,
        r#"<path d="M60 20V362H676" fill="none" stroke="gray"/>"#
    )
}

fn x(outage: f64) -> f64 {
    60.0 + 88.0 * (outage - 4.0)
}

fn y(failover: f64) -> f64 {
    362.0 - 19.0 * failover
}

const OUR_COLOR: &str = "#0b62a4";
const C_COLOR: &str = "#b35900";

#[cfg(test)]
mod tests {
    #[test]
    fn plot_in_the_manual_shows_the_recorded_runs() {
        let record = include_str!("../../outages.jsonl");
        assert_eq!(
            super::svg(record).unwrap(),
            include_str!("../../../../docs/reference/timing/failover.svg")
        );
    }
}
