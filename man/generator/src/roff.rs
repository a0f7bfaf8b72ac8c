/// Escapes text for a manual page.
///
/// Readers can then copy hyphens, and a leading dot does not start a roff request.
pub(crate) fn text(text: &str) -> String {
    let escaped = text.replace('\\', "\\e").replace('-', "\\-");
    let lines = escaped.lines().map(|line| {
        let is_request = line.starts_with(['.', '\'']);
        format!("{}{line}", if is_request { "\\&" } else { "" })
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Formats text that the user types literally.
pub(crate) fn literal(word: &str) -> String {
    format!("\\fB{}\\fR", text(word))
}

/// Formats a placeholder.
pub(crate) fn variable(word: &str) -> String {
    format!("\\fI{}\\fR", text(word))
}

/// Escapes a sentence and adds a missing full stop.
pub(crate) fn sentence(words: &str) -> String {
    let end = if words.ends_with('.') { "" } else { "." };
    format!("{}{end}", text(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_hyphens_and_requests() {
        assert_eq!(text(".so a-b\n'c\\d"), "\\&.so a\\-b\n\\&'c\\ed");
    }

    #[test]
    fn adds_missing_full_stop() {
        assert_eq!([sentence("One."), sentence("Two")], ["One.", "Two."]);
    }
}
