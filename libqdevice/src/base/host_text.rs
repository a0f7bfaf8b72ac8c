//! The address of an arbiter as administrators write it.

/// Formats `HOST[:PORT]` without the default port.
#[must_use]
pub fn host_text(host: &str, port: u16) -> String {
    match (host.contains(':'), port) {
        (false, 5403) => host.to_owned(),
        (false, _) => format!("{host}:{port}"),
        (true, 5403) => format!("[{host}]"),
        (true, _) => format!("[{host}]:{port}"),
    }
}
