/// Whether a request may contain quotes. [C: dynar-simple-lex.h, `dynar_simple_lex_type`]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Quoting {
    /// For qdevice: backslashes and quotes are ordinary characters.
    Off,
    /// For qnetd: `a\ b`, `"a b"` and `a" "b` are one word each.
    On,
}

/// Splits a request into words. [C: dynar-simple-lex.c]
///
/// - The first line feed or carriage return ends the request, even inside quotes.
/// - A NUL ends a word. The bytes from there to the next blank are ignored.
/// - An empty pair of quotes gives an empty word.
/// - After the last word, every call returns an empty word.
#[derive(Debug)]
pub(super) struct Words<'a> {
    rest: &'a [u8],
    quoting: Quoting,
}

impl<'a> Words<'a> {
    pub(super) fn of(request: &'a [u8], quoting: Quoting) -> Self {
        let line = request.split(|byte| matches!(byte, b'\n' | b'\r')).next();
        Self {
            rest: line.unwrap_or_default(),
            quoting,
        }
    }

    /// Returns the next word without quotes and escapes.
    pub(super) fn next_word(&mut self) -> Vec<u8> {
        let start = self
            .rest
            .iter()
            .position(|&byte| !is_blank(byte))
            .unwrap_or(self.rest.len());
        self.rest = &self.rest[start..];
        let mut word = match self.quoting {
            Quoting::Off => self.plain_word(),
            Quoting::On => self.quoted_word(),
        };
        if let Some(end) = word.iter().position(|&byte| byte == 0) {
            word.truncate(end);
        }
        word
    }

    fn plain_word(&mut self) -> Vec<u8> {
        let end = self
            .rest
            .iter()
            .position(|&byte| is_blank(byte))
            .unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word.to_vec()
    }

    fn quoted_word(&mut self) -> Vec<u8> {
        let mut word = Vec::new();
        while let Some((&byte, rest)) = self.rest.split_first() {
            if is_blank(byte) {
                break;
            }
            self.rest = rest;
            match byte {
                b'\\' => word.extend(self.next_byte()),
                b'"' => self.quoted_part(&mut word),
                other => word.push(other),
            }
        }
        word
    }

    /// Appends the text up to the closing quote. If there is no closing quote, appends the rest of
    /// the request.
    fn quoted_part(&mut self, word: &mut Vec<u8>) {
        while let Some(byte) = self.next_byte() {
            match byte {
                b'"' => return,
                b'\\' => match self.next_byte() {
                    Some(escaped @ (b'"' | b'\\')) => word.push(escaped),
                    Some(other) => word.extend([b'\\', other]),
                    None => return,
                },
                other => word.push(other),
            }
        }
    }

    fn next_byte(&mut self) -> Option<u8> {
        let (&byte, rest) = self.rest.split_first()?;
        self.rest = rest;
        Some(byte)
    }
}

const fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\x0b' | b'\x0c')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(request: &str, quoting: Quoting) -> Vec<String> {
        let mut words = Words::of(request.as_bytes(), quoting);
        std::iter::repeat_with(|| String::from_utf8(words.next_word()).unwrap())
            .take_while(|word| !word.is_empty())
            .collect()
    }

    #[test]
    fn line_end_ends_the_request() {
        for quoting in [Quoting::Off, Quoting::On] {
            assert_eq!(words(" a\tb\x0b\x0cc  d\ne", quoting), ["a", "b", "c", "d"]);
            assert_eq!(words("a\rb", quoting), ["a"]);
            assert_eq!(words("", quoting), [""; 0]);
        }
    }

    #[test]
    fn nul_ends_a_word() {
        for quoting in [Quoting::Off, Quoting::On] {
            assert_eq!(words("a\0b c", quoting), ["a", "c"]);
        }
    }

    #[test]
    fn quotes_are_ordinary_without_quoting() {
        assert_eq!(words(r#""a b" \c"#, Quoting::Off), ["\"a", "b\"", "\\c"]);
    }

    #[test]
    fn backslash_outside_quotes_escapes_any_byte() {
        assert_eq!(words(r#"a\ b \"c \\d"#, Quoting::On), ["a b", "\"c", "\\d"]);
        assert_eq!(words("a\\\nb", Quoting::On), ["a"]);
        assert_eq!(words("a\\", Quoting::On), ["a"]);
    }

    #[test]
    fn quoted_part_joins_the_word() {
        assert_eq!(
            words(r#""sta"tus x" y "z"#, Quoting::On),
            ["status", "x y z"]
        );
    }

    #[test]
    fn only_quote_and_backslash_escape_in_quotes() {
        assert_eq!(words(r#""a\"b\\c\d""#, Quoting::On), ["a\"b\\c\\d"]);
    }

    #[test]
    fn missing_closing_quote_ends_with_the_line() {
        assert_eq!(words("\"a b\nc\"", Quoting::On), ["a b"]);
        assert_eq!(words("\"a b\\", Quoting::On), ["a b"]);
    }

    #[test]
    fn empty_quotes_give_an_empty_word() {
        let mut words = Words::of(b"\"\" a", Quoting::On);
        assert_eq!(words.next_word(), b"");
        assert_eq!(words.next_word(), b"a");
        assert_eq!(words.next_word(), b"");
        assert_eq!(words.next_word(), b"");
    }
}
