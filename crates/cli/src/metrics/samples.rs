//! Converts a page of metrics to JSON.

use libqdevice::report::Heading;
use serde::Serialize;
use serde_json::Number;
use std::collections::BTreeMap;

/// Output of `metrics --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub(crate) struct Report {
    #[serde(flatten)]
    heading: Heading,
    samples: Vec<Sample>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct Sample {
    name: String,
    labels: BTreeMap<String, String>,
    value: Number,
}

/// Returns the samples of a text that [`Page`](super::Page) has written.
pub(super) fn report(page: &str, heading: Heading) -> Report {
    let lines = page.lines().filter(|line| !line.starts_with('#'));
    Report {
        heading,
        samples: lines.filter_map(sample).collect(),
    }
}

/// Parses `name{label="text",...} value`.
fn sample(line: &str) -> Option<Sample> {
    let (series, value) = line.rsplit_once(' ')?;
    let (name, mut rest) = series.split_once('{').unwrap_or((series, ""));
    let mut labels = BTreeMap::new();
    while let Some((label, quoted)) = rest.split_once("=\"") {
        let (text, behind) = unquoted(quoted)?;
        labels.insert(label.trim_start_matches(',').to_owned(), text);
        rest = behind;
    }
    Some(Sample {
        name: name.to_owned(),
        labels,
        value: value.parse().ok()?,
    })
}

/// Returns the text up to the closing quote without its escapes, and what follows the quote.
fn unquoted(quoted: &str) -> Option<(String, &str)> {
    let mut text = String::new();
    let mut letters = quoted.chars();
    loop {
        text.push(match letters.next()? {
            '"' => return Some((text, letters.as_str())),
            '\\' => match letters.next()? {
                'n' => '\n',
                escaped => escaped,
            },
            letter => letter,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::{Page, Seconds};
    use libqdevice::report::Moment;
    use serde_json::json;

    #[test]
    fn keeps_labels_with_special_characters() {
        let name = "a=\"b\", c\\}\nd";
        let mut page = Page::default();
        let mut gauge = page.gauge("x_seconds", "Help.");
        gauge.add(&[("name", &name), ("id", &3)], Seconds(1_020));
        page.counter("y", "Help.").add(&[], 7);
        let report = report(&page.finish(), Heading::of("metrics", Moment(0)));
        assert_eq!(
            json!(report.samples),
            json!([
                {"name": "x_seconds", "labels": {"name": name, "id": "3"}, "value": 1.02},
                {"name": "y_total", "labels": {}, "value": 7},
            ])
        );
    }
}
