//! Certificates for TLS, from the node's NSS database.

use jiff::Timestamp;
use libqdevice::base::{ClusterName, TlsSupport};
use libqdevice::client::{ClientConfig, QdeviceSettings};
use libqdevice::report::Certificate;
use qdevice_health::events::Event;
use qdevice_pki::certs::{
    Anchors, CertError, Credential, Identity, Side, certified_names, enrol_command, with_database,
};
use qdevice_pki::tls::{
    Certificates, Connector, Follower, Lifetime, Loaded, warn_without_trust, with_remedy,
};
use qdevice_system::log::tell;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::mpsc;

/// Certificates in use, and the receiver of reloaded keys. Empty if TLS is disabled.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    reloaded: Option<mpsc::Receiver<NodeKeys>>,
    /// Certificates in use, for the status.
    pub(crate) certificates: Vec<Certificate>,
}

/// Keys read from the database.
#[derive(Debug)]
pub(crate) struct NodeKeys {
    pub(crate) connector: Connector,
    certificates: Vec<Certificate>,
}

/// Location of the keys and certificates.
#[derive(Debug, Clone)]
pub(crate) struct KeySource {
    dir: PathBuf,
    nickname: String,
    server_name: String,
    cluster: ClusterName,
    tls: TlsSupport,
}

impl KeySource {
    /// Returns the location of the keys, or `None` if TLS is disabled.
    pub(crate) fn of(config: &ClientConfig, settings: &QdeviceSettings) -> Option<Self> {
        if config.tls == TlsSupport::Unsupported {
            return None;
        }
        Some(Self {
            dir: settings.net_nss_db_dir.clone().into(),
            nickname: settings.net_nss_client_cert_nickname.clone(),
            server_name: settings.net_nss_qnetd_cn.clone(),
            cluster: config.cluster_name.clone(),
            tls: config.tls,
        })
    }

    /// Reads the database. Blocks for a moment.
    fn load(&self) -> Result<Loaded<NodeKeys>, CertError> {
        let identity = Identity::load(&self.dir, &self.nickname, Side::Node, Timestamp::now())?;
        warn_without_trust(identity.anchor_source, &self.dir);
        let own = match identity.own {
            Ok(own) => {
                self.check_cluster(&own);
                Some(own)
            }
            // Not fatal, as in the C program: the server may not require a certificate.
            Err(error) => {
                tell!(
                    Warning,
                    "No client certificate. Arbiters that require one will reject this node: {}",
                    with_remedy(&error, Side::Node, &self.dir)
                );
                None
            }
        };
        let lifetimes = Lifetime::in_use(&identity.anchors, own.as_ref(), Side::Node);
        let value = NodeKeys {
            connector: Connector::new(own.as_ref(), &identity.anchors, &self.server_name)?,
            certificates: lifetimes.iter().filter_map(Lifetime::report).collect(),
        };
        Ok(Loaded {
            value,
            certificates: Certificates::New(lifetimes),
        })
    }

    /// Reads the certificate database at the start of the daemon.
    pub(crate) fn load_first(self) -> Result<(NodeKeys, Follower<NodeKeys>), CertError> {
        let dir = self.dir.clone();
        // A reload never replaces certificates by none.
        let may_be_empty = AtomicBool::new(self.tls == TlsSupport::Supported);
        let load = move || match (self.load(), may_be_empty.swap(false, Ordering::Relaxed)) {
            (Err(error @ CertError::NoAnchor { .. }), true) => self.without_authority(&error),
            (loaded, _) => loaded,
        };
        Follower::begin(dir, Side::Node, Arc::new(load))
    }

    /// Returns keys that trust no server. As in the C program, `tls: on` then works with a server
    /// that has no TLS.
    fn without_authority(&self, error: &CertError) -> Result<Loaded<NodeKeys>, CertError> {
        tell!(
            Warning,
            "This node does not trust any arbiter, so it can only use one without TLS: {}",
            with_remedy(error, Side::Node, &self.dir)
        );
        let value = NodeKeys {
            connector: Connector::new(None, &Anchors::default(), &self.server_name)?,
            certificates: Vec::new(),
        };
        Ok(Loaded {
            value,
            certificates: Certificates::New(Vec::new()),
        })
    }

    /// Warns if the certificate is for another cluster.
    ///
    /// The server does not report this: it only closes the connection.
    fn check_cluster(&self, own: &Credential) {
        let names = certified_names(&own.certificate);
        if !names
            .iter()
            .any(|name| self.cluster.matches_certified(name))
        {
            let names: Vec<String> = names
                .into_iter()
                .map(ClusterName::new)
                .map(|name| format!("\"{name}\""))
                .collect();
            let fix = enrol_command(&self.cluster.to_string(), "SERVER");
            tell!(
                Warning,
                "The certificate \"{}\" in {} is for the cluster {}, not for \"{}\". The arbiter will reject it. Fix: {}",
                self.nickname,
                self.dir.display(),
                names.join(", "),
                self.cluster,
                with_database(&fix, Side::Node, &self.dir)
            );
        }
    }
}

impl Keys {
    /// Watches the database and reports events about certificates. Needs a runtime.
    pub(crate) fn of(
        first: &NodeKeys,
        follower: Follower<NodeKeys>,
        events: mpsc::Sender<Event>,
    ) -> io::Result<Self> {
        Ok(Self {
            reloaded: Some(follower.follow(events)?),
            certificates: first.certificates.clone(),
        })
    }

    /// Waits for the next reloaded keys. Never completes if TLS is disabled. Cancel safe.
    pub(crate) async fn renewed(&mut self) -> Connector {
        if let Some(receiver) = &mut self.reloaded {
            if let Some(keys) = receiver.recv().await {
                self.certificates = keys.certificates;
                return keys.connector;
            }
            self.reloaded = None;
        }
        std::future::pending().await
    }
}
