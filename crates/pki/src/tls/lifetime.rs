use super::peer_check::shown_name;
use crate::certs::{
    Anchors, Credential, Description, Offer, Role, Side, certified_names, renewal_command,
};
use libqdevice::base::shell_word;
use libqdevice::report::{Certificate, Moment};
use openssl::asn1::{Asn1Time, Asn1TimeRef};
use openssl::error::ErrorStack;
use openssl::x509::{X509, X509Ref};

/// Expiry of a certificate that a daemon uses.
#[derive(Debug, Clone)]
pub struct Lifetime {
    certificate: X509,
    role: Role,
    /// Whether the server or a node uses the certificate.
    side: Side,
}

/// Certificate that has expired or expires within 30 days.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ending {
    pub subject: String,
    /// Expiry time in seconds since 1970, UTC.
    pub not_after: i64,
    /// Warning with the command that renews the certificate.
    pub text: String,
}

impl Lifetime {
    /// Returns the expiry of a certificate. `role` is the owner of the certificate, `side` the host
    /// that uses it.
    pub fn of(certificate: &X509Ref, role: Role, side: Side) -> Self {
        let certificate = certificate.to_owned();
        Self {
            certificate,
            role,
            side,
        }
    }

    /// Returns the expiry of the CAs that a daemon uses, and of its `own` certificate.
    pub fn in_use(anchors: &Anchors, own: Option<&Credential>, side: Side) -> Vec<Self> {
        let role = match side {
            Side::Server => Role::Server,
            Side::Node => Role::Cluster,
        };
        let authorities = anchors.in_use().into_iter();
        authorities
            .map(|anchor| Self::of(anchor, Role::Authority, side))
            .chain(own.map(|own| Self::of(&own.certificate, role, side)))
            .collect()
    }

    /// Like [`Self::in_use`], for all certificates of a server.
    pub fn of_server(offer: &Offer) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for one in offer.offered() {
            let mut new = Self::in_use(&one.anchors, Some(&one.own), Side::Server);
            new.retain(|new| all.iter().all(|old| old.certificate != new.certificate));
            all.append(&mut new);
        }
        all
    }

    /// Returns a warning if the certificate has expired or expires within 30 days.
    pub fn remark(&self) -> Option<String> {
        // An invalid date does not fail a handshake either, so it causes no warning.
        let now = Asn1Time::days_from_now(0).ok()?;
        self.remark_at(&now).ok()?
    }

    /// Returns subject and expiry for reports. `None` if the date is invalid or before 1970.
    pub fn report(&self) -> Option<Certificate> {
        let epoch = Asn1Time::from_str_x509("19700101000000Z").ok()?;
        let since = epoch.diff(self.certificate.not_after()).ok()?;
        let seconds = i64::from(since.days) * 86_400 + i64::from(since.secs);
        Some(Certificate {
            subject: shown_name(&self.certificate),
            not_after_ms: Moment(u64::try_from(seconds).ok()? * 1000),
        })
    }

    /// Returns subject, expiry and warning if the certificate has expired or expires within 30
    /// days.
    pub fn ending(&self) -> Option<Ending> {
        let text = self.remark()?;
        let report = self.report()?;
        Some(Ending {
            subject: report.subject,
            not_after: i64::try_from(report.not_after_ms.0 / 1000).ok()?,
            text,
        })
    }

    fn remark_at(&self, now: &Asn1TimeRef) -> Result<Option<String>, ErrorStack> {
        let end = self.certificate.not_after();
        let left = now.diff(end)?;
        let name = shown_name(&self.certificate);
        let what = if left.days < 0 || left.secs < 0 {
            format!("The certificate {name} expired on {end}. Renew it")
        } else if i64::from(left.days) < Description::NOTICE {
            let days = left.days;
            format!("The certificate {name} expires in {days} days, on {end}. Renew it")
        } else {
            return Ok(None);
        };
        Ok(Some(format!("{what}: {}", self.remedy())))
    }

    /// Returns the command that the guide teaches. It finds the daemon's database by itself.
    fn remedy(&self) -> String {
        const RENEW: &str = "corosync-qnetd-tool certs renew";
        let names = certified_names(&self.certificate);
        let name = names.last().map(|name| String::from_utf8_lossy(name));
        let name = name.as_deref().unwrap_or("NAME");
        match self.role {
            Role::Authority => renewal_command(self.role, self.side, name),
            Role::Server => format!("run {RENEW} on the arbiter host"),
            Role::Cluster => format!(
                "run {RENEW} {} on the arbiter host, then run the printed command on every node",
                shell_word(name)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{Authority, KeyKind, generate_key};

    #[test]
    fn proposes_certs_renew() {
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key, jiff::Timestamp::UNIX_EPOCH).unwrap();
        for side in [Side::Server, Side::Node] {
            let remedy = |role| Lifetime::of(authority.certificate(), role, side).remedy();
            assert_eq!(
                remedy(Role::Server),
                "run corosync-qnetd-tool certs renew on the arbiter host"
            );
            assert_eq!(
                remedy(Role::Cluster),
                "run corosync-qnetd-tool certs renew 'QNet CA' on the arbiter host, then run the \
                 printed command on every node"
            );
        }
    }

    #[test]
    fn warns_30_days_before_expiry() {
        let key = generate_key(KeyKind::P256).unwrap();
        let authority = Authority::new(key, jiff::Timestamp::UNIX_EPOCH).unwrap();
        let lifetime = Lifetime::of(authority.certificate(), Role::Authority, Side::Node);
        let remark = |text: &str| {
            let now = Asn1Time::from_str_x509(text).unwrap();
            lifetime.remark_at(&now).unwrap()
        };
        assert_eq!(remark("20691201000000Z"), None);
        assert_eq!(
            remark("20691202000001Z").as_deref(),
            Some(
                "The certificate CN=QNet CA expires in 29 days, on Jan  1 00:00:00 2070 GMT. Renew it: corosync-qnetd-tool \
                 doctor (on the arbiter host)"
            )
        );
        assert_eq!(
            remark("20700101000001Z").as_deref(),
            Some(
                "The certificate CN=QNet CA expired on Jan  1 00:00:00 2070 GMT. Renew it: corosync-qnetd-tool doctor (on \
                 the arbiter host)"
            )
        );
    }
}
