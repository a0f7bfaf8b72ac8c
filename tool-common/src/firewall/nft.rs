//! Reads the output of `nft --json list ruleset`. [libnftables-json(5)]

use super::rules::{Action, Chain, Decision, Rule, Scope};
use crate::address::Family;
use serde_json::Value;

/// Returns the chains of all tables that see the packets of a family.
///
/// Returns `None` if the text is not a rule set.
pub(super) fn chains(json: &[u8], family: Family, port: u16) -> Option<Vec<Chain>> {
    let ruleset: Value = serde_json::from_slice(json).ok()?;
    let objects = ruleset["nftables"].as_array()?;
    let mut chains = Vec::new();
    for chain in objects.iter().filter_map(|object| object.get("chain")) {
        let Some(table) = table_of(chain, family) else {
            continue;
        };
        let name = chain["name"].as_str()?.to_owned();
        let is_called = chain["type"] == "filter"
            && (chain["hook"] == "input" || chain["hook"] == "prerouting");
        let policy = match chain["policy"].as_str() {
            Some("drop") => Decision::Drop,
            Some(_) | None => Decision::Accept,
        };
        let reader = Reader {
            objects,
            table: chain,
            family,
            port,
        };
        let rules = objects.iter().filter_map(|object| object.get("rule"));
        let own: Vec<&Value> = rules
            .filter(|rule| rule["chain"] == chain["name"] && is_same_table(rule, chain))
            .collect();
        let mut statements = own
            .iter()
            .filter_map(|rule| rule["expr"].as_array())
            .flatten();
        chains.push(Chain {
            table,
            name,
            policy: is_called.then_some(policy),
            has_hidden_parts: statements.any(|statement| statement.get("xt").is_some()),
            rules: own
                .iter()
                .flat_map(|rule| reader.rules(&rule["expr"]))
                .collect(),
        });
    }
    Some(chains)
}

/// Returns family and name of an object's table, if it can contain packets of `wanted`.
fn table_of(object: &Value, wanted: Family) -> Option<String> {
    let family = object["family"].as_str()?;
    let is_wanted = family == wanted.short_name() || family == "inet";
    is_wanted.then(|| format!("{family} {}", object["table"].as_str().unwrap_or_default()))
}

fn is_same_table(one: &Value, other: &Value) -> bool {
    one["family"] == other["family"] && one["table"] == other["table"]
}

struct Reader<'a> {
    objects: &'a [Value],
    /// Any object of the table whose rules are read.
    table: &'a Value,
    family: Family,
    port: u16,
}

