use crate::roff::{literal, text, variable};
use roxmltree::{Document, Node, ParsingOptions};

/// Formats the interfaces of an introspection file with the descriptions of their members.
pub(crate) fn members(xml: &str) -> String {
    let options = ParsingOptions {
        allow_dtd: true,
        ..ParsingOptions::default()
    };
    let file = Document::parse_with_options(xml, options).expect("the file is compiled in");
    let mut page = String::new();
    for element in file.descendants() {
        let name = attribute(element, "name");
        let head = match element.tag_name().name() {
            "interface" => {
                page.extend([".SH ", &text(name), "\n"]);
                continue;
            }
            "property" => property(element),
            kind @ ("method" | "signal") => {
                format!("{kind} {}{}", literal(name), signature(element))
            }
            _ => continue,
        };
        page.extend([".TP\n", &head, "\n", &description(element)]);
    }
    page
}

fn property(element: Node<'_, '_>) -> String {
    let changes = match attribute(element, "access") {
        "readwrite" => ", writable",
        _ => "",
    };
    let name = literal(attribute(element, "name"));
    format!(
        "property {name} {}{changes}",
        variable(attribute(element, "type"))
    )
}

/// Formats the arguments and results of a method or signal.
fn signature(member: Node<'_, '_>) -> String {
    let (mut arguments, mut results) = (Vec::new(), Vec::new());
    for arg in member.children().filter(|child| child.has_tag_name("arg")) {
        let words = format!(
            "{} {}",
            text(attribute(arg, "name")),
            variable(attribute(arg, "type"))
        );
        match attribute(arg, "direction") {
            "out" => results.push(words.trim().to_owned()),
            _ => arguments.push(words.trim().to_owned()),
        }
    }
    let returns = if results.is_empty() { "" } else { " returns " };
    format!("({}){returns}{}", arguments.join(", "), results.join(", "))
}

/// Formats the comment before a member.
fn description(member: Node<'_, '_>) -> String {
    let before = member.prev_siblings().skip(1).find(|node| !node.is_text());
    match before
        .filter(Node::is_comment)
        .and_then(|comment| comment.text())
    {
        Some(comment) => comment
            .trim()
            .lines()
            .map(|line| text(line.trim()) + "\n")
            .collect(),
        None => "\\&\n".to_owned(),
    }
}

fn attribute<'a>(element: Node<'a, '_>, name: &str) -> &'a str {
    element.attribute(name).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_members_with_types_and_descriptions() {
        let xml = "<interface name=\"a.B\">\n<!--\n Finds it.\n-->\n<method name=\"Find\">\n\
                   <arg name=\"name\" type=\"s\" direction=\"in\"/>\n<arg type=\"o\" direction=\"out\"/>\n</method>\n\
                   <!--\n How many.\n-->\n<property name=\"Count\" type=\"u\" access=\"read\"/>\n</interface>";
        assert_eq!(
            members(xml),
            ".SH a.B\n.TP\nmethod \\fBFind\\fR(name \\fIs\\fR) returns \\fIo\\fR\nFinds it.\n.TP\nproperty \
             \\fBCount\\fR \\fIu\\fR\nHow many.\n"
        );
    }
}
