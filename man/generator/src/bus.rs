use crate::roff::{literal, text, variable};

/// Formats the interfaces of an introspection file with the descriptions of their members.
///
/// Supports only files like those in `dist/dbus/`, which have one element per line.
pub(crate) fn members(xml: &str) -> String {
    let (mut page, mut description) = (String::new(), String::new());
    let mut member: Option<Member> = None;
    let mut in_comment = false;
    for line in xml.lines().map(str::trim) {
        if in_comment {
            in_comment = line != "-->";
            if in_comment {
                description.extend([&text(line), "\n"]);
            }
            continue;
        }
        if line == "<!--" {
            (in_comment, description) = (true, String::new());
            continue;
        }
        let name = attribute(line, "name").unwrap_or_default();
        let kind = attribute(line, "type").unwrap_or_default();
        let (element, _) = line.split_once(' ').unwrap_or((line, ""));
        match element {
            "<interface" => page.extend([".SH ", &text(name), "\n"]),
            "<property" => {
                let changes = match attribute(line, "access") {
                    Some("readwrite") => ", writable",
                    _ => "",
                };
                let head = format!("property {} {}{changes}", literal(name), variable(kind));
                page.extend([".TP\n", &head, "\n", &description]);
            }
            "<method" | "<signal" => {
                member = Some(Member {
                    head: format!("{} {}", &element[1..], literal(name)),
                    arguments: [Vec::new(), Vec::new()],
                    description: std::mem::take(&mut description),
                });
            }
            "<arg" => {
                if let Some(member) = &mut member {
                    let is_result = attribute(line, "direction") == Some("out");
                    let argument = format!("{} {}", text(name), variable(kind));
                    member.arguments[usize::from(is_result)].push(argument.trim().to_owned());
                }
            }
            "</method>" | "</signal>" => {
                if let Some(member) = member.take() {
                    page += &member.format();
                }
            }
            _ => {}
        }
    }
    page
}

/// Method or signal.
struct Member {
    head: String,
    /// Input arguments, followed by output arguments.
    arguments: [Vec<String>; 2],
    description: String,
}

impl Member {
    fn format(&self) -> String {
        let [arguments, results] = self.arguments.each_ref().map(|list| list.join(", "));
        let results = if results.is_empty() {
            String::new()
        } else {
            format!(" returns {results}")
        };
        let description = if self.description.is_empty() {
            "\\&\n"
        } else {
            &self.description
        };
        format!(".TP\n{}({arguments}){results}\n{description}", self.head)
    }
}

/// Returns the value of an attribute.
fn attribute<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = line.split_once(&format!(" {name}=\""))?;
    rest.split('"').next()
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
