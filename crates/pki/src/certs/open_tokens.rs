use super::error::CertError;
use super::join_token::TokenKey;
use super::names::CertifiedName;
use hex::FromHex;
use libqdevice::base::parse_stored;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Join tokens that the server has created, without the secrets that nodes need to join.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTokens {
    tokens: Vec<OpenToken>,
}

/// The server's record of a join token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenToken {
    id: String,
    key: String,
    /// Name of the cluster.
    pub cluster: String,
    /// Expiry time in seconds since 1970.
    pub expires: i64,
    /// Maximum number of nodes that can join with this token.
    pub uses: u32,
    /// Nodes that have joined with this token.
    pub nodes: Vec<String>,
}

/// Why a token cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TokenFault {
    /// The server does not know the token, or the proof is wrong.
    Unknown,
    /// The token has expired.
    Expired,
    /// The maximum number of nodes has joined.
    UsedUp,
}

impl OpenTokens {
    /// Path of the token file, relative to the directory of the server's certificate database.
    pub const FILE: &'static str = "joined/tokens.json";

    /// Reads the tokens of the server whose database is in `database`. If the file is missing or
    /// empty, the list is empty.
    pub fn read(database: &Path) -> Result<Self, CertError> {
        let path = database.join(Self::FILE);
        match fs::read(&path) {
            Ok(bytes) if bytes.is_empty() => Ok(Self::default()),
            Ok(bytes) => {
                parse_stored(&bytes, &[1]).map_err(|fault| CertError::stored(path, &fault))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(CertError::file(path, error)),
        }
    }

    /// Returns the content of the token file.
    #[must_use]
    #[expect(clippy::missing_panics_doc, reason = "cannot panic")]
    pub fn text(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("tokens consist of texts, numbers and lists")
    }

    /// Returns whether a token has not expired at `now`, in seconds since 1970.
    ///
    /// Includes tokens that the maximum number of nodes has used, because a node may repeat its
    /// request.
    #[must_use]
    pub fn any_open(&self, now: i64) -> bool {
        self.tokens.iter().any(|token| now < token.expires)
    }

    /// Returns the tokens with which a node can join at `now`, in seconds since 1970.
    pub fn usable(&self, now: i64) -> impl Iterator<Item = &OpenToken> {
        let tokens = self.tokens.iter();
        tokens.filter(move |token| token.fault(now).is_none())
    }

    /// Adds a token. Removes tokens that expired more than a month ago.
    ///
    /// Nodes that use an expired token get [`TokenFault::Expired`] until the token is removed.
    pub fn add(
        &mut self,
        key: &TokenKey,
        cluster: &CertifiedName,
        expires: i64,
        uses: u32,
        now: i64,
    ) {
        self.tokens
            .retain(|token| token.expires > now - KEPT_SECONDS);
        self.tokens.push(OpenToken {
            id: hex::encode(key.id),
            key: hex::encode(key.key),
            cluster: cluster.to_string(),
            expires,
            uses,
            nodes: Vec::new(),
        });
    }

    /// Removes the tokens of a cluster. Returns how many of them were still usable.
    pub fn revoke(&mut self, cluster: &CertifiedName, now: i64) -> usize {
        let is_of = |token: &OpenToken| token.cluster == cluster.as_str();
        let open = self.usable(now).filter(|token| is_of(token)).count();
        self.tokens.retain(|token| !is_of(token));
        open
    }

    /// Returns the key of the token with this id. `None` if there is none.
    #[must_use]
    pub fn key(&self, id: [u8; 8]) -> Option<TokenKey> {
        let token = self
            .tokens
            .iter()
            .find(|token| token.id == hex::encode(id))?;
        let key = FromHex::from_hex(&token.key).ok()?;
        Some(TokenKey { id, key })
    }

    /// Returns the token with this id. `None` if there is none.
    pub fn token(&mut self, id: [u8; 8]) -> Option<&mut OpenToken> {
        self.tokens
            .iter_mut()
            .find(|token| token.id == hex::encode(id))
    }
}

impl OpenToken {
    /// Returns why a node cannot use the token at `now`. `None` if it can.
    #[must_use]
    pub fn fault(&self, now: i64) -> Option<TokenFault> {
        if now >= self.expires {
            Some(TokenFault::Expired)
        } else if self.nodes.len() >= usize::try_from(self.uses).unwrap_or(usize::MAX) {
            Some(TokenFault::UsedUp)
        } else {
            None
        }
    }
}

/// Result of an attempt to join with a token. The certificate program reports it to the daemon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JoinResult {
    /// The node received a certificate.
    Joined {
        /// Name of the cluster.
        cluster: String,
        /// Host name of the node.
        node: String,
    },
    /// The node has only checked that its token works.
    Checked,
    /// The node did not receive a certificate. The text is the reason.
    Refused(String),
}

/// Time between the expiry of a token and its removal from the file.
const KEPT_SECONDS: i64 = 30 * 24 * 60 * 60;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certs::scratch::Scratch;

    fn key(byte: u8) -> TokenKey {
        TokenKey {
            id: [byte; 8],
            key: [byte; 32],
        }
    }

    fn name(name: &str) -> CertifiedName {
        CertifiedName::parse(name.as_bytes()).unwrap()
    }

    #[test]
    fn token_ends_by_time_or_by_uses() {
        let mut tokens = OpenTokens::default();
        tokens.add(&key(1), &name("a"), 100, 1, 0);
        assert!(tokens.any_open(99) && !tokens.any_open(100));
        let token = tokens.token([1; 8]).unwrap();
        token.nodes.push("n1".to_owned());
        assert_eq!(token.fault(99), Some(TokenFault::UsedUp));
        assert!(tokens.any_open(99), "a node may repeat its request");
        assert_eq!(tokens.key([1; 8]), Some(key(1)));
        assert_eq!(tokens.key([2; 8]), None);
    }

    #[test]
    fn revokes_tokens_of_one_cluster() {
        let mut tokens = OpenTokens::default();
        for (byte, cluster) in [(1, "a"), (2, "b"), (3, "a")] {
            tokens.add(&key(byte), &name(cluster), 100, 1, 0);
        }
        assert_eq!(tokens.revoke(&name("a"), 0), 2);
        assert!(tokens.key([1; 8]).is_none() && tokens.key([2; 8]).is_some());
    }

    #[test]
    fn damaged_file_is_an_error() {
        let dir = Scratch::new();
        assert_eq!(OpenTokens::read(&dir), Ok(OpenTokens::default()));
        fs::create_dir(dir.join("joined")).unwrap();
        let mut tokens = OpenTokens::default();
        tokens.add(&key(1), &name("a"), 100, 1, 0);
        fs::write(dir.join(OpenTokens::FILE), tokens.text()).unwrap();
        assert_eq!(OpenTokens::read(&dir), Ok(tokens));
        let path = dir.join(OpenTokens::FILE);
        for (text, reason) in [
            ("{", "damaged (EOF"),
            (
                r#"{"version":2,"tokens":{}}"#,
                "version 2, but this program supports version 1",
            ),
        ] {
            fs::write(&path, text).unwrap();
            let error = OpenTokens::read(&dir).unwrap_err().to_string();
            let start = format!("{}: it ", path.display());
            assert!(
                error.starts_with(&start) && error.contains(reason),
                "{error}"
            );
        }
        fs::write(path, "").unwrap();
        assert_eq!(OpenTokens::read(&dir), Ok(OpenTokens::default()));
    }
}
