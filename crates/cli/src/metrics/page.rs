use libqdevice::report::{ClusterReport, Moment};
use std::fmt::{self, Display, Write as _};

/// Text in the `OpenMetrics` format. Each metric family appears once, with all its samples.
#[derive(Debug, Default)]
pub struct Page {
    text: String,
}

/// Metric family to which samples can be added.
#[derive(Debug)]
pub struct Family<'a> {
    page: &'a mut Page,
    sample: String,
}

impl Page {
    /// Starts a gauge. If its name ends with `_seconds`, this is also its unit.
    pub fn gauge(&mut self, name: &'static str, help: &'static str) -> Family<'_> {
        self.family(name, "gauge", name.to_owned(), help)
    }

    /// Starts a counter. Its samples have the suffix `_total`.
    pub fn counter(&mut self, name: &'static str, help: &'static str) -> Family<'_> {
        self.family(name, "counter", format!("{name}_total"), help)
    }

    fn family(
        &mut self,
        name: &'static str,
        kind: &'static str,
        sample: String,
        help: &'static str,
    ) -> Family<'_> {
        let _ = writeln!(self.text, "# TYPE {name} {kind}");
        if name.ends_with("_seconds") {
            let _ = writeln!(self.text, "# UNIT {name} seconds");
        }
        let _ = writeln!(self.text, "# HELP {name} {}", Escaped(help));
        Family { page: self, sample }
    }

    /// Ends the page and returns its text.
    pub fn finish(mut self) -> String {
        self.text.push_str("# EOF\n");
        self.text
    }
}

impl Family<'_> {
    /// Adds a sample of a cluster.
    pub fn add_of(
        &mut self,
        cluster: &ClusterReport,
        labels: &[(&str, &dyn Display)],
        value: impl Display,
    ) {
        self.add_named(&cluster.name, cluster.name_hex.as_deref(), labels, value);
    }

    /// Adds a sample of the cluster with this name. Names that are not UTF-8 can have the same
    /// text, so they get a second label.
    pub fn add_named(
        &mut self,
        name: &str,
        name_hex: Option<&str>,
        labels: &[(&str, &dyn Display)],
        value: impl Display,
    ) {
        let mut all: Vec<(&str, &dyn Display)> = vec![("cluster", &name)];
        if let Some(digits) = &name_hex {
            all.push(("cluster_hex", digits));
        }
        all.extend(labels);
        self.add(&all, value);
    }

    /// Adds a sample.
    pub fn add(&mut self, labels: &[(&str, &dyn Display)], value: impl Display) {
        let text = &mut self.page.text;
        text.push_str(&self.sample);
        for (index, (name, value)) in labels.iter().enumerate() {
            let begin = if index == 0 { '{' } else { ',' };
            // Writing to a String does not fail.
            let _ = write!(text, "{begin}{name}=\"{}\"", Escaped(&value.to_string()));
        }
        if !labels.is_empty() {
            text.push('}');
        }
        let _ = writeln!(text, " {value}");
    }
}

/// Text that is displayed with the escape sequences of `OpenMetrics`.
struct Escaped<'a>(&'a str);

impl Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for letter in self.0.chars() {
            match letter {
                '\\' => f.write_str("\\\\")?,
                '"' => f.write_str("\\\"")?,
                '\n' => f.write_str("\\n")?,
                other => f.write_char(other)?,
            }
        }
        Ok(())
    }
}

/// Milliseconds, displayed as seconds.
#[derive(Debug, Clone, Copy)]
pub struct Seconds(pub u64);

impl Seconds {
    /// Returns the time between two moments. Returns 0 if `later` is before `earlier`.
    pub const fn between(earlier: Moment, later: Moment) -> Self {
        Self(later.0.saturating_sub(earlier.0))
    }
}

impl From<Moment> for Seconds {
    fn from(moment: Moment) -> Self {
        Self(moment.0)
    }
}

impl Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:03}", self.0 / 1000, self.0 % 1000)
    }
}

/// Converts a page to the text format of Prometheus, in which the family of a counter has the
/// suffix `_total`, too.
///
/// No text fits both formats. The samples are the same.
pub(super) fn as_prometheus(page: &str) -> String {
    let mut text = String::new();
    let mut suffix = "";
    for line in page.lines() {
        let _ = match line.splitn(4, ' ').collect::<Vec<_>>()[..] {
            ["#", "TYPE", name, kind] => {
                suffix = if kind == "counter" { "_total" } else { "" };
                writeln!(text, "# TYPE {name}{suffix} {kind}")
            }
            ["#", "HELP", name, help] => {
                let help = help.replace("\\\"", "\"");
                writeln!(text, "# HELP {name}{suffix} {help}")
            }
            ["#", ..] => Ok(()),
            _ => writeln!(text, "{line}"),
        };
    }
    text
}

/// Content type of the page.
pub(super) const MEDIA_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_families_with_samples() {
        let mut page = Page::default();
        let mut gauge = page.gauge("corosync_x_seconds", "So \"long\".");
        gauge.add(&[("name", &"a\\b\"c\nd"), ("id", &3)], Seconds(1_020));
        page.counter("corosync_y", "How often.").add(&[], 7);
        let page = page.finish();
        assert_eq!(
            as_prometheus(&page),
            "# TYPE corosync_x_seconds gauge\n# HELP corosync_x_seconds So \"long\".\n\
             corosync_x_seconds{name=\"a\\\\b\\\"c\\nd\",id=\"3\"} 1.020\n\
             # TYPE corosync_y_total counter\n# HELP corosync_y_total How often.\ncorosync_y_total 7\n"
        );
        assert_eq!(
            page,
            "# TYPE corosync_x_seconds gauge\n# UNIT corosync_x_seconds seconds\n\
             # HELP corosync_x_seconds So \\\"long\\\".\n\
             corosync_x_seconds{name=\"a\\\\b\\\"c\\nd\",id=\"3\"} 1.020\n\
             # TYPE corosync_y counter\n# HELP corosync_y How often.\ncorosync_y_total 7\n# EOF\n"
        );
    }
}
