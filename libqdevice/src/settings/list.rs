/// Splits the argument of one `-S` into names and values. [C: dynar-getopt-lex.c]
///
/// Entries are separated by `,`. A value may contain `=`, but not `,`. A name without `=` has an
/// empty value. An empty name ends the list without an error.
pub fn split(argument: &str) -> impl Iterator<Item = (&str, &str)> {
    argument
        .split(',')
        .map(|entry| entry.split_once('=').unwrap_or((entry, "")))
        .take_while(|(name, _)| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(argument: &str) -> Vec<(&str, &str)> {
        split(argument).collect()
    }

    #[test]
    fn value_may_contain_equals_sign() {
        assert_eq!(pairs("a=1,b=x=y"), [("a", "1"), ("b", "x=y")]);
    }

    #[test]
    fn name_without_value_has_empty_value() {
        assert_eq!(pairs("a,b="), [("a", ""), ("b", "")]);
    }

    #[test]
    fn empty_name_ends_the_list() {
        assert_eq!(pairs(",foo=1"), []);
        assert_eq!(pairs("a=1,,foo=1"), [("a", "1")]);
        assert_eq!(pairs("a=1,=5,foo=1"), [("a", "1")]);
        assert_eq!(pairs(""), []);
    }

    #[test]
    fn white_space_is_kept() {
        assert_eq!(pairs(" a = 1 "), [(" a ", " 1 ")]);
    }
}
