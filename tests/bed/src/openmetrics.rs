//! Checks `OpenMetrics` text with the parser of Prometheus' Python client.

use crate::process::Process;
use serde_json::json;
use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

/// A file of Prometheus' Python client.
const CLIENT: &str = "/usr/lib/python3/dist-packages/prometheus_client/__init__.py";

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
    if !Path::new(CLIENT).is_file() {
        crate::skip::because("python3-prometheus-client is not installed");
        return Ok(());
    }
    match ask_parser(text) {
        Ok(None) => Ok(()),
        Ok(Some(problem)) => Err(problem),
        Err(error) => Err(format!("the parser of metrics does not reply: {error}")),
    }
}

/// Returns the problem that the parser finds in a page.
///
/// Python starts slowly, so all pages share one process. It ends with its input, when this program
/// ends.
fn ask_parser(text: &str) -> io::Result<Option<String>> {
    static PYTHON: Mutex<Option<Process>> = Mutex::new(None);
    let mut kept = PYTHON.lock().unwrap_or_else(PoisonError::into_inner);
    let mut python = kept.take().map_or_else(start_parser, Ok)?;
    let input = python.stdin.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
    let request = format!("{}\n", json!(text));
    input.write_all(request.as_bytes())?;
    let output = python.stdout.as_mut().ok_or(io::ErrorKind::BrokenPipe)?;
    let mut reply = String::new();
    BufReader::new(output).read_line(&mut reply)?;
    let problem = serde_json::from_str(&reply)?;
    *kept = Some(python);
    Ok(problem)
}

fn start_parser() -> io::Result<Process> {
    // Debian's interpreter: another one in PATH does not have Debian's packages.
    Process::start(
        Command::new("/usr/bin/python3")
            .args(["-c", PARSER])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped()),
    )
}

/// Python script that replies to each page with its problem or `null`. Pages and replies are lines
/// of JSON.
///
/// Unlike the parser, it rejects samples without a `TYPE` line.
const PARSER: &str = "
import json, signal, sys
signal.signal(signal.SIGINT, signal.SIG_IGN)
from prometheus_client.openmetrics.parser import text_string_to_metric_families
for line in sys.stdin.buffer:
    problem = None
    try:
        for family in text_string_to_metric_families(json.loads(line)):
            if family.type == 'unknown':
                problem = 'sample outside its family: ' + family.name
    except Exception as error:
        problem = repr(error)
    print(json.dumps(problem), flush=True)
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
        if crate::skip::without(&[CLIENT]) {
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
            assert!(read("# TYPE a gauge\na 1\n# EOF\n").is_ok(), "after {page}");
        }
    }
}
