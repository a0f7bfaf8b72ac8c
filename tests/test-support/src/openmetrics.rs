//! Checks `OpenMetrics` text with the parser of Prometheus' Python client.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::process::{Command, Stdio};

/// Values of the samples. The key is the name with labels: `corosync_qnetd_up` or `x{a="b"}`.
pub type Samples = BTreeMap<String, f64>;

/// Checks a page and returns its samples.
///
/// Without Prometheus' Python client, the page is not checked: a message says so.
///
/// # Errors
///
/// The broken rule and the line.
pub fn read(text: &str) -> Result<Samples, String> {
    check(text)?;
    let mut samples = Samples::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let sample = line
            .rsplit_once(' ')
            .and_then(|(name, value)| Some((name, value.parse().ok()?)));
        let (name, value) = sample.ok_or_else(|| format!("invalid sample: {line}"))?;
        // The parser ignores repeated samples.
        if samples.insert(name.to_owned(), value).is_some() {
            return Err(format!("duplicate sample: {line}"));
        }
    }
    Ok(samples)
}

fn check(text: &str) -> Result<(), String> {
    // Debian's interpreter: another one in PATH does not have Debian's packages.
    let python = Command::new("/usr/bin/python3")
        .args(["-c", PARSER])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let output = python.and_then(|mut python| {
        let mut input = python.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
        // Fails if the parser is not installed.
        let _ = input.write_all(text.as_bytes());
        drop(input);
        python.wait_with_output()
    });
    let error = output.map_or_else(
        |_| "No module".to_owned(),
        |output| String::from_utf8_lossy(&output.stderr).into_owned(),
    );
    if error.contains("No module") {
        crate::skip::because("python3-prometheus-client is not installed");
        return Ok(());
    }
    error
        .lines()
        .last()
        .map_or(Ok(()), |why| Err(why.to_owned()))
}

/// Python script that parses the text. Unlike the parser, it rejects samples without a `TYPE` line.
const PARSER: &str = "
import sys
from prometheus_client.openmetrics.parser import text_string_to_metric_families
for family in text_string_to_metric_families(sys.stdin.read()):
    if family.type == 'unknown':
        sys.exit('sample outside its family: ' + family.name)
";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_valid_page() {
        let page = "# TYPE a_seconds gauge\n# UNIT a_seconds seconds\n# HELP a_seconds x\n\
                    a_seconds{b=\"c\\\"},{\",d=\"\"} 1.5\n# TYPE e counter\ne_total 3\n# EOF\n";
        let samples = read(page).unwrap();
        assert_eq!(samples.len(), 2);
        assert!((samples["e_total"] - 3.0).abs() < f64::EPSILON);
    }

    #[test]
    fn rejects_invalid_pages() {
        if crate::skip::without(&["/usr/lib/python3/dist-packages/prometheus_client/__init__.py"]) {
            return;
        }
        for page in [
            "# TYPE a gauge\na 1\n",
            "# TYPE a gauge\na 1\n# TYPE a gauge\n# EOF\n",
            "# TYPE a gauge\na 1\n# HELP a late\n# EOF\n",
            "# TYPE a gauge\nb 1\n# EOF\n",
            "# TYPE a counter\na 1\n# EOF\n",
            "# TYPE a_total counter\na_total 1\n# EOF\n",
            "# TYPE a gauge\na{b=\"1\",b=\"2\"} 1\n# EOF\n",
            "# TYPE a gauge\na{b=\"1\"} 1\na{b=\"1\"} 2\n# EOF\n",
            "# TYPE a gauge\na{b=1} 1\n# EOF\n",
            "# TYPE a gauge\na one\n# EOF\n",
            "# TYPE a gauge\n# UNIT a seconds\na 1\n# EOF\n",
            "# TYPE a counter\na_total -1\n# EOF\n",
            "# a\n# EOF\n",
        ] {
            assert!(read(page).is_err(), "{page}");
        }
    }
}
