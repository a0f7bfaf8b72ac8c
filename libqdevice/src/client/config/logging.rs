use super::CmapSnapshot;
use crate::client::diagnostics::notice::Notice;
use crate::settings::bool_word;

/// Returns whether corosync.conf enables debug messages, together with a notice for each invalid
/// value. [C: qdevice-log.c, `qdevice_log_configure`]
///
/// `-d` on the command line takes precedence.
pub fn debug_enabled(cmap: &CmapSnapshot) -> (bool, Vec<Notice>) {
    let mut debug = false;
    let mut notices = Vec::new();
    for (key, shown) in [
        ("logging.debug", "logging.debug value is not valid"),
        (
            "logging.logger_subsys.QDEVICE.debug",
            "logging.logger_subsys.QDEVICE.debug value is not valid.",
        ),
    ] {
        let Some(text) = cmap.text(key) else { continue };
        match bool_word(&text) {
            Some(wanted) => debug = wanted,
            None if text.eq_ignore_ascii_case("trace") => debug = true,
            None => notices.push(Notice::BadDebugSwitch(shown)),
        }
    }
    (debug, notices)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn debug(all: Option<&str>, own: Option<&str>) -> (bool, Vec<String>) {
        let keys = [
            ("logging.debug", all),
            ("logging.logger_subsys.QDEVICE.debug", own),
        ];
        let cmap = keys
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)))
            .collect();
        let (debug, notices) = debug_enabled(&cmap);
        (debug, notices.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn subsystem_debug_overrides_global() {
        assert!(!debug(None, None).0);
        assert!(debug(Some("on"), None).0);
        assert!(!debug(Some("on"), Some("off")).0);
        assert!(debug(Some("off"), Some("Trace")).0);
    }

    #[test]
    fn invalid_debug_value_is_logged_and_ignored() {
        let (wanted, notices) = debug(Some("on"), Some("maybe"));
        assert!(wanted);
        assert_eq!(
            notices,
            ["logging.logger_subsys.QDEVICE.debug value is not valid."]
        );
        assert_eq!(
            debug(Some("x"), None),
            (false, vec!["logging.debug value is not valid".into()])
        );
    }
}
