//! Advice for a node that an arbiter excludes, because of the TLS settings or because other nodes
//! own the name of the cluster. The log, `status`, `doctor` and the alarms share these texts.

use crate::checks::Finding;
use crate::fix::{Fix, Place, Step, by_hand};
use libqdevice::base::{TlsMismatch, host_text, shell_word};
use libqdevice::report::{Code, Exclusion, ExclusionRule as Rule};

/// The advice for an [`Exclusion`].
pub trait ExclusionAdvice {
    fn finding(&self) -> Finding;
    fn code(&self) -> Code;
    fn fix(&self) -> Fix;
}

impl ExclusionAdvice for Exclusion {
    fn finding(&self) -> Finding {
        Finding::error(self.code(), self.text(), self.fix())
    }

    fn code(&self) -> Code {
        match self.rule {
            Rule::Tls(_) => Code::TlsDiffers,
            Rule::CertificateInUse | Rule::ClusterRequiresTls => Code::CertificateRequired,
            Rule::OtherAddresses => Code::NameShared,
        }
    }

    fn fix(&self) -> Fix {
        let host = self.host.escape_debug();
        let turn_on = format!("restart corosync-qnetd on {host} with -s on");
        // A cluster that merely has the same name must not get a certificate for it.
        let enrol_own = format!("if that is this cluster, {}", enrol(self));
        let rename = rename_otherwise();
        match self.rule {
            Rule::Tls(TlsMismatch::NodeHasNone) => {
                Fix::from(enrol(self)).or(format!("To work without TLS, {turn_on}"))
            }
            Rule::Tls(TlsMismatch::ServerHasNone) => by_hand(turn_on),
            Rule::Tls(TlsMismatch::Withdrawn) => by_hand(turn_on).or(give_up_tls()),
            Rule::CertificateInUse => by_hand(enrol_own)
                .or("If you are turning TLS off, do so on the other nodes too")
                .or(rename),
            Rule::ClusterRequiresTls => by_hand(enrol_own)
                .or(format!(
                    "If this cluster has given up TLS, run corosync-qnetd-tool forget {} on the \
                     arbiter host",
                    shell_word(&self.cluster)
                ))
                .or(rename),
            Rule::OtherAddresses => by_hand(
                "if the address of this node has changed, check the network between the nodes, \
                 and wait. The arbiter admits it beside a node that it knows, or about 20 s after \
                 those nodes have lost the vote",
            )
            .or(rename),
        }
    }
}

fn enrol(exclusion: &Exclusion) -> Step {
    let address = host_text(&exclusion.host, exclusion.port);
    let words = [exclusion.cluster.as_str(), "--host", &address, "--add"];
    Step::Enrol {
        words: words.map(str::to_owned).to_vec(),
        place: Place::EveryNode,
        algorithm: None,
    }
}

fn give_up_tls() -> String {
    let edit = by_hand("set tls: off in corosync.conf on every node");
    let steps = edit.then([Step::Reload, Step::RestartDaemons]);
    format!("To give up TLS on purpose, {steps}")
}

/// Returns [`RENAME_CLUSTER`] as a sentence that can follow another fix.
pub fn rename_otherwise() -> String {
    RENAME_CLUSTER.replacen("if", "If", 1)
}

/// Fix for two clusters with one name.
pub const RENAME_CLUSTER: &str = "if these are two separate clusters, stop one of them on all its nodes, change cluster_name in \
    its corosync.conf, and start it again. Next, run corosync-qnetd-tool token NEW_NAME on the arbiter host, then run the \
    printed command on every node of that cluster";
