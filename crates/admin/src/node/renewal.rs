//! `--renew`: replaces the key. The old one is used until the new certificate is imported.

use crate::node::daemon::identity;
use crate::node::database;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::inventory::newest;
use crate::shared::option_values::cluster_name;
use libqdevice::base::shell_word;
use qdevice_pki::certs::{
    CLUSTER_NICKNAME, CertError, KeyKind, Side, certified_names, fingerprint,
};
use std::ffi::OsString;

/// Creates a new key and a request with the same cluster name.
pub fn run(env: &mut Env<'_>, cluster: Option<OsString>, kind: KeyKind) -> Result<(), Failure> {
    let dir = env.existing_database(Side::Node)?;
    let old = newest(&dir, CLUSTER_NICKNAME).or_else(|missing| {
        // A bundle of another program may have another nickname.
        let identity = identity(&dir)?;
        identity.own.map(|own| own.certificate).map_err(|_| missing)
    })?;
    let certified = certified_names(&old).into_iter().next();
    let name = cluster_name(std::os::unix::ffi::OsStrExt::from_bytes(
        certified.unwrap_or_default().as_slice(),
    ))?;
    if cluster.is_some_and(|cluster| cluster != name.as_str()) {
        return Err(CertError::NicknameTaken {
            dir,
            nickname: CLUSTER_NICKNAME.to_owned(),
            name: name.to_string(),
        }
        .into());
    }
    database::request(env, &name, kind)?;
    let fingerprint = fingerprint(&old)?;
    let program = &env.program;
    let word = shell_word(name.as_str());
    let file = shell_word(&format!("cluster-{name}.crt"));
    let lines = format!(
        "\n\
         The current certificate stays valid and in use. Next steps:\n\
         - Copy the request to the arbiter host and run there:\n    corosync-qnetd-certutil -s -c qdevice-net-node.crq -n \
         {word}\n\
         - Copy {file} from there to this node and run here:\n    {program} -M -c {file}\n\
         - Copy qdevice-net-node.p12 to every other node and run there:\n    {program} -m -c qdevice-net-node.p12\n\
         - If the old key may have been stolen: wait until {program} --check reports no problem on any node, then run on the \
         arbiter host:\n    corosync-qnetd-tool certs revoke --fingerprint {fingerprint}"
    );
    env.print(env.with_database(&lines));
    Ok(())
}
