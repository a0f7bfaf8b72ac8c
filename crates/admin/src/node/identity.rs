//! Stores the certificates that a node has received from the server.

use crate::node::database::{BUNDLE_FILE, check_replaceable};
use crate::shared::env::Env;
use crate::shared::failure::Failure;
use crate::shared::files::{Owner, beside, lock};
use crate::shared::inventory::newest;
use crate::shared::new_database::{NewDatabase, StagedFile};
use jiff::Timestamp;
use libqdevice::base::shell_word;
use openssl::x509::X509;
use qdevice_pki::certs::{
    AUTHORITY_NICKNAME, Access, Bundle, CLUSTER_NICKNAME, CertError, Credential, Database, Side,
    certificate_der, certified_names, chain_fault,
};
use qdevice_system::durable;
use std::path::Path;
use std::{fs, io};

/// Certificate and key of a node, and the CA of its server.
pub(crate) struct NewIdentity {
    pub(crate) authority: X509,
    pub(crate) own: Credential,
    pub(crate) cluster: String,
}

impl NewIdentity {
    /// Returns the reason if the server has sent a wrong certificate, otherwise `None`.
    pub(crate) fn fault(&self) -> Result<Option<&'static str>, CertError> {
        let Credential { certificate, key } = &self.own;
        let authorities = std::slice::from_ref(&self.authority);
        if let Some(fault) = chain_fault(certificate, authorities, Side::Node)? {
            return Ok(Some(fault));
        }
        let names = certified_names(certificate);
        let is_ours = certificate
            .public_key()
            .is_ok_and(|public| public.public_eq(key));
        let is_requested = is_ours && names == [self.cluster.as_bytes()];
        Ok((!is_requested).then_some("it sent the certificate of another node"))
    }

    /// Stores the certificates and the key in the node's database.
    ///
    /// An existing database for another server or another cluster name is replaced only if the new
    /// certificate is for the cluster in `corosync.conf`.
    pub(crate) fn store(self, env: &mut Env<'_>, configured: Option<&str>) -> Result<(), Failure> {
        let dir = env.database(Side::Node);
        if Database::files(&dir).is_none() {
            return self.create(&dir, Owner::root());
        }
        let trusts_server = {
            let database = Database::open(&dir, Access::Read)?;
            let authority = certificate_der(&self.authority)?;
            let mut all = database.certificates()?.into_iter();
            all.any(|stored| certificate_der(&stored.certificate).is_ok_and(|der| der == authority))
        };
        let is_configured = configured == Some(self.cluster.as_str());
        let is_renamed = newest(&dir, CLUSTER_NICKNAME)
            .is_ok_and(|old| certified_names(&old) != [self.cluster.as_bytes()]);
        if is_configured && is_renamed {
            return self.replace(env, &dir);
        }
        // A node uses the certificate that starts last. The server backdates a new one, and cannot
        // always read the old one.
        let is_hidden = newest(&dir, CLUSTER_NICKNAME)
            .is_ok_and(|old| old.not_before() > self.own.certificate.not_before());
        if trusts_server && !is_renamed && is_hidden {
            return self.replace(env, &dir);
        }
        if trusts_server {
            let bundle = self.bundle()?;
            let locked = lock(&dir)?;
            locked.change(|database| {
                database.import_key(&self.own.key)?;
                database.import_certificate(&self.own.certificate, CLUSTER_NICKNAME)
            })?;
            let staging = locked.stage()?;
            staging.write(BUNDLE_FILE, &bundle)?;
            return Ok(staging.publish(BUNDLE_FILE, Owner::caller().with_mode(0o600))?);
        }
        if !is_configured {
            let dir = shell_word(&dir.to_string_lossy());
            return Err(Failure::failed(format!(
                "This node has certificates from another arbiter in {dir}. To replace them, run this first: mv {dir} {dir}.old"
            )));
        }
        self.replace(env, &dir)
    }

    /// Creates the database without printing messages.
    fn create(&self, dir: &Path, owner: Owner) -> Result<(), Failure> {
        let bundle = self.bundle()?;
        let new = NewDatabase {
            dir,
            exists_message: "Another program has created the certificate database. Try again"
                .to_owned(),
            owner: &|| owner,
            dir_mode: 0o770,
            mode: 0o660,
        };
        let (result, _messages) = Env::capture(Side::Node, dir, |env| {
            new.create(env, |_, database, staging, owner| {
                database.import_certificate(&self.authority, AUTHORITY_NICKNAME)?;
                database.trust_authority(&self.authority, Side::Node)?;
                database.import_key(&self.own.key)?;
                database.import_certificate(&self.own.certificate, CLUSTER_NICKNAME)?;
                staging.write(BUNDLE_FILE, &bundle)?;
                Ok(vec![StagedFile {
                    name: BUNDLE_FILE.to_owned(),
                    file_owner: owner.with_mode(0o600),
                }])
            })
        });
        result
    }

    /// Replaces the database by a new one. Keeps the old database under another name.
    fn replace(&self, env: &mut Env<'_>, dir: &Path) -> Result<(), Failure> {
        let failed = |error: io::Error| {
            let shown = dir.display();
            Failure::failed(format!("Cannot replace {shown}: {error}"))
        };
        check_replaceable(dir)?;
        // Other programs may be changing the old database.
        let _locked = lock(dir)?;
        let new = beside(dir, "new");
        match fs::remove_dir_all(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
            Ok(()) | Err(_) => {}
        }
        // The daemon may run as the owner of the old database.
        self.create(&new, Owner::of(dir))?;
        // The file names its own directory.
        let modules = new.join("pkcs11.txt");
        fs::write(&modules, Database::module_list(dir))
            .and_then(|()| fs::File::open(&modules)?.sync_all())
            .map_err(failed)?;
        durable::exchange(&new, dir, &beside(dir, "aside")).map_err(failed)?;
        let old = beside(
            dir,
            &format!("old-{}", Timestamp::now().strftime("%Y%m%d%H%M%S")),
        );
        durable::rename(&new, &old).map_err(failed)?;
        let old = old.display();
        env.print(format_args!(
            "The previous certificates were moved to {old}"
        ));
        Ok(())
    }

    /// Encodes certificate and key for the file that crmsh copies to new nodes.
    fn bundle(&self) -> Result<Vec<u8>, CertError> {
        let bundle = Bundle {
            certificate: self.own.certificate.clone(),
            key: self.own.key.clone(),
            nickname: None,
            chain: vec![self.authority.clone()],
        };
        Ok(bundle.to_der(CLUSTER_NICKNAME)?.to_vec())
    }
}
