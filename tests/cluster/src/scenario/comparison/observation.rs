//! The result of an action, and the directory with the results of a release.

use super::cell::Cell;
use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The result of an action, without any wording.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Observation {
    /// User, machines and command, such as `root@nodes qdevice-tool remove --yes`.
    pub(super) action: String,
    /// Values by their names, such as `exit` or `quorum.two_node`. Several machines give a list.
    pub(super) facts: BTreeMap<String, String>,
    /// Whether two partitions have been quorate at once, although no confirmed option had overruled
    /// the quorum.
    pub(super) is_split_brain: bool,
}

/// Directory with the observations of one release. Each cell has a file with a line of JSON for
/// each action, and a log.
#[derive(Debug)]
pub struct Record {
    folder: PathBuf,
    pub(super) release: String,
}

/// File with the name of the release.
const RELEASE: &str = "release";

impl Record {
    /// Creates the directory. Keeps the cells that it has.
    pub fn create(folder: &Path, release: &str) -> Result<Self> {
        fs::create_dir_all(folder).with_context(|| folder.display().to_string())?;
        write(&folder.join(RELEASE), release)?;
        Self::open(folder)
    }

    /// Opens the directory of an earlier run.
    pub fn open(folder: &Path) -> Result<Self> {
        Ok(Self {
            folder: folder.to_owned(),
            release: read(&folder.join(RELEASE))?.trim().to_owned(),
        })
    }

    pub(super) fn read(&self, cell: &Cell) -> Result<Vec<Observation>> {
        let text = read(&self.path(cell, "jsonl"))?;
        let observations = text.lines().map(serde_json::from_str);
        Ok(observations.collect::<Result<_, _>>()?)
    }

    pub(super) fn write(&self, cell: &Cell, observations: &[Observation]) -> Result<()> {
        let mut text = String::new();
        for observation in observations {
            text += &serde_json::to_string(observation)?;
            text.push('\n');
        }
        write(&self.path(cell, "jsonl"), &text)
    }

    pub(super) fn write_log(&self, cell: &Cell, log: &str) -> Result<()> {
        write(&self.path(cell, "log"), log)
    }

    /// Removes the observations of a cell, so that a failed run leaves none.
    pub(super) fn remove(&self, cell: &Cell) -> Result<()> {
        match fs::remove_file(self.path(cell, "jsonl")) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn path(&self, cell: &Cell, extension: &str) -> PathBuf {
        self.folder.join(format!("{}.{extension}", cell.name))
    }
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| path.display().to_string())
}

fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).with_context(|| path.display().to_string())
}
