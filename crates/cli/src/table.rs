//! Formats reports as tables of a given width.

use crate::words;
use comfy_table::{ContentArrangement, Table, presets};
use libqdevice::base::Heuristics;
use libqdevice::report::Certificate;

/// Layout of a report that is available as sentences and as a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    Sentences,
    Table,
}

/// The option `--table`.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct TableOption {
    /// Print a table instead of sentences
    #[arg(long)]
    pub table: bool,
}

impl TableOption {
    pub const fn layout(self) -> Layout {
        if self.table {
            Layout::Table
        } else {
            Layout::Sentences
        }
    }
}

/// Formats columns without borders, like `systemctl`.
pub fn table(width: u16, header: &[&str], rows: Vec<Vec<String>>) -> String {
    let mut table = Table::new();
    table
        .load_preset(presets::NOTHING)
        .set_content_arrangement(ContentArrangement::Dynamic)
        .set_width(width)
        .add_rows(rows);
    if !header.is_empty() {
        table.set_header(header);
    }
    // comfy-table reserves the first space for a border.
    table
        .lines()
        .map(|line| {
            line.strip_prefix(' ')
                .unwrap_or(&line)
                .trim_end()
                .to_owned()
                + "\n"
        })
        .collect()
}

/// Like [`table`], but without rows there is no header either.
pub fn table_unless_empty(width: u16, header: &[&str], rows: Vec<Vec<String>>) -> String {
    if rows.is_empty() {
        String::new()
    } else {
        table(width, header, rows)
    }
}

/// Formats names and values in two columns.
pub fn pairs(width: u16, rows: &[(&str, String)]) -> String {
    let row = |(name, value): &(&str, String)| vec![(*name).to_owned(), value.clone()];
    table(width, &[], rows.iter().map(row).collect())
}

/// Returns a row for each certificate.
pub fn certificates(all: &[Certificate]) -> impl Iterator<Item = (&'static str, String)> {
    all.iter().map(|certificate| {
        let end = words::local(certificate.not_after_ms);
        let day = end.get(..10).unwrap_or(&end);
        let text = format!("{} until {day}", certificate.subject);
        ("Certificate", text)
    })
}

/// Formats a heuristics result.
pub const fn result(heuristics: Heuristics) -> &'static str {
    match heuristics {
        Heuristics::Undefined => "-",
        Heuristics::Pass | Heuristics::Fail => heuristics.word(),
    }
}

/// Minimum width at which a table shows all columns.
pub const WIDE: u16 = 120;
