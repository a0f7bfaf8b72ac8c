use super::dates::Days;

/// Purpose of a certificate. It determines the extensions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Profile {
    /// Signs the other certificates. Cannot authorize further CAs.
    Authority,
    /// Authenticates the server to its clients.
    Server,
    /// Authenticates the nodes of a cluster to the server.
    Cluster,
}

impl Profile {
    /// Default lifetime: 100 years, as in the shell scripts of the C project.
    ///
    /// Certificates are not renewed automatically, and an expired one costs the cluster its vote.
    /// [`super::Authority::valid_for`] sets a shorter lifetime.
    pub const LIFETIME_YEARS: i16 = 100;

    /// Time between the start of a new certificate's validity and its creation. Nodes whose clock
    /// is slow can then accept the certificate.
    pub const BACKDATED_BY: Days = Days::new(1);
}
