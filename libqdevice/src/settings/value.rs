use crate::base::{Handover, KeepActivePartition, Millis};
use std::fmt;
use std::ops::RangeInclusive;

/// Type of a setting.
pub trait Value: Sized {
    /// Type of the limits of a value: a range for numbers, `()` for most types.
    type Limits;

    /// Parses a value. `None` if it is invalid or outside the limits.
    fn parse(text: &str, limits: &Self::Limits) -> Option<Self>;

    /// Applies one occurrence of the setting. Most values are replaced by it.
    fn update(&mut self, text: &str, limits: &Self::Limits) -> Option<()> {
        *self = Self::parse(text, limits)?;
        Some(())
    }

    /// Returns the value in the form that `parse` accepts.
    fn show(&self) -> String;

    /// Describes the accepted values for people; empty if any text is accepted.
    fn values(limits: &Self::Limits) -> String;
}

/// Parses a whole number like C's `strtoll`, but rejects trailing characters. Allows leading white
/// space and a sign. [C: utils.c, `utils_strtonum_base`]
pub fn number(text: &str, radix: u32) -> Option<i64> {
    i64::from_str_radix(skip_white_space(text), radix).ok()
}

/// Parses `yes`, `on`, `1`, `no`, `off` or `0` in any case. [C: utils.c, `utils_parse_bool_str`]
pub fn bool_word(text: &str) -> Option<bool> {
    let is_one_of = |words: [&str; 3]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
    if is_one_of(["yes", "on", "1"]) {
        Some(true)
    } else if is_one_of(["no", "off", "0"]) {
        Some(false)
    } else {
        None
    }
}

macro_rules! whole_numbers {
    ($($type:ty),+) => {$(
        impl Value for $type {
            type Limits = RangeInclusive<Self>;

            fn parse(text: &str, limits: &Self::Limits) -> Option<Self> {
                let value = Self::try_from(number(text, 10)?).ok()?;
                limits.contains(&value).then_some(value)
            }

            fn show(&self) -> String {
                self.to_string()
            }

            fn values(limits: &Self::Limits) -> String {
                if *limits.end() >= i32::MAX.unsigned_abs().into() {
                    format!("{} or more", limits.start())
                } else {
                    range(limits)
                }
            }
        }
    )+};
}
whole_numbers!(u32, u64);

impl Value for Millis {
    type Limits = RangeInclusive<u32>;

    fn parse(text: &str, limits: &Self::Limits) -> Option<Self> {
        u32::parse(text, limits).map(Self)
    }

    fn show(&self) -> String {
        self.0.show()
    }

    fn values(limits: &Self::Limits) -> String {
        u32::values(limits)
    }
}

/// A time that the program derives unless it is set.
impl Value for Option<Millis> {
    type Limits = RangeInclusive<u32>;

    fn parse(text: &str, limits: &Self::Limits) -> Option<Self> {
        if text == "auto" {
            return Some(None);
        }
        Millis::parse(text, limits).map(Some)
    }

    fn show(&self) -> String {
        self.map_or_else(|| "auto".to_owned(), |time| time.show())
    }

    fn values(limits: &Self::Limits) -> String {
        format!("{}, or auto", Millis::values(limits))
    }
}

/// Setting that can be repeated. Its first occurrence replaces the default, and each further one
/// adds a text.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Texts {
    texts: Vec<String>,
    is_default: bool,
}

impl Texts {
    /// Creates the value of a setting that has not been given.
    pub fn by_default(text: &str) -> Self {
        Self {
            texts: vec![text.to_owned()],
            is_default: true,
        }
    }

    /// Returns the texts in the order of the command line. There is at least one.
    pub fn all(&self) -> &[String] {
        &self.texts
    }
}

impl Value for Texts {
    /// Maximum number of occurrences.
    type Limits = usize;

    fn parse(text: &str, _: &usize) -> Option<Self> {
        Some(Self {
            texts: vec![text.to_owned()],
            is_default: false,
        })
    }

    fn update(&mut self, text: &str, most: &usize) -> Option<()> {
        if self.is_default {
            *self = Self::parse(text, most)?;
        } else if self.texts.len() < *most {
            self.texts.push(text.to_owned());
        } else {
            return None;
        }
        Some(())
    }

