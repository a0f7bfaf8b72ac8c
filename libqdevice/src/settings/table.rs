use super::split;

/// Description of one setting, with access to its field.
#[derive(Debug)]
pub struct Spec<S: 'static> {
    /// Name; case does not matter.
    pub name: &'static str,
    /// Purpose, as shown in the manual page.
    pub help: &'static str,
    /// Description of the accepted values; empty if any text is accepted.
    pub values: fn() -> String,
    /// Parses and stores a value. `None` if the text is invalid.
    pub set: fn(&mut S, &str) -> Option<()>,
    /// Returns the current value in the form that `set` accepts.
    pub show: fn(&S) -> String,
}

/// Setting that is still accepted but ignored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Option '{0}' is deprecated and has no effect anymore")]
pub struct Deprecated(pub String);

/// Reason why an argument of `-S` is rejected. The text is the error message of the daemon.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    #[error("Unknown option '{0}'")]
    Unknown(String),
    #[error("Invalid value '{value}' for option '{name}'")]
    Invalid { name: String, value: String },
}

/// A set of settings declared by the `settings!` macro.
pub trait Settings: Sized + 'static {
    /// All settings, in the order of the manual page.
    const TABLE: &'static [Spec<Self>];
    /// Names that are accepted but ignored.
    const DEPRECATED: &'static [&'static str];

    /// Applies the argument of one `-S`, from left to right. Returns the deprecated settings in it,
    /// which have no effect.
    ///
    /// # Errors
    ///
    /// The first invalid entry. The entries before it have been applied.
    fn apply(&mut self, argument: &str) -> Result<Vec<Deprecated>, SettingsError> {
        let mut deprecated = Vec::new();
        for (name, value) in split(argument) {
            if let Some(spec) = Self::TABLE
                .iter()
                .find(|spec| spec.name.eq_ignore_ascii_case(name))
            {
                (spec.set)(self, value).ok_or_else(|| SettingsError::Invalid {
                    name: name.to_owned(),
                    value: value.to_owned(),
                })?;
            } else if Self::DEPRECATED
                .iter()
                .any(|old| old.eq_ignore_ascii_case(name))
            {
                deprecated.push(Deprecated(name.to_owned()));
            } else {
                return Err(SettingsError::Unknown(name.to_owned()));
            }
        }
        Ok(deprecated)
    }
}

/// Declares a struct of settings with defaults and a table.
///
/// A row is `/// purpose`, then `name: Type = default;` or `name: Type = default, limits;`. The
/// limits have the type [`Value::Limits`](super::Value::Limits), a range for numbers.
///
/// Parser, manual page and tests read the table.
macro_rules! settings {
    (
        $(#[$meta:meta])*
        $vis:vis struct $settings:ident {
            $(
                $(#[doc = $help:literal])+
                $field:ident: $type:ty = $default:expr $(, $limits:expr)?;
            )+
        }
        deprecated: [$($old:ident),*];
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        $vis struct $settings {
            $( $(#[doc = $help])+ $vis $field: $type, )+
        }

        impl Default for $settings {
            fn default() -> Self {
                Self { $($field: $default),+ }
            }
        }

        impl $crate::settings::Settings for $settings {
            const TABLE: &'static [$crate::settings::Spec<Self>] = &[$(
                $crate::settings::Spec {
                    name: stringify!($field),
                    help: concat!($($help),+).trim_ascii(),
                    values: || {
                        let limits = $crate::settings::settings!(@limits $($limits)?);
                        <$type as $crate::settings::Value>::values(&limits)
                    },
                    set: |settings, text| {
                        let limits = $crate::settings::settings!(@limits $($limits)?);
                        $crate::settings::Value::update(&mut settings.$field, text, &limits)
                    },
                    show: |settings| $crate::settings::Value::show(&settings.$field),
                },
            )+];
            const DEPRECATED: &'static [&'static str] = &[$(stringify!($old)),*];
        }
    };
    (@limits) => { () };
    (@limits $limits:expr) => { $limits };
}
pub(crate) use settings;

#[cfg(test)]
mod tests {
    use super::*;

    settings! {
        /// Example settings for the tests.
        struct Example {
            /// How many.
            count: u32 = 3, 1..=9;
            /// Whether
            /// at all.
            wanted: bool = false;
        }
        deprecated: [tally];
    }

    #[test]
    fn case_is_ignored_and_last_value_wins() {
        let mut example = Example::default();
        assert_eq!(example.apply("COUNT=4,count=5,Wanted=on"), Ok(vec![]));
        assert_eq!(
            example,
            Example {
                count: 5,
                wanted: true
            }
        );
    }

    #[test]
    fn error_repeats_the_typed_text() {
        let mut example = Example::default();
        let unknown = example.apply("Foo=1").unwrap_err();
        assert_eq!(unknown.to_string(), "Unknown option 'Foo'");
        let invalid = example.apply("Count=10").unwrap_err();
        assert_eq!(invalid.to_string(), "Invalid value '10' for option 'Count'");
        assert_eq!(example, Example::default());
    }

    #[test]
    fn deprecated_name_is_reported_and_ignored() {
        let mut example = Example::default();
        let deprecated = example.apply("Tally=7,count=4").unwrap();
        let texts: Vec<String> = deprecated.iter().map(ToString::to_string).collect();
        assert_eq!(
            texts,
            ["Option 'Tally' is deprecated and has no effect anymore"]
        );
        assert_eq!(example.count, 4);
    }

    #[test]
    fn table_describes_accepted_values() {
        let values: Vec<String> = Example::TABLE.iter().map(|spec| (spec.values)()).collect();
        assert_eq!(values, ["1 to 9", "on or off"]);
    }

    #[test]
    fn help_text_is_the_doc_comment() {
        let help: Vec<&str> = Example::TABLE.iter().map(|spec| spec.help).collect();
        assert_eq!(help, ["How many.", "Whether at all."]);
    }
}
