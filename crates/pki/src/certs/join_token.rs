use super::certificate::fingerprint;
use super::error::CertError;
use super::key::random;
use libqdevice::base::{StoredFault, check_version, host_text};
use openssl::error::ErrorStack;
use openssl::hash::MessageDigest;
use openssl::memcmp;
use openssl::pkey::PKey;
use openssl::sha::sha256;
use openssl::sign::Signer;
use openssl::ssl::SslRef;
use openssl::x509::X509Ref;
use std::fmt;
use zeroize::Zeroizing;

/// Token that lets nodes join a cluster: `HOST[:PORT]/CODE`.
///
/// CODE is base32 of a version, the start of the CA's fingerprint, a secret and a check byte.
#[derive(Clone)]
pub struct JoinToken {
    /// Host name or address of the server.
    pub host: String,
    /// Port of the server.
    pub port: u16,
    authority: [u8; 16],
    secret: Zeroizing<[u8; 16]>,
}

/// Verifier for a join token. The server stores it instead of the token.
///
/// The verifier can check whether a node has the token, but cannot be used to join a cluster.
/// Node and server exchange proofs as in SCRAM, bound to the TLS connection. [RFC 5802, 3]
#[derive(Clone, PartialEq, Eq)]
pub struct TokenKey {
    /// Public id of the token.
    pub id: [u8; 8],
    /// Hash of a secret key. Only a node that has the token can calculate that key.
    pub key: [u8; 32],
}

impl JoinToken {
    /// Creates a token with a random secret. Nodes can use it to join a cluster of this CA.
    pub fn new(host: String, port: u16, authority: &X509Ref) -> Result<Self, CertError> {
        Ok(Self {
            host,
            port,
            authority: start_of(authority)?,
            secret: Zeroizing::new(random()?),
        })
    }

    /// Finds a token in a text, for example in the whole line that `token` prints.
    ///
    /// Ignores case, white space and what mail programs add.
    ///
    /// # Errors
    ///
    /// A character is wrong or missing, or the token has another version.
    pub fn parse(text: &str) -> Result<Self, StoredFault> {
        let text = without_marks(text);
        let mut fault = StoredFault::Damaged("a character is wrong or missing".to_owned());
        for (slash, _) in text.match_indices('/') {
            let host = &text[..slash];
            let code = &text[slash + 1..];
            // The code of another version may have another length.
            let length = code.chars().take_while(|c| c.is_alphanumeric()).count();
            let codes = [CODE_LETTERS, length].map(|letters| decode(code, letters));
            for bytes in codes.into_iter().flatten() {
                match check_version(bytes.first().copied().map(u64::from), &[VERSION.into()]) {
                    Ok(()) => {
                        if let Some(token) = Self::of_bytes(host, &bytes) {
                            return Ok(token);
                        }
                    }
                    Err(version) => fault = version,
                }
            }
        }
        Err(fault)
    }

    /// Creates the token from its decoded code and the text before it.
    fn of_bytes(host: &str, code: &[u8]) -> Option<Self> {
        let code: &[u8; CODE_LEN] = code.try_into().ok()?;
        let (host, port) = find_host(host)?;
        let mut authority = [0; 16];
        let mut secret = Zeroizing::new([0; 16]);
        authority.copy_from_slice(&code[1..17]);
        secret.copy_from_slice(&code[17..33]);
        Some(Self {
            host,
            port,
            authority,
            secret,
        })
    }

    /// Returns whether the token was created for this CA.
    #[must_use]
    pub fn is_of(&self, authority: &X509Ref) -> bool {
        start_of(authority).is_ok_and(|start| start == self.authority)
    }

    /// Derives the verifier that the server stores instead of the token.
    pub fn key(&self) -> Result<TokenKey, CertError> {
        let derived = self.derive(b"id")?;
        let mut id = [0; 8];
        id.copy_from_slice(&derived[..8]);
        let key = sha256(&*self.node_key()?);
        Ok(TokenKey { id, key })
    }