impl Reader<'_> {
    /// Returns the actions of a rule: one, or those of a verdict map.
    fn rules(&self, statements: &Value) -> Vec<Rule> {
        let mut scope = Scope::Always;
        let mut rules = Vec::new();
        let statements = statements.as_array().into_iter().flatten();
        for (kind, content) in statements.filter_map(Value::as_object).flatten() {
            if let Some(action) = action(kind, content) {
                rules.push(Rule { scope, action });
                break;
            }
            scope = scope.min(match kind.as_str() {
                "counter" | "log" | "notrack" | "mangle" => Scope::Always,
                "match" => self.scope_of_match(content),
                "vmap" => {
                    for entry in self.elements(&content["data"]) {
                        let entry_scope = scope.min(self.scope(&content["key"], &entry[0]));
                        let found = entry[1].as_object().into_iter().flatten().next();
                        let action = found.and_then(|(kind, content)| action(kind, content));
                        rules.extend(action.map(|action| Rule {
                            scope: entry_scope,
                            action,
                        }));
                    }
                    // Only packets without an entry reach the next statement. There is none in
                    // practice.
                    Scope::Unknown
                }
                _ => Scope::Unknown,
            });
        }
        rules
    }

    fn scope_of_match(&self, content: &Value) -> Scope {
        let any = || {
            let values = self.elements(&content["right"]).into_iter();
            let scopes = values.map(|value| self.scope(&content["left"], &value));
            scopes.max().unwrap_or(Scope::Never)
        };
        match content["op"].as_str() {
            Some("==" | "in") => any(),
            Some("!=") => any().negated(),
            Some(_) | None => Scope::Unknown,
        }
    }

    /// Returns the alternatives of a value: the elements of a set, of a list of flags, or the value
    /// itself.
    fn elements(&self, value: &Value) -> Vec<Value> {
        let named = value.as_str().and_then(|name| name.strip_prefix('@'));
        let list = if let Some(name) = named {
            let mut sets = self
                .objects
                .iter()
                .filter_map(|object| object.get("set").or_else(|| object.get("map")));
            let set = sets.find(|set| set["name"] == name && is_same_table(set, self.table));
            set.map_or(&Value::Null, |set| &set["elem"])
        } else if value["set"].is_array() {
            &value["set"]
        } else if value.is_array() {
            value
        } else {
            return vec![value.clone()];
        };
        let elements = list.as_array().into_iter().flatten();
        // Some elements have a counter or a timeout beside the value.
        let plain = elements.map(|element| element["elem"].get("val").unwrap_or(element));
        plain.cloned().collect()
    }

    /// Returns the connections in which `key` has this value.
    fn scope(&self, key: &Value, value: &Value) -> Scope {
        if let Some(keys) = key["concat"].as_array() {
            let values = value["concat"].as_array().into_iter().flatten();
            let scopes = keys
                .iter()
                .zip(values)
                .map(|(key, value)| self.scope(key, value));
            return scopes.min().unwrap_or(Scope::Unknown);
        }
        if let Some([key, mask]) = key["&"].as_array().map(Vec::as_slice) {
            return if key["payload"]["field"] == "flags" {
                let sent = if contains(mask, "syn") { "syn" } else { "" };
                Scope::when(value.as_str().unwrap_or_default() == sent)
            } else {
                Scope::Unknown
            };
        }
        if let Some(payload) = key.get("payload") {
            return match (payload["protocol"].as_str(), payload["field"].as_str()) {
                (Some("tcp" | "th"), Some("dport")) => self.scope_of_port(value),
                (Some("tcp"), Some("flags")) => Scope::when(value == "syn"),
                (Some(ip @ ("ip" | "ip6")), _) if ip != self.family.short_name() => Scope::Never,
                (Some("ip" | "ip6"), Some("protocol" | "nexthdr")) => {
                    Scope::when(value == "tcp" || value == 6)
                }
                (Some("tcp" | "th" | "ip" | "ip6" | "ether") | None, _) => Scope::Unknown,
                // Another protocol, such as UDP.
                (Some(_), _) => Scope::Never,
            };
        }
        match (key["meta"]["key"].as_str(), key["ct"]["key"].as_str()) {
            (Some("l4proto"), _) => Scope::when(value == "tcp" || value == 6),
            (Some("nfproto"), _) => Scope::when(value == self.family.long_name()),
            (Some("protocol"), _) => Scope::when(value == self.family.short_name()),
            (Some("iifname" | "iif"), _) if value == "lo" => Scope::Never,
            (_, Some("state")) => Scope::when(value == "new"),
            // Set by address translation.
            (_, Some("status")) => Scope::Never,
            // The reverse path filter of firewalld. There is a route to a node.
            _ if key["fib"]["result"] == "oif" && value.is_boolean() => Scope::when(value == true),
            _ if key["fib"]["result"] == "type" => Scope::when(value == "local"),
            _ => Scope::Unknown,
        }
    }

    fn scope_of_port(&self, value: &Value) -> Scope {
        let number = |value: &Value| value.as_u64();
        let port = u64::from(self.port);
        match (
            number(value),
            number(&value["range"][0]),
            number(&value["range"][1]),
        ) {
            (Some(one), ..) => Scope::when(one == port),
            (None, Some(first), Some(last)) => Scope::when((first..=last).contains(&port)),
            _ => Scope::Unknown,
        }
    }
}

fn action(kind: &str, content: &Value) -> Option<Action> {
    let target = || content["target"].as_str().unwrap_or_default().to_owned();
    Some(match kind {
        "accept" => Action::Decide(Decision::Accept),
        "drop" | "reject" => Action::Decide(Decision::Drop),
        "return" => Action::Return,
        "jump" => Action::Jump(target()),
        "goto" => Action::Goto(target()),
        _ => return None,
    })
}

/// Several flags are a list in nft 1.0, and the operands of `|` in nft 1.1.
fn contains(flags: &Value, flag: &str) -> bool {
    let several = flags.get("|").unwrap_or(flags).as_array();
    flags == flag || several.is_some_and(|all| all.iter().any(|one| contains(one, flag)))
}