    fn show(&self) -> String {
        self.texts.join(", ")
    }

    fn values(_: &usize) -> String {
        String::new()
    }
}

/// Setting with a few possible values.
pub trait Choice: PartialEq + Copy + 'static {
    /// Word of each value.
    const WORDS: &'static [(&'static str, Self)];
}

impl<T: Choice> Value for T {
    type Limits = ();

    /// Other words for `on` and `off` are accepted, too.
    fn parse(text: &str, (): &()) -> Option<Self> {
        let word = match bool_word(text) {
            Some(true) => "on",
            Some(false) => "off",
            None => text,
        };
        Self::WORDS
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(word))
            .map(|(_, value)| *value)
    }

    fn show(&self) -> String {
        let (word, _) = Self::WORDS
            .iter()
            .find(|(_, value)| value == self)
            .expect("every value has a word");
        (*word).to_owned()
    }

    fn values((): &()) -> String {
        let words: Vec<&str> = Self::WORDS.iter().map(|(word, _)| *word).collect();
        let (last, others) = words.split_last().unwrap_or((&"", &[]));
        format!("{} or {last}", others.join(", "))
    }
}

impl Choice for bool {
    const WORDS: &'static [(&'static str, Self)] = &[("on", true), ("off", false)];
}

impl Choice for KeepActivePartition {
    const WORDS: &'static [(&'static str, Self)] =
        &[("on", Self::Enabled), ("off", Self::Disabled)];
}

impl Choice for Handover {
    const WORDS: &'static [(&'static str, Self)] = &[("safe", Self::Safe), ("c", Self::AtOnce)];
}

impl Value for String {
    type Limits = ();

    fn parse(text: &str, (): &()) -> Option<Self> {
        Some(text.to_owned())
    }

    fn show(&self) -> String {
        self.clone()
    }

    fn values((): &()) -> String {
        Self::new()
    }
}

/// File mode creation mask: permissions that new files do not get.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Umask(pub u32);

impl Value for Option<Umask> {
    type Limits = ();

    /// An empty text keeps the umask of the process.
    fn parse(text: &str, (): &()) -> Option<Self> {
        if text.is_empty() {
            return Some(None);
        }
        let bits = u32::try_from(number(text, 8)?).ok()?;
        if bits > 0o777 {
            return None;
        }
        Some(Some(Umask(bits)))
    }

    fn show(&self) -> String {
        self.map_or_else(String::new, |Umask(bits)| format!("{bits:03o}"))
    }

    fn values((): &()) -> String {
        "0 to 777, or empty".to_owned()
    }
}

/// System group, by number or by name. The daemon resolves the name.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Group {
    Id(u32),
    Name(String),
}

impl Value for Option<Group> {
    type Limits = ();

    /// An empty text or -1 keeps the group of the process. So does 4294967295, which is -1 as a
    /// `gid_t`.
    fn parse(text: &str, (): &()) -> Option<Self> {
        const LEAVE_ALONE: i64 = u32::MAX as i64;
        Some(match number(text, 10) {
            Some(-1 | LEAVE_ALONE) => None,
            Some(id) => {
                Some(u32::try_from(id).map_or_else(|_| Group::Name(text.into()), Group::Id))
            }
            None if text.is_empty() => None,
            None => Some(Group::Name(text.to_owned())),
        })
    }

    fn show(&self) -> String {
        match self {
            None => "-1".to_owned(),
            Some(Group::Id(id)) => id.to_string(),
            Some(Group::Name(name)) => name.clone(),
        }
    }

    fn values((): &()) -> String {
        "a name, a number or -1".to_owned()
    }
}

/// Factor with nine decimals. Stored as an integer, so that settings implement `Eq` and `Hash`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Coefficient {
    billionths: u64,
}

impl Coefficient {
    /// Creates the factor `thousandths` / 1000.
    pub const fn from_thousandths(thousandths: u32) -> Self {
        Self {
            billionths: thousandths as u64 * 1_000_000,
        }
    }

    /// Returns `length` multiplied by this factor, in milliseconds, rounded down.
    pub fn times(self, length: Millis) -> u64 {
        let product = u128::from(self.billionths) * u128::from(length.0) / 1_000_000_000;
        u64::try_from(product).unwrap_or(u64::MAX)
    }
}

