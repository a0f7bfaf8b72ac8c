//! The procedures of administrators: enrolment with tokens, renewal, revocation, backup and
//! restore. The certificate programs and the tools run them. The daemons do not link this crate.
//!
//! ```text
//! server   node     the procedures on each host
//! shared            code of both
//! ```

pub mod node;
pub mod server;
pub mod shared;

pub use node::certificates::{Enrolment, NodeCertificates, ServerFault, read_token, terms_of};
pub use node::check::Demand;
pub use server::archive::Backup;
pub use server::backup::{Moved, secrecy_warning};
pub use server::certificates::ServerCertificates;
pub use server::check::check_moved;
pub use server::known_clusters::{ClusterState, KnownCluster, known_clusters, missed_clusters};
pub use server::merge::Merged;
pub use server::options::ArbiterOptions;
pub use server::renewal::Renewed;
pub use server::restore::Restored;
pub use server::revocation::{Revocation, Revoked};
pub use server::site::ArbiterSite;
pub use server::tokens::{Issued, TokenRequest, Uniqueness, ended_text};
pub use shared::env::Env;
pub use shared::join_link::{Rules, Terms};
pub use shared::listing::Listing;
pub use shared::option_values;

/// Returns the schema of each report that this crate defines.
#[cfg(feature = "schema")]
pub fn schemas(generator: &mut schemars::SchemaGenerator) -> Vec<(&'static str, schemars::Schema)> {
    use schemars::JsonSchema as _;
    use shared::{findings, listing};
    vec![
        (listing::LIST_REPORT, listing::List::json_schema(generator)),
        (
            findings::CHECK_REPORT,
            findings::Report::json_schema(generator),
        ),
    ]
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    #[test]
    fn daemons_do_not_link_this_crate() {
        let links_it = |package| {
            let mut tree = Command::new(env!("CARGO"));
            tree.args([
                "tree",
                "--frozen",
                "--all-features",
                "-e",
                "normal",
                "-p",
                package,
            ]);
            let output = tree.output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8_lossy(&output.stdout).contains(env!("CARGO_PKG_NAME"))
        };
        let packages = ["corosync-qnetd", "corosync-qdevice", "corosync-qnetd-tool"];
        assert_eq!(packages.map(links_it), [false, false, true]);
    }
}
