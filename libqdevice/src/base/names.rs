use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

/// Cluster name (`totem.cluster_name`); the server groups nodes by it.
///
/// The name may contain any bytes, because the protocol defines no encoding. Call
/// [`ClusterName::is_printable`] before printing it inside other text. Cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ClusterName(Arc<[u8]>);

impl ClusterName {
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(bytes.into().into())
    }

    /// Returns the bytes as sent on the wire.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether a name in a certificate is this name. As in NSS, the case of ASCII letters does not
    /// matter.
    pub fn matches_certified(&self, certified: &[u8]) -> bool {
        !certified.is_empty() && self.0.eq_ignore_ascii_case(certified)
    }

    /// Returns the name as text and, if it is not UTF-8, in hexadecimal.
    pub fn to_text(&self) -> (String, Option<String>) {
        let text = String::from_utf8_lossy(&self.0).into_owned();
        let is_exact = text.as_bytes() == self.as_bytes();
        (text, (!is_exact).then(|| hex::encode(&self.0)))
    }

    /// Returns the name with these [texts](Self::to_text).
    pub fn of_text(text: &str, digits: Option<&str>) -> Self {
        let bytes = digits.and_then(|digits| hex::decode(digits).ok());
        bytes.map_or_else(|| text.into(), Self::new)
    }

    /// Whether the name has no control characters, which could forge output lines or control a
    /// terminal.
    ///
    /// Bytes that are not UTF-8 count as printable.
    pub fn is_printable(&self) -> bool {
        !String::from_utf8_lossy(&self.0)
            .chars()
            .any(char::is_control)
    }
}

impl From<&str> for ClusterName {
    fn from(name: &str) -> Self {
        Self::new(name)
    }
}

impl fmt::Display for ClusterName {
    /// Replaces bytes that are not UTF-8 and escapes control characters.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape_controls(String::from_utf8_lossy(&self.0)))
    }
}

impl fmt::Debug for ClusterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Whether a character is invisible, or changes how a terminal shows the text around it, as U+202E
/// does.
pub fn is_unprintable(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
        )
}

/// Escapes [unprintable](is_unprintable) characters, so that a text stays on one line and in its
/// order.
pub fn escape_controls(text: Cow<'_, str>) -> Cow<'_, str> {
    if !text.contains(is_unprintable) {
        return text;
    }
    let escaped = text.chars().map(|c| match c {
        c if is_unprintable(c) => c.escape_default().to_string(),
        c => c.to_string(),
    });
    Cow::Owned(escaped.collect())
}

/// Quotes a word for the shell if necessary. Writes [unprintable](is_unprintable) characters as
/// `$'\xNN'`.
pub fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    let quoted = word.chars().map(|c| match c {
        '\'' => r"'\''".to_owned(),
        c if is_unprintable(c) => format!("'$'{}''", c.to_string().as_bytes().escape_ascii()),
        c => c.to_string(),
    });
    format!("'{}'", quoted.collect::<String>())
}

/// Formats a command that an administrator can paste. No operand can become an option, or a further
/// command.
pub fn shell_command(command: &'static str, operands: &[impl AsRef<str>]) -> String {
    let mut words = vec![command.to_owned()];
    if operands.iter().any(|word| word.as_ref().starts_with('-')) {
        words.push("--".to_owned());
    }
    words.extend(operands.iter().map(|word| shell_word(word.as_ref())));
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_break_is_escaped() {
        let name = ClusterName::new(*b"a\nCluster \"B\":");
        assert!(!name.is_printable());
        assert_eq!(name.to_string(), "a\\nCluster \"B\":");
    }

    #[test]
    fn change_of_direction_is_escaped() {
        assert_eq!(ClusterName::from("a\u{202e}b").to_string(), r"a\u{202e}b");
        assert_eq!(shell_word("a\u{202e}b"), r"'a'$'\xe2\x80\xae''b'");
    }

    #[test]
    fn operands_stay_operands() {
        assert_eq!(
            shell_command("set", &["a", "third;date"]),
            "set a 'third;date'"
        );
        assert_eq!(shell_command("set", &["a", "--yes"]), "set -- a --yes");
    }

    #[test]
    fn any_encoding_is_printable() {
        assert!(ClusterName::from("K\u{f6}ln \"1\"").is_printable());
        assert!(ClusterName::new(*b"K\xf6ln").is_printable());
        assert!(!ClusterName::from("\u{9b}31m").is_printable());
        assert!(!ClusterName::from("\u{7f}").is_printable());
    }

    #[test]
    fn text_keeps_every_byte() {
        for bytes in [
            &b"demo"[..],
            "K\u{f6}ln \u{fffd}".as_bytes(),
            b"K\xf6ln",
            b"",
        ] {
            let name = ClusterName::new(bytes);
            let (text, digits) = name.to_text();
            assert_eq!(digits.is_some(), bytes == b"K\xf6ln");
            assert_eq!(ClusterName::of_text(&text, digits.as_deref()), name);
        }
    }

    #[test]
    fn names_are_compared_beyond_a_nul() {
        assert_ne!(ClusterName::new(*b"A"), ClusterName::new(*b"A\0x"));
    }
}