impl Value for Coefficient {
    type Limits = RangeInclusive<u32>;

    /// Rounds to nine decimals.
    fn parse(text: &str, limits: &Self::Limits) -> Option<Self> {
        let factor: f64 = skip_white_space(text).parse().ok()?;
        let range = f64::from(*limits.start())..=f64::from(*limits.end());
        if !range.contains(&factor) {
            return None;
        }
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "the range has just been checked; it is positive and far from 2^63"
        )]
        let billionths = (factor * 1e9).round() as u64;
        Some(Self { billionths })
    }

    fn show(&self) -> String {
        self.to_string()
    }

    fn values(limits: &Self::Limits) -> String {
        range(limits)
    }
}

impl fmt::Display for Coefficient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.billionths / 1_000_000_000;
        let fraction = self.billionths % 1_000_000_000;
        let text = format!("{whole}.{fraction:09}");
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

/// Describes a range for people.
fn range<N: fmt::Display>(limits: &RangeInclusive<N>) -> String {
    format!("{} to {}", limits.start(), limits.end())
}

/// Skips the white space that `strtoll` and `strtod` skip.
fn skip_white_space(text: &str) -> &str {
    text.trim_start_matches([' ', '\t', '\n', '\x0b', '\x0c', '\r'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn number_parses_like_strtoll() {
        assert_eq!(number(" \t+42", 10), Some(42));
        assert_eq!(number("-1", 10), Some(-1));
        assert_eq!(number("017", 10), Some(17));
        for wrong in ["", " ", "42 ", "4x", "0x10", "+-1", "9223372036854775808"] {
            assert_eq!(number(wrong, 10), None, "{wrong:?}");
        }
    }

    #[test]
    fn rejects_number_out_of_range() {
        assert_eq!(u32::parse("1", &(1..=5)), Some(1));
        assert_eq!(u32::parse("5", &(1..=5)), Some(5));
        for wrong in ["0", "6", "-1", "4294967297"] {
            assert_eq!(u32::parse(wrong, &(1..=5)), None, "{wrong}");
        }
    }

    #[test]
    fn bool_accepts_three_words_each() {
        assert!(
            ["yes", "ON", "1"]
                .iter()
                .all(|word| bool_word(word) == Some(true))
        );
        assert!(
            ["No", "off", "0"]
                .iter()
                .all(|word| bool_word(word) == Some(false))
        );
        assert!(
            ["", "true", "2", " on", "01"]
                .iter()
                .all(|word| bool_word(word).is_none())
        );
    }

    #[test]
    fn umask_is_octal_or_empty() {
        let parse = |text| <Option<Umask>>::parse(text, &());
        assert_eq!(parse("007"), Some(Some(Umask(7))));
        assert_eq!(parse("777"), Some(Some(Umask(0o777))));
        assert_eq!(parse(""), Some(None));
        for wrong in ["1000", "8", "-1", "rwx"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn group_is_number_name_or_minus_one() {
        let parse = |text| <Option<Group>>::parse(text, &()).unwrap();
        assert_eq!(parse("0"), Some(Group::Id(0)));
        assert_eq!(parse("nogroup"), Some(Group::Name("nogroup".into())));
        for leave_alone in ["", "-1", "4294967295"] {
            assert_eq!(parse(leave_alone), None, "{leave_alone}");
        }
        // A number out of range is treated as a name, which no group has.
        for name in ["-2", "4294967296"] {
            assert_eq!(parse(name), Some(Group::Name(name.into())));
        }
    }

    #[test]
    fn coefficient_rounds_down() {
        let parse = |text| Coefficient::parse(text, &(1..=1000));
        assert_eq!(parse("1.5").unwrap().times(Millis(120_000)), 180_000);
        assert_eq!(parse("1.5").unwrap().times(Millis(1)), 1);
        assert_eq!(parse("1.1").unwrap().times(Millis(1000)), 1100);
        assert_eq!(
            parse("1000").unwrap().times(Millis(u32::MAX)),
            4_294_967_295_000
        );
        assert_eq!(parse(" +1.5e1").unwrap().to_string(), "15");
        for wrong in ["", "0.999", "1000.1", "nan", "inf", "1.5x", "1,5"] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
