//! `--bundle`: prints a shell script that enrols nodes. The script also works with
//! the C package.

use crate::server::authorities::enrolling_authority;
use crate::server::database_dir::owner_of;
use crate::server::joined::JoinedDir;
use crate::server::site::ArbiterSite;
use crate::server::tokens::valid_certificates;
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::lock;
use openssl::base64::encode_block;
use openssl::x509::X509Ref;
use qdevice_pki::certs::{
    Bundle, CLUSTER_NICKNAME, CertError, CertifiedName, KeyKind, Request, Side, generate_key,
};
use qdevice_system::secret_output;

/// Creates a key and a certificate for a cluster. Prints a script that installs both on a node.
pub fn print(env: &mut Env<'_>, site: &ArbiterSite, name: CertifiedName) -> Result<(), Failure> {
    let dir = env.existing_database(Side::Server)?;
    secret_output::make_private()?;
    // Much shorter than an RSA key. All versions of the C programs accept it.
    let key = generate_key(KeyKind::default())?;
    let request = Request::new(&name, &key)?;
    let locked = lock(&dir)?;
    if !valid_certificates(&dir, name.as_str())?.is_empty() {
        env.print_error(format_args!(
            "Warning: cluster \"{name}\" is already enrolled. Use this text only for nodes of the same cluster: \
             two clusters must not share a name"
        ));
    }
    let authority = enrolling_authority(&dir, &site.nicknames())?;
    let issuer = authority.certificate().to_owned();
    let joined = JoinedDir::create(&locked, owner_of(&dir))?;
    let certificate = joined.issue(authority, &request, NODE)?;
    let bundle = Bundle {
        certificate: certificate.clone(),
        key,
        nickname: None,
        chain: vec![issuer.clone()],
    };
    env.print(text(&name, &issuer, &bundle.to_der(CLUSTER_NICKNAME)?)?);
    env.written().map_err(|error| {
        // Only the incomplete output has the key.
        let _ = joined.withdraw(&certificate);
        Failure::failed(format!(
            "Cannot write the output: {error}. Delete the incomplete text, and run this command again"
        ))
    })?;
    site.record_signing(name.as_str());
    Ok(())
}

/// Returns the shell script that enrols a node.
///
/// Users paste the script into their shell. It runs in a subshell, so that an error does not close
/// their shell.
fn text(name: &CertifiedName, authority: &X509Ref, bundle: &[u8]) -> Result<String, CertError> {
    let pem = authority
        .to_pem()
        .map_err(CertError::openssl("encoding a certificate"))?;
    let authority = String::from_utf8_lossy(pem.trim_ascii_end());
    let encoded = encode_block(bundle);
    let chunks: Vec<_> = encoded.as_bytes().chunks(76).collect();
    let lines = String::from_utf8_lossy(&chunks.join(&b'\n')).into_owned();
    Ok(format!(
        "\
# Enrols a node of cluster \"{name}\" with the quorum arbiter. Contains a private key: keep this text secret.
# Paste it into a root shell on each node, or run it there with sh.
(
set -e
umask 077
db=/etc/corosync/qdevice/net/nssdb
if [ -e $db/cert9.db ] || [ -e $db/cert8.db ]; then
    echo \"This node already has certificates. To replace them, run this first: mv $db $db.old\" >&2
    exit 1
fi
files=$(mktemp -d)
trap 'rm -rf \"$files\"' EXIT
cat > \"$files/ca.crt\" <<'END'
{authority}
END
base64 -d > \"$files/node.p12\" <<'END'
{lines}
END
corosync-qdevice-net-certutil -i -c \"$files/ca.crt\"
corosync-qdevice-net-certutil -m -c \"$files/node.p12\"
cp \"$files/node.p12\" $db/qdevice-net-node.p12
)"
    ))
}

/// Stands for the node of a certificate that all nodes share through a bundle.
pub const NODE: &str = "bundle";
