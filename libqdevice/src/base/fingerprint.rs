use std::fmt;
use std::str::FromStr;

/// SHA-256 fingerprint of a certificate in DER form. Printed as 64 lower-case hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint(pub [u8; 32]);

impl Fingerprint {
    /// Parses the fingerprint at the start of a text. Returns it with the text that follows.
    ///
    /// Accepts what openssl, certutil, browsers and our programs print: 64 digits of either case,
    /// in one piece or in groups of the same size, after an optional label such as
    /// `SHA256 Fingerprint=`.
    pub fn parse_start(text: &str) -> Result<(Self, &str), InvalidFingerprint> {
        let mut rest = Self::skip_label(text);
        let size = count_digits(rest);
        let separator = rest[size..].chars().next().filter(|c| !c.is_alphanumeric());
        let mut digits = String::new();
        // Further groups of the same form are read too. They belong to a longer hash or a second
        // fingerprint, and are rejected.
        while size > 0 && count_digits(rest) == size {
            digits.push_str(&rest[..size]);
            rest = &rest[size..];
            match separator.and_then(|separator| rest.strip_prefix(separator)) {
                Some(next) => rest = next.trim_start(),
                None if rest.starts_with(char::is_alphanumeric) => digits.clear(),
                None => break,
            }
        }
        let mut bytes = [0; 32];
        if digits.len() != 2 * bytes.len() {
            let digits = digits.len();
            return Err(InvalidFingerprint { digits });
        }
        for (byte, pair) in bytes.iter_mut().zip(digits.as_bytes().chunks_exact(2)) {
            *byte = value(pair[0]) << 4 | value(pair[1]);
        }
        Ok((Self(bytes), rest))
    }

    /// Returns the text after the label of a fingerprint, and after invisible characters and
    /// quotes.
    pub fn skip_label(text: &str) -> &str {
        let mut rest = text;
        loop {
            rest = rest.trim_start_matches(|c: char| !c.is_alphanumeric());
            let label = ["fingerprint", "sha256", "sha-256"]
                .into_iter()
                .find(|label| {
                    rest.get(..label.len())
                        .is_some_and(|start| start.eq_ignore_ascii_case(label))
                });
            match label {
                Some(label) => rest = &rest[label.len()..],
                None => return rest,
            }
        }
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Fingerprint({self})")
    }
}

impl FromStr for Fingerprint {
    type Err = InvalidFingerprint;

    /// Parses a text that contains only a fingerprint, in any form of [`Fingerprint::parse_start`].
    fn from_str(text: &str) -> Result<Self, InvalidFingerprint> {
        let (fingerprint, rest) = Self::parse_start(text)?;
        if rest.contains(char::is_alphanumeric) {
            return Err(InvalidFingerprint { digits: 0 });
        }
        Ok(fingerprint)
    }
}

/// Error: a text is not a valid [`Fingerprint`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not a SHA-256 fingerprint of 64 hexadecimal digits")]
pub struct InvalidFingerprint {
    /// Number of hexadecimal digits found. 40 digits are a SHA-1 fingerprint.
    pub digits: usize,
}

/// Returns the number of hexadecimal digits at the start.
fn count_digits(text: &str) -> usize {
    text.bytes().take_while(u8::is_ascii_hexdigit).count()
}

/// Returns the value of a hexadecimal digit.
const fn value(digit: u8) -> u8 {
    match digit {
        b'0'..=b'9' => digit - b'0',
        _ => (digit | 0x20) - b'a' + 10,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FINGERPRINT: Fingerprint = Fingerprint([0xab; 32]);

    #[test]
    fn parses_forms_of_other_programs() {
        let shown = FINGERPRINT.to_string();
        assert!(shown.starts_with("ababab"), "{shown}");
        let colons = ["AB"; 32].join(":");
        for text in [
            shown.clone(),
            shown.to_uppercase(),
            colons.clone(),
            ["ab"; 32].join(" "),
            ["ABAB"; 16].join("  "),
            ["ab"; 32].join("-"),
            format!("SHA256 Fingerprint={colons}"),
            format!("sha256 Fingerprint={colons}\r\n"),
            format!("Fingerprint (SHA-256):\n        {colons}\n"),
            format!("  Fingerprint:  {shown}"),
            format!("\"fingerprint\":\"{shown}\","),
            format!("sha256:{shown}"),
            format!("\u{feff} \u{200e}{shown} "),
        ] {
            assert_eq!(text.parse(), Ok(FINGERPRINT), "{text}");
        }
    }

    #[test]
    fn rejects_other_hashes_and_several_fingerprints() {
        let shown = FINGERPRINT.to_string();
        let pairs = |count| vec!["ab"; count].join(":");
        for (text, digits) in [
            (String::new(), 0),
            ("alpha".to_owned(), 0),
            (shown[1..].to_owned(), 63),
            (format!("{shown}0"), 65),
            (format!("{shown}x"), 0),
            (format!("{shown} {shown}"), 128),
            (format!("SHA1 Fingerprint={}", pairs(20)), 0),
            (pairs(20), 40),
            (pairs(48), 96),
            // The first word of the note could be the missing byte.
            (format!("{} ad server", ["ab"; 32].join(" ")), 66),
            (format!("{} ab", pairs(31)), 62),
        ] {
            let read = Fingerprint::parse_start(&text);
            assert_eq!(read, Err(InvalidFingerprint { digits }), "{text}");
        }
        assert!(format!("{shown} alpha").parse::<Fingerprint>().is_err());
    }

    #[test]
    fn returns_text_after_fingerprint() {
        for text in [
            format!("{FINGERPRINT} bad node"),
            format!("{} bad node", ["AB"; 32].join(":")),
            format!("{FINGERPRINT};bad node"),
        ] {
            let (read, rest) = Fingerprint::parse_start(&text).unwrap();
            assert_eq!(read, FINGERPRINT);
            assert!(rest.ends_with("bad node") && rest.len() < 10, "{rest}");
        }
    }
}