    /// Computes the proof that this node has the token.
    ///
    /// The proof is valid only on this TLS connection, so a program in the middle cannot reuse it.
    pub fn proof(&self, connection: &SslRef) -> Result<[u8; 32], CertError> {
        let mask = self.key()?.hmac(b"node", connection)?;
        Ok(xor(&mask, &*self.node_key()?))
    }

    fn node_key(&self) -> Result<Zeroizing<[u8; 32]>, CertError> {
        self.derive(b"join").map(Zeroizing::new)
    }

    fn derive(&self, purpose: &[u8]) -> Result<[u8; 32], CertError> {
        hmac(&*self.secret, purpose).map_err(CertError::openssl("deriving a key"))
    }
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = Zeroizing::new([0; CODE_LEN]);
        bytes[0] = VERSION;
        bytes[1..17].copy_from_slice(&self.authority);
        bytes[17..33].copy_from_slice(&*self.secret);
        bytes[33] = sha256(&bytes[..33])[0];
        write!(
            f,
            "{}/{}",
            host_text(&self.host, self.port),
            encode(&*bytes)
        )
    }
}

impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinToken({}:{})", self.host, self.port)
    }
}

impl TokenKey {
    /// Computes the proof that the server knows the token. The proof is valid only on this TLS
    /// connection.
    pub fn proof(&self, connection: &SslRef) -> Result<[u8; 32], CertError> {
        self.hmac(b"server", connection)
    }

    /// Checks the proof of a node in constant time.
    pub fn accepts_node(&self, proof: &[u8; 32], connection: &SslRef) -> Result<bool, CertError> {
        let node_key = Zeroizing::new(xor(&self.hmac(b"node", connection)?, proof));
        Ok(memcmp::eq(&sha256(&*node_key), &self.key))
    }

    /// Checks the proof of the server in constant time.
    pub fn accepts_server(&self, proof: &[u8; 32], connection: &SslRef) -> Result<bool, CertError> {
        Ok(memcmp::eq(&self.proof(connection)?, proof))
    }

    fn hmac(&self, role: &[u8], connection: &SslRef) -> Result<[u8; 32], CertError> {
        let compute = || {
            let mut exported = [0; 32];
            connection.export_keying_material(&mut exported, EXPORTER, None)?;
            hmac(&self.key, &[role, &exported].concat())
        };
        compute().map_err(CertError::openssl("computing the token proof"))
    }
}

impl fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenKey({:02x?})", self.id)
    }
}

/// Parses `HOST[:PORT]`. An IPv6 address with a port needs brackets. The default port is 5403.
///
/// Rejects characters that have a meaning in `corosync.conf` or in a shell.
#[must_use]
pub fn parse_host(text: &str) -> Option<(String, u16)> {
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let (host, port) = rest.split_once(']')?;
            match port {
                "" => (host, "5403"),
                _ => (host, port.strip_prefix(':')?),
            }
        }
        None if text.matches(':').count() == 1 => text.split_once(':')?,
        None => (text, "5403"),
    };
    let is_host = !host.is_empty() && !host.starts_with('-') && host.chars().all(is_of_host);
    let port = port.parse().ok().filter(|port| *port != 0)?;
    is_host.then(|| (host.to_owned(), port))
}

/// Like [`parse_host`], but returns a port only if the text has one.
#[must_use]
pub fn parse_address(text: &str) -> Option<(String, Option<u16>)> {
    let (host, port) = parse_host(text)?;
    let has_port = text != host && !text.ends_with(']');
    Some((host, has_port.then_some(port)))
}

fn is_of_host(c: char) -> bool {
    c.is_ascii_alphanumeric() || ".:%_-".contains(c)
}

