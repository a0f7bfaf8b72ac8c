//! Tests `--list` and `certs list` as text and JSON.

use crate::arbiter::{Arbiter, join};
use crate::host::{Host, NODE_DB, OURS, REQUEST, SERVER_DB, enrolled, signed};
use bed::schema::Schema;
use serde_json::Value;

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

#[test]
fn reports_follow_the_schema() {
    let Some(host) = enrolled() else {
        return;
    };
    host.tool_ok(&["certs", "renew", "c", "--host", "h"]);
    for output in [
        host.tool_ok(&["certs", "list", "--json"]),
        host.run_ok(OURS.node, &["--list", "--json"]),
        host.run(OURS.node, &["--check", "--json"]).out,
    ] {
        assert_eq!(Schema::strict().check(&json(&output)), Ok(()), "{output}");
    }
}

#[test]
fn lists_all_certificates() {
    let Some(host) = enrolled() else {
        return;
    };
    let text = host.run_ok(OURS.node, &["--list"]);
    for part in [
        "QNet CA\n  Role:        authority\n",
        "Cluster Cert\n  Role:        cluster\n  Cluster:     \"c\"\n  Subject:     CN=c\n  Issuer:      CN=QNet CA\n",
        "\n  Key:         P-256, 256 bits\n  Private key: yes\n  Fingerprint: ",
        "\n  State:       used by the daemon, valid\n",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let listed = json(&host.tool_ok(&["certs", "list", "--json"]));
    assert_eq!(listed["schema"], 1);
    assert_eq!(listed["side"], "server");
    assert_eq!(listed["database"], SERVER_DB);
    let field = |name: &str| -> Vec<Value> {
        let certificates = listed["certificates"].as_array().unwrap();
        certificates.iter().map(|one| one[name].clone()).collect()
    };
    assert_eq!(field("role"), ["authority", "server", "cluster"]);
    assert_eq!(field("state"), ["valid", "valid", "valid"]);
    assert_eq!(field("in_use"), [false, true, false]);
    assert_eq!(field("file")[2], "cluster-c.crt");
    assert_eq!(field("clusters")[2], json("[\"c\"]"));
    assert!(field("days_left")[2].as_i64().unwrap() > 36000);
    // NSS's own tool prints the same fingerprint.
    let listing = host.run_ok("certutil", &["-L", "-d", NODE_DB, "-n", "Cluster Cert"]);
    let theirs: String = listing.split_whitespace().collect();
    let ours = field("fingerprint")[2].as_str().unwrap().to_uppercase();
    let pairs: Vec<&str> = (0..32).map(|at| &ours[2 * at..2 * at + 2]).collect();
    assert!(theirs.contains(&pairs.join(":")), "{ours}: {theirs}");
}

#[test]
fn warns_30_days_before_expiry_with_command() {
    let Some(host) = enrolled() else {
        return;
    };
    for (days, state, output) in [("31", "valid", None), ("30", "ending", Some("29 days"))] {
        let sign = ["-s", "-c", REQUEST, "-n", "c", "--days", days];
        host.run_ok(OURS.server, &sign);
        host.run_ok(OURS.node, &["-M", "-c", &signed("c")]);
        let listed = json(&host.tool_ok(&["certs", "list", "--json"]));
        let mut certificates = listed["certificates"].as_array().unwrap().iter();
        let latest = certificates.find(|one| one["file"] == "cluster-c.crt");
        assert_eq!(latest.unwrap()["state"], state, "{listed}");
        let text = host.run_ok(OURS.node, &["--list"]);
        let warned = text
            .lines()
            .find(|line| line.contains("WARNING: expires in"));
        assert_eq!(warned.is_some(), output.is_some(), "{text}");
        if let Some(warned) = warned {
            assert!(warned.contains(output.unwrap()), "{warned}");
            let command = "Run: corosync-qnetd-tool certs renew c (on the arbiter host)";
            assert!(warned.ends_with(command), "{warned}");
        }
    }
}

#[test]
fn lists_open_tokens_without_their_secrets() {
    let Some(arbiter) = Arbiter::start() else {
        return;
    };
    let tokens = ["3", "1"].map(|uses| arbiter.token(&["--uses", uses]));
    for token in &tokens {
        assert_eq!(join(&Host::new().unwrap(), token).exit, Some(0));
    }
    let host = &arbiter.host;
    let mistyped = json(&host.tool_ok(&["token", "typo", "--host", "h", "--json"]));
    let expires = mistyped["details"]["expires"].as_str().unwrap();
    let text = host.tool_ok(&["certs", "list"]);
    let block = format!("Cluster:     \"typo\"\n  Expires:     {expires}\n  Uses left:   16\n");
    assert!(text.ends_with(&block), "{text}");
    let output = host.tool_ok(&["certs", "list", "--json"]);
    let listed = json(&output);
    let open = listed["tokens"].as_array().unwrap().iter();
    let open = open.map(|token| format!("{} {}", token["cluster"], token["uses_left"]));
    assert_eq!(open.collect::<Vec<_>>(), ["\"c\" 2", "\"typo\" 16"]);

    let file = format!("{SERVER_DB}/joined/tokens.json");
    let stored = json(&host.run_ok("cat", &[&file]));
    let key = stored["tokens"][0]["key"].as_str().unwrap();
    for secret in [key, tokens[0].rsplit('/').next().unwrap()] {
        assert!(!text.contains(secret) && !output.contains(secret));
    }
    host.run_ok("sh", &["-c", &format!("echo damaged >{file}")]);
    let text = host.tool_ok(&["certs", "list"]);
    assert!(
        text.contains("QNet CA") && text.contains("cannot list the open tokens"),
        "{text}"
    );
}
