//! Macro for enums whose variants have a word, a meaning and other texts.

/// Declares an enum with one row for each variant:
///
/// ```text
/// /// Meaning, as in docs/reference/dbus.md.
/// Variant = "word", "text", "another text";
/// ```
///
/// JSON, D-Bus, hooks and the journal use the word. The other texts are optional, and each enum
/// says what they are for.
///
/// A last row `_ => Variant, "text";` names the variant that readers of reports use for words of
/// later releases.
macro_rules! words {
    (
        $(#[$meta:meta])*
        $vis:vis enum $name:ident {
            $(
                $(#[doc = $meaning:literal])+
                // A pattern for any attribute would also match the lines above. `$never` is always
                // absent, and only lets the output repeat this part.
                $(#[default $($never:lifetime)?])?
                $variant:ident = $word:literal $(, $text:literal)*;
            )+
            $( _ => $unknown:ident $(, $unknown_text:literal)*; )?
        }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(serde::Serialize, serde::Deserialize)]
        $vis enum $name {
            $(
                $(#[doc = $meaning])+
                $(#[default $($never)?])?
                #[serde(rename = $word)]
                $variant,
            )+
            $(
                /// A word that only a later release knows. Daemons never write it.
                #[serde(other, rename = "unknown")]
                $unknown,
            )?
        }

        #[cfg(feature = "schema")]
        impl schemars::JsonSchema for $name {
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                let known = schemars::json_schema!({"type": "string", "enum": [$($word),+]});
                let later: &[Self] = &[$(Self::$unknown)?];
                if later.is_empty() {
                    known
                } else {
                    schemars::json_schema!({"anyOf": [known, {"type": "string"}]})
                }
            }
        }

        impl $name {
            /// All variants that have a word of their own.
            pub const ALL: [Self; [$($word),+].len()] = [$(Self::$variant),+];

            /// Word and meaning of each variant. The meaning starts with a space.
            pub const TABLE: &'static [(&'static str, &'static str)] = &[$( ($word, concat!($($meaning),+)) ),+];

            /// Returns the word of this variant.
            pub const fn word(self) -> &'static str {
                match self {
                    $( Self::$variant => $word, )+
                    $( Self::$unknown => "unknown", )?
                }
            }

            /// Returns the other texts of this variant.
            #[allow(dead_code, clippy::allow_attributes, reason = "some enums have only words")]
            const fn texts(self) -> &'static [&'static str] {
                match self {
                    $( Self::$variant => &[$($text),*], )+
                    $( Self::$unknown => &[$($unknown_text),*], )?
                }
            }
        }
    };
}

/// Adds methods that return the texts of a variant: the first is a clause, the last is for the
/// server's log. One text may be both.
macro_rules! clauses {
    ($name:ident) => {
        impl $name {
            /// Returns a clause for a sentence.
            pub const fn clause(self) -> &'static str {
                self.texts()[0]
            }

            /// Returns the text in the server's log.
            pub fn log_text(self) -> &'static str {
                let texts = self.texts();
                texts[texts.len() - 1]
            }
        }
    };
}

pub(crate) use {clauses, words};

#[cfg(test)]
mod tests {
    use crate::base::{
        DisconnectReason, Heuristics, Protection, Quorate, RejectReason, ServerLoss, Vote,
        VoteReason,
    };
    use std::collections::BTreeSet;

    type Table = &'static [(&'static str, &'static str)];

    /// Words of all event fields, in the order of docs/reference/dbus.md.
    const TABLES: [Table; 9] = [
        &[("none", "No vote yet, or the node is disconnected.")],
        Vote::TABLE,
        VoteReason::TABLE,
        DisconnectReason::TABLE,
        RejectReason::TABLE,
        ServerLoss::TABLE,
        Protection::TABLE,
        Heuristics::TABLE,
        Quorate::TABLE,
    ];

    fn read(file: &str) -> String {
        std::fs::read_to_string(format!("{}/../{file}", env!("CARGO_MANIFEST_DIR"))).unwrap()
    }

    #[test]
    fn dbus_doc_lists_every_word_with_meaning() {
        let document = read("docs/reference/dbus.md");
        let words = document.split_once("\n## Words\n").unwrap().1;
        let rows = words.lines().filter(|line| line.starts_with("| `"));
        let row = |(word, meaning): &(&str, &str)| format!("| `{word}` | {} |", meaning.trim());
        let known: Vec<String> = TABLES.iter().copied().flatten().map(row).collect();
        assert_eq!(rows.collect::<Vec<_>>(), known);
    }

    #[test]
    fn words_are_unique_and_lowercase() {
        for table in TABLES {
            let words: BTreeSet<&str> = table.iter().map(|(word, _)| *word).collect();
            assert_eq!(words.len(), table.len());
            let is_plain = |word: &str| word.chars().all(|c| c.is_ascii_lowercase() || c == '-');
            assert!(words.into_iter().all(is_plain));
        }
    }

    #[test]
    fn json_has_same_words_and_accepts_later_ones() {
        for (word, _) in VoteReason::TABLE {
            let reason: VoteReason = serde_json::from_value((*word).into()).unwrap();
            assert_eq!(
                (reason.word(), serde_json::to_value(reason).unwrap()),
                (*word, (*word).into())
            );
        }
        let later: VoteReason = serde_json::from_str("\"later\"").unwrap();
        assert_eq!(later, VoteReason::Unknown);
    }
}