/// Removes the marks of quoted mail and continued lines, and invisible characters.
fn without_marks(text: &str) -> String {
    let is_invisible = |c| {
        matches!(
            c,
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'
        )
    };
    let text = text.replace(is_invisible, "");
    let lines = text.lines().map(|line| {
        let line = line.trim_start_matches(|c: char| c.is_whitespace() || ">|".contains(c));
        line.trim_end().trim_end_matches(['=', '\\'])
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the host and port at the end of a text.
fn find_host(text: &str) -> Option<(String, u16)> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let is_option = |word: &&str| {
        let name = word.trim_start_matches(|c: char| !c.is_alphanumeric());
        name != *word && name.eq_ignore_ascii_case("join")
    };
    let mut lines = text.lines().map(|line| line.split_whitespace().count());
    let start = match words.iter().rposition(is_option) {
        Some(option) => option + 1,
        // The text is only the token, possibly with line breaks in the host name.
        None if lines.all(|words| words <= 1) => 0,
        None => words.len().saturating_sub(1),
    };
    let joined = words.get(start..)?.concat();
    [&*joined, words.last()?].into_iter().find_map(|host| {
        let mut parts = host.rsplit(|c| !is_of_host(c) && !"[]".contains(c));
        parse_host(parts.next()?)
    })
}

fn start_of(authority: &X509Ref) -> Result<[u8; 16], CertError> {
    let mut start = [0; 16];
    start.copy_from_slice(&fingerprint(authority)?.0[..16]);
    Ok(start)
}

fn hmac(key: &[u8], data: &[u8]) -> Result<[u8; 32], ErrorStack> {
    let key = PKey::hmac(key)?;
    let mut result = [0; 32];
    Signer::new(MessageDigest::sha256(), &key)?.sign_oneshot(&mut result, data)?;
    Ok(result)
}

fn xor(a: &[u8; 32], b: &[u8; 32]) -> [u8; 32] {
    std::array::from_fn(|at| a[at] ^ b[at])
}

/// Encodes bytes as base32 without padding. [RFC 4648]
fn encode(bytes: &[u8]) -> String {
    let bit = |at: usize| {
        // The last letter is filled up with zeros.
        let byte = bytes.get(at / 8).copied().unwrap_or(0);
        usize::from(byte >> (7 - at % 8) & 1)
    };
    (0..bytes.len() * 8)
        .step_by(5)
        .map(|at| char::from(LETTERS[(at..at + 5).fold(0, |value, at| value << 1 | bit(at))]))
        .collect()
}

/// Decodes the base32 code at the start of a text. Skips white space.
///
/// `None` if the code is not complete, if a letter follows, or if the check byte is wrong. In all
/// versions, the first byte is the version and the last one the check byte.
fn decode(text: &str, length: usize) -> Option<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(vec![0; length * 5 / 8]);
    let mut letters = text.chars();
    for at in 0..length {
        let letter = letters.find(|letter| !letter.is_whitespace())?;
        let byte = u8::try_from(letter).ok()?.to_ascii_lowercase();
        let value = LETTERS.iter().position(|known| *known == byte)?;
        for bit in 0..5 {
            let set = (value >> (4 - bit) & 1) == 1;
            let place = at * 5 + bit;
            match bytes.get_mut(place / 8) {
                Some(byte) => *byte |= u8::from(set) << (7 - place % 8),
                // Bits after the last byte are 0.
                None if set => return None,
                None => {}
            }
        }
    }
    let is_complete = (bytes.len() * 8).next_multiple_of(5) == length * 5;
    let ends = !letters.next().is_some_and(char::is_alphanumeric);
    let (check, checked) = bytes.split_last()?;
    if !is_complete || !ends || *check != sha256(checked)[0] {
        return None;
    }
    Some(bytes)
}

const LETTERS: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";

/// Version of the token format and of the join protocol.
const VERSION: u8 = 1;

/// Length of the decoded CODE of a token: version, fingerprint, secret and check byte.
const CODE_LEN: usize = 34;

/// Number of letters in CODE.
const CODE_LETTERS: usize = (CODE_LEN * 8).div_ceil(5);

/// Label of the exported keying material. [RFC 5705]
const EXPORTER: &str = "EXPORTER-corosync-qnetd-join";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::{Authority, KeyKind, generate_key};
    use jiff::Timestamp;

    fn authority() -> Authority {
        Authority::new(generate_key(KeyKind::P256).unwrap(), Timestamp::UNIX_EPOCH).unwrap()
    }

    #[test]
    fn token_survives_copying() {
        let authority = authority();
        for (host, port) in [("qnetd.example.org", 5403), ("2001:db8::1", 99)] {
            let token = JoinToken::new(host.to_owned(), port, authority.certificate()).unwrap();
            let text = token.to_string();
            let (start, end) = text.split_at(40);
            let command = "corosync-qdevice-net-certutil --join";
            let line = format!("{command} {text}");
            let (broken, rest) = line.split_at(command.len() + 7);
            for copied in [
                text.clone(),
                text.to_uppercase(),
                format!(" {start}\r\n  {end}\n"),
                format!("{}\n{}", &text[..5], &text[5..]),
                format!("{line}\n"),
                format!("{line} --renew"),
                format!("Run this on each node:\n{line}\nIt works until noon."),
                format!("Hi Anna,\n\n{text}. It works until noon."),
                format!("> {command}\n> {start}\n> {end}\n"),
                format!("> > {broken}\n> > {rest}"),
                format!("{command} \\\n  {text}"),
                format!("# {}", line.replace("--", "–")),
                format!("{command} “{text}”"),
                format!("`{command}={text}`"),
                format!("\u{feff}{start}\u{ad}{end}\u{200b}"),
                format!(r#"{{"schema":1,"cluster":"my c","token":"{text}","uses":16}}"#),
            ] {
                let read = JoinToken::parse(&copied).expect(&copied);
                assert_eq!(read.host.to_lowercase(), host, "{copied}");
                assert_eq!(read.port, port);
                assert!(read.key().unwrap() == token.key().unwrap());
                assert!(read.is_of(authority.certificate()));
            }
            assert!(!token.is_of(self::authority().certificate()));
        }
    }

    #[test]
    fn rejects_damaged_token() {
        let token = JoinToken::new("h".to_owned(), 1, authority().certificate()).unwrap();
        let text = token.to_string();
        let code = text.find('/').unwrap() + 1;
        let mut accepted = 0;
        for at in code..text.len() {
            let other = if &text[at..=at] == "a" { "b" } else { "a" };
            let changed = format!("{}{other}{}", &text[..at], &text[at + 1..]);
            accepted += usize::from(JoinToken::parse(&changed).is_ok());
            let missing = format!("{}{}", &text[..at], &text[at + 1..]);
            assert!(JoinToken::parse(&missing).is_err());
        }
        // The check byte misses one change in 256.
        assert!(accepted <= 3, "{accepted}");
        for text in ["", "/", "h", "h/", &text[..code], &format!("{text}a")] {
            assert!(JoinToken::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn newer_token_is_not_damaged() {
        let mut bytes = vec![2; 40];
        bytes.push(sha256(&bytes)[0]);
        let fault = JoinToken::parse(&format!("h/{}", encode(&bytes))).unwrap_err();
        let supported = 1;
        assert_eq!(
            fault,
            StoredFault::Version {
                found: 2,
                supported
            }
        );
    }

    #[test]
    fn parses_host_and_port() {
        for (text, host, port) in [
            ("qnetd.example.org", "qnetd.example.org", 5403),
            ("192.0.2.1:99", "192.0.2.1", 99),
            ("[2001:db8::1]", "2001:db8::1", 5403),
            ("[2001:db8::1]:99", "2001:db8::1", 99),
        ] {
            assert_eq!(parse_host(text), Some((host.to_owned(), port)));
            assert_eq!(host_text(host, port), text);
        }
        assert_eq!(parse_host("::1"), Some(("::1".to_owned(), 5403)));
        for text in [
            "", ":1", "h:", "h:0", "h:99999", "[::1]5", "a b", "a;b", "a}", "-h",
        ] {
            assert_eq!(parse_host(text), None, "{text}");
        }
    }

    #[test]
    fn stored_key_is_not_the_key_of_the_node() {
        let token = JoinToken::new("h".to_owned(), 1, authority().certificate()).unwrap();
        let TokenKey { id, key } = token.key().unwrap();
        let node_key = token.node_key().unwrap();
        assert_ne!(key, *node_key);
        assert_ne!(id, token.secret[..8]);
    }
}
