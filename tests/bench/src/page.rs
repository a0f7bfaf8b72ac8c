//! Results and picture of `docs/reference/performance.md`.

use crate::figures::Figures;
use crate::plot;
use anyhow::{Context as _, Result};
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

/// Text, figure and number of clients of each result.
const RESULTS: [(&str, &str, u64); 11] = [
    (
        "With TLS on Debian 12, time until 2,000 nodes are admitted (s)",
        "TLS with OpenSSL 3.0: time to the last admission (s)",
        2000,
    ),
    (
        "With TLS on Debian 12, CPU time for each node (ms)",
        "TLS with OpenSSL 3.0: CPU per admitted node (ms)",
        2000,
    ),
    (
        "With TLS on Debian 12, memory for each node (KiB)",
        "TLS with OpenSSL 3.0: memory per client (KiB)",
        2000,
    ),
    (
        "With TLS on Debian 13, time until 2,000 nodes are admitted (s)",
        "TLS with OpenSSL 3.5: time to the last admission (s)",
        2000,
    ),
    (
        "With TLS on Debian 13, CPU time for each node (ms)",
        "TLS with OpenSSL 3.5: CPU per admitted node (ms)",
        2000,
    ),
    (
        "With TLS on Debian 13, memory for each node (KiB)",
        "TLS with OpenSSL 3.5: memory per client (KiB)",
        2000,
    ),
    (
        "Without TLS, time until 10,000 nodes have their vote (s)",
        "storm: time to the last first vote (s)",
        10_000,
    ),
    (
        "Time to grant the vote after a split, 99th percentile (ms)",
        "split: ACK p99 (ms)",
        10_000,
    ),
    (
        "CPU usage with one heartbeat per node per second (% of one core)",
        HEARTBEATS,
        10_000,
    ),
    (
        "Memory used by the arbiter (MiB)",
        "restart: memory (MiB)",
        10_000,
    ),
    (
        "CPU time of an idle `corosync-qdevice` (s per hour)",
        "idle device: CPU per hour (s)",
        1,
    ),
];

/// Text, figure and numbers of clients of each cost that is compared with other servers.
const RATIOS: [(&str, &str, &[u64]); 8] = [
    (
        "Time until all are admitted with TLS on Debian 12",
        "TLS with OpenSSL 3.0: time to the last admission (s)",
        &[2000],
    ),
    (
        "Time until all are admitted with TLS on Debian 13",
        "TLS with OpenSSL 3.5: time to the last admission (s)",
        &[2000],
    ),
    (
        "CPU time per connecting node with TLS on Debian 12",
        "TLS with OpenSSL 3.0: CPU per admitted node (ms)",
        &[2000],
    ),
    (
        "CPU time per connecting node with TLS on Debian 13",
        "TLS with OpenSSL 3.5: CPU per admitted node (ms)",
        &[2000],
    ),
    (
        "CPU time per connecting node",
        "storm: CPU per client (us)",
        SIZES,
    ),
    ("CPU time per heartbeat", HEARTBEATS, SIZES),
    ("Memory per node", "storm: memory per client (KiB)", SIZES),
    (
        "CPU time to start with TLS on Debian 12",
        "TLS with OpenSSL 3.0: CPU to start (ms)",
        &[2000],
    ),
];

const SIZES: &[u64] = &[100, 2000, 10_000];

/// Seconds of processor time for the heartbeats of 10,000 nodes in one second.
const HEARTBEATS: &str = "steady: CPU per 10000 echoes (s)";

/// Title and figure of the picture.
const PICTURE: (&str, &str) = (
    "Seconds until the last node has its first vote",
    "storm: time to the last first vote (s)",
);

const HEAD: &str = "| Measurement | C version | This version |\n|---|---:|---:|\n";

const RATIOS_HEAD: &str =
    "| Cost | Nodes | Relative to the C version | Relative to the floor |\n|---|---:|---:|---:|\n";

/// Updates the results and the picture in the directory of the page.
pub(crate) fn update(figures: &Figures, docs: &Path) -> Result<()> {
    let path = docs.join("performance.md");
    let page = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    fs::write(&path, with_results(&page, figures)?)?;
    let (title, name) = PICTURE;
    let picture = plot::plot(figures, title, name).with_context(|| format!("no values: {name}"))?;
    Ok(fs::write(docs.join("performance/storm.svg"), picture)?)
}

/// Returns the page with the results of these figures.
fn with_results(page: &str, figures: &Figures) -> Result<String> {
    let mut results = String::new();
    for (result, name, clients) in RESULTS {
        let value = |program| {
            let median = figures.median(name, clients, program);
            let value = median.with_context(|| format!("no value of {program}: {name}"))?;
            let factor = if name == HEARTBEATS { 100.0 } else { 1.0 };
            anyhow::Ok(rounded(value * factor))
        };
        writeln!(
            results,
            "| {result} | {} | {} |",
            value("C")?,
            value("ours")?
        )?;
    }
    let mut ratios = String::new();
    for (cost, name, sizes) in RATIOS {
        for &clients in sizes {
            let ratio = |program| {
                let ratio = figures.ratio(name, clients, program);
                let digits = |ratio| if ratio < 1.0 { 2 } else { 1 };
                ratio.map_or_else(
                    || "–".to_owned(),
                    |ratio| format!("{ratio:.*}", digits(ratio)),
                )
            };
            writeln!(
                ratios,
                "| {cost} | {clients} | {} | {} |",
                ratio("C"),
                ratio("floor")
            )?;
        }
    }
    let page = with_table(page, HEAD, &results)?;
    with_table(&page, RATIOS_HEAD, &ratios)
}

/// Replaces the lines of the table with this head.
fn with_table(page: &str, head: &str, lines: &str) -> Result<String> {
    let (before, rest) = page.split_once(head).context("a table is missing")?;
    let (_, after) = rest.split_once("\n\n").context("a table has no end")?;
    Ok(format!("{before}{head}{lines}\n{after}"))
}

fn rounded(value: f64) -> String {
    let digits = usize::from(value < 10.0);
    format!("{value:.digits$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_has_the_latest_figures() {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference");
        let read = |name| fs::read_to_string(docs.join(name)).unwrap();
        let mut figures = Figures::default();
        figures.read(&read("performance/figures.csv"));
        let page = read("performance.md");
        let how = "Fix: cargo run -p bench -- page --csv docs/reference/performance/figures.csv";
        assert_eq!(with_results(&page, &figures).unwrap(), page, "{how}");
    }
}
