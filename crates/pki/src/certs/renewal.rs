use super::Side;
use libqdevice::base::shell_word;
use std::path::Path;

/// Owner of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The CA.
    Authority,
    /// The server.
    Server,
    /// A cluster; all its nodes share the certificate.
    Cluster,
}

/// Returns the command that renews a certificate. `side` is the host on which the administrator
/// runs the command.
///
/// `cluster` is the name of the cluster, used only with [`Role::Cluster`].
#[must_use]
pub fn renewal_command(role: Role, side: Side, cluster: &str) -> String {
    match (role, side) {
        (Role::Cluster, Side::Server) => {
            format!("corosync-qnetd-tool certs renew {}", shell_word(cluster))
        }
        (Role::Server, Side::Server) => "corosync-qnetd-tool certs renew".to_owned(),
        (Role::Authority, Side::Server) => new_authority_command(side.default_dir()),
        (Role::Authority, Side::Node) => {
            "corosync-qnetd-tool doctor (on the arbiter host)".to_owned()
        }
        (Role::Cluster | Role::Server, Side::Node) => {
            let command = renewal_command(role, Side::Server, cluster);
            format!("{command} (on the arbiter host)")
        }
    }
}

/// Returns the command that enrols the nodes of a cluster again, even if they already have
/// certificates.
#[must_use]
pub fn enrol_command(cluster: &str, server: &str) -> String {
    let cluster = shell_word(cluster);
    let server = shell_word(server);
    format!("corosync-qdevice-net-certutil -Q --replace -n {cluster} {server} NODE...")
}

/// Returns the command that creates a new CA for the server. The command renames the old
/// database to `DIR.old`.
#[must_use]
pub fn new_authority_command(dir: &Path) -> String {
    let dir = shell_word(&dir.to_string_lossy());
    format!(
        "mv {dir} {dir}.old && corosync-qnetd-certutil -i (then restart corosync-qnetd and enrol every cluster again)"
    )
}

/// Adds the option `--database` to every command in `text` that runs the certificate program of
/// `side`.
///
/// Returns `text` unchanged if `dir` is the default directory.
#[must_use]
pub fn with_database(text: &str, side: Side, dir: &Path) -> String {
    if dir == side.default_dir() {
        return text.to_owned();
    }
    let program = side.program();
    let dir = shell_word(&dir.to_string_lossy());
    text.replace(
        &format!("{program} -"),
        &format!("{program} --database {dir} -"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_cluster_name_for_the_shell() {
        let of = |name| renewal_command(Role::Cluster, Side::Node, name);
        assert_eq!(
            of("c-1"),
            "corosync-qnetd-tool certs renew c-1 (on the arbiter host)"
        );
        assert_eq!(
            of("it's; mine"),
            r"corosync-qnetd-tool certs renew 'it'\''s; mine' (on the arbiter host)"
        );
        assert_eq!(shell_word(""), "''");
    }

    #[test]
    fn names_other_database_in_commands() {
        let text = "Fix: corosync-qnetd-certutil -i (then corosync-qdevice-net-certutil -Q)";
        let of = |dir: &str| with_database(text, Side::Server, Path::new(dir));
        assert_eq!(of("/etc/corosync/qnetd/nssdb/"), text);
        assert_eq!(
            of("/my data"),
            "Fix: corosync-qnetd-certutil --database '/my data' -i (then corosync-qdevice-net-certutil -Q)"
        );
    }
}
