//! Rules of a packet filter, reduced to a new TCP connection from another host to one port.

/// Chain of rules.
#[derive(Debug)]
pub(super) struct Chain {
    /// Family and name of the table.
    pub(super) table: String,
    pub(super) name: String,
    /// Decision for packets on which no rule decides. `None` if the kernel does not call this chain
    /// for incoming packets.
    pub(super) policy: Option<Decision>,
    pub(super) rules: Vec<Rule>,
    /// Whether a rule has parts that only `iptables-save` shows.
    pub(super) has_hidden_parts: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Decision {
    Accept,
    Drop,
}

#[derive(Debug)]
pub(super) struct Rule {
    pub(super) scope: Scope,
    pub(super) action: Action,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Action {
    Decide(Decision),
    Return,
    Jump(String),
    Goto(String),
}

/// Connections to the port to which a condition applies. Of two conditions, the smaller one limits
/// a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Never,
    /// The condition is not understood, or selects sources, interfaces or a rate. The nodes may or
    /// may not meet it.
    Unknown,
    Always,
}

impl Scope {
    /// Returns `Always` or `Never`.
    pub(super) const fn when(applies: bool) -> Self {
        if applies { Self::Always } else { Self::Never }
    }

    pub(super) const fn negated(self) -> Self {
        match self {
            Self::Never => Self::Always,
            Self::Always => Self::Never,
            Self::Unknown => self,
        }
    }
}

/// Result for one chain that the kernel calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Every host can connect.
    Accepts,
    Blocks,
    Unknown,
}

/// Decisions of rules that may apply.
#[derive(Debug, Default)]
struct Doubts {
    accept: bool,
    drop: bool,
}

impl Doubts {
    fn add(&mut self, decision: Decision) {
        match decision {
            Decision::Accept => self.accept = true,
            Decision::Drop => self.drop = true,
        }
    }
}

/// Returns what a chain does with connections to the port. `None` if the kernel does not call it
/// for incoming packets.
pub(super) fn outcome(chains: &[Chain], chain: &Chain) -> Option<Outcome> {
    let policy = chain.policy?;
    let mut doubts = Doubts::default();
    let decision = decide(chains, chain, &mut doubts, 0).unwrap_or(policy);
    Some(match decision {
        Decision::Accept if doubts.drop => Outcome::Unknown,
        Decision::Accept => Outcome::Accepts,
        Decision::Drop if doubts.accept => Outcome::Unknown,
        Decision::Drop => Outcome::Blocks,
    })
}

/// Returns the decision of the first rule that decides.
fn decide(chains: &[Chain], chain: &Chain, doubts: &mut Doubts, depth: usize) -> Option<Decision> {
    if depth > MAX_DEPTH {
        return None;
    }
    for rule in chain.rules.iter().filter(|rule| rule.scope > Scope::Never) {
        let mut inner = Doubts::default();
        let mut call = |name: &str| {
            let mut others = chains.iter().filter(|other| other.table == chain.table);
            let called = others.find(|other| other.name == name)?;
            decide(chains, called, &mut inner, depth + 1)
        };
        let (decision, is_last) = match &rule.action {
            Action::Decide(decision) => (Some(*decision), true),
            Action::Return => (None, true),
            // Targets such as LOG are not chains, and do not decide.
            Action::Jump(name) => (call(name), false),
            Action::Goto(name) => (call(name), true),
        };
        doubts.accept |= inner.accept;
        doubts.drop |= inner.drop;
        match (rule.scope, decision) {
            (Scope::Always, None) if is_last => return None,
            (Scope::Unknown, None) if is_last => {
                *doubts = Doubts {
                    accept: true,
                    drop: true,
                }
            }
            (_, None) => {}
            (Scope::Always, Some(decision)) => return Some(decision),
            (Scope::Unknown | Scope::Never, Some(decision)) => {
                doubts.add(decision);
            }
        }
    }
    None
}

/// Maximum number of nested chains. The kernel allows 16.
const MAX_DEPTH: usize = 16;
