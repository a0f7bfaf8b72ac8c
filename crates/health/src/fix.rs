//! Fixes as data. A program reviews their steps, and people read their text.

use crate::remedy::Remedy;
use libqdevice::base::phrases::{nodes, verb};
use libqdevice::base::{Algorithm, NodeId, NodeNames, shell_word};
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display};
use std::ops::Deref;

/// Steps for an administrator. A fix dereferences to its text, and a report has only that text.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Fix {
    steps: Vec<Step>,
    /// Sentences for other cases, which follow the steps.
    alternatives: Vec<String>,
    text: String,
}

/// One step of a fix. `Display` says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Step {
    /// Work on which no review depends.
    #[error("{0}")]
    ByHand(String),
    #[error("run {0}{1}")]
    Run(&'static str, Place),
    /// Gives the nodes a certificate and the device. The words are those of `token`.
    #[error(
        "run {} on the arbiter host, then run the printed command{place}{}",
        token_command(words),
        algorithm.map_or(String::new(), |it| format!(", adding --algorithm {}", it.word()))
    )]
    Enrol {
        words: Vec<String>,
        place: Place,
        algorithm: Option<Algorithm>,
    },
    #[error("run corosync-qdevice-tool join{0}")]
    Join(Place),
    #[error("run corosync-qdevice-tool arbiters set HOST... on every node")]
    MoveArbiter,
    #[error("run corosync-qdevice-tool remove on every node")]
    Remove,
    /// Changes the file of this name.
    #[error("{0} in {1} on every node")]
    Edit(Remedy, &'static str),
    /// Proxmox VE then reloads the file by itself. [Proxmox VE Administration Guide, "Edit
    /// corosync.conf"]
    #[error(
        "{0} in the file that all nodes share:
  cp /etc/pve/corosync.conf /etc/pve/corosync.conf.new
  nano /etc/pve/corosync.conf.new   # also add 1 to config_version
  mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf"
    )]
    EditShared(Remedy),
    #[error("run corosync-cfgtool -R")]
    Reload,
    #[error("run systemctl restart corosync-qdevice on every node")]
    RestartDaemons,
    /// If nodes restarted one by one, they would count votes differently meanwhile.
    #[error("stop the cluster on all nodes, including corosync")]
    StopCluster,
    #[error("start the cluster again")]
    StartCluster,
    /// Starts the nodes that the text names.
    #[error("start {0}")]
    StartNodes(String),
    /// Takes these steps in place of all later ones, if the cluster has used the device until now.
    #[error(
        "if all nodes have run with this device and none has run without it since, {}. In any other case, doing so could cause \
         split brain, so the device must wait for all nodes before it votes",
        Fix::new(.0.clone())
    )]
    IfDeviceWasUsed(Vec<Self>),
    /// Repeats the command that has printed the fix.
    #[error("run this command again")]
    Again,
    #[error("run this command on every node")]
    AgainOnEveryNode,
}

/// The machines on which a command runs. `Display` follows the command.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Place {
    #[error("")]
    Here,
    #[error(" on this node")]
    ThisNode,
    #[error(" on every node")]
    EveryNode,
    #[error(" on {0}")]
    On(String),
}

fn token_command(words: &[String]) -> String {
    let quoted: Vec<String> = words.iter().map(|word| shell_word(word)).collect();
    format!("corosync-qnetd-tool token {}", quoted.join(" "))
}

impl Step {
    /// Brings back nodes that are down or cut off.
    pub fn start_or_repair(names: &NodeNames, absent: &[NodeId]) -> Self {
        let nodes = nodes(names, absent);
        let whose = verb(absent, "its", "their");
        Self::StartNodes(format!("{nodes}, or repair {whose} network"))
    }
}

impl Fix {
    pub fn new(steps: impl IntoIterator<Item = Step>) -> Self {
        Self::of(steps.into_iter().collect(), Vec::new())
    }

    fn of(steps: Vec<Step>, alternatives: Vec<String>) -> Self {
        let mut text = String::new();
        let mut last = None;
        for step in &steps {
            text += match (last, step) {
                (None, _) => "",
                (Some(&Step::EditShared(_)), _) => "\nThen ",
                (Some(&Step::IfDeviceWasUsed(_)), _) => ": ",
                (_, Step::Reload) => ", then ",
                _ => ". Then ",
            };
            text += &step.to_string();
            last = Some(step);
        }
        for sentence in &alternatives {
            text = format!("{text}. {sentence}");
        }
        Self {
            steps,
            alternatives,
            text,
        }
    }

    /// Stops and starts the whole cluster, for a key that corosync reads only when it starts.
    /// `edits` come in between.
    pub fn restart_cluster(edits: impl IntoIterator<Item = Step>) -> Self {
        let daemons = Step::Run("systemctl start corosync-qdevice", Place::EveryNode);
        Self::new([Step::StopCluster])
            .then(edits)
            .then([Step::StartCluster, daemons])
    }

    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Adds steps at the end.
    #[must_use]
    pub fn then(mut self, steps: impl IntoIterator<Item = Step>) -> Self {
        self.steps.extend(steps);
        Self::of(self.steps, self.alternatives)
    }

    /// Adds a sentence for another case.
    #[must_use]
    pub fn or(mut self, sentence: impl Into<String>) -> Self {
        self.alternatives.push(sentence.into());
        Self::of(self.steps, self.alternatives)
    }

    /// Replaces the steps, and keeps the alternatives.
    #[must_use]
    pub fn with_steps(self, steps: impl IntoIterator<Item = Step>) -> Self {
        Self::of(steps.into_iter().collect(), self.alternatives)
    }
}

/// Returns a fix that is only a text, which no program reviews.
pub fn by_hand(text: impl Into<String>) -> Fix {
    Step::ByHand(text.into()).into()
}

/// A fix or its only step, as a parameter. A text is neither: it needs [`by_hand`].
pub trait IntoFix: Into<Fix> {}

impl IntoFix for Fix {}

impl IntoFix for Step {}

impl From<Step> for Fix {
    fn from(step: Step) -> Self {
        Self::new([step])
    }
}

/// Reads the fix of a report. Other code calls [`by_hand`].
impl From<String> for Fix {
    fn from(text: String) -> Self {
        by_hand(text)
    }
}

impl From<Fix> for String {
    fn from(fix: Fix) -> Self {
        fix.text
    }
}

impl Deref for Fix {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

/// A fix equals its copy from a report.
impl PartialEq for Fix {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Fix {}

impl Display for Fix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_steps_before_alternatives() {
        let edit = Step::Edit(Remedy::Remove("quorum.two_node"), "corosync.conf");
        let fix = Fix::new([edit, Step::Reload])
            .or("Or wait")
            .then([Step::Again]);
        let text = "remove quorum.two_node in corosync.conf on every node, then run corosync-cfgtool -R. Then run this \
                    command again. Or wait";
        assert_eq!(&*fix, text);
        assert_eq!(serde_json::to_value(&fix).unwrap(), text);
        assert_eq!(serde_json::from_value::<Fix>(text.into()).unwrap(), fix);
    }

    #[test]
    fn quotes_the_words_of_a_token() {
        let step = Step::Enrol {
            words: vec!["a;date".to_owned(), "--add".to_owned()],
            place: Place::ThisNode,
            algorithm: None,
        };
        assert!(
            step.to_string().contains("token 'a;date' --add on"),
            "{step}"
        );
    }
}
