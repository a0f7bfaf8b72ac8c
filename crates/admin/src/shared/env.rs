use crate::shared::failure::Failure;
use qdevice_pki::certs::{CertError, Database, Side, with_database};
use std::ffi::OsString;
use std::fmt::{self, Display};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Environment of a program: its path, its directory and its outputs.
pub struct Env<'a> {
    /// Path of the program, for messages and for `-Q`, which runs it on other hosts.
    pub program: String,
    /// Directory of corosync's configuration, normally `/etc/corosync`.
    pub etc: PathBuf,
    /// Directory of option `--database`, and whether it is the database of a server or of a node.
    pub database: Option<(Side, PathBuf)>,
    /// Standard output.
    pub out: &'a mut dyn Write,
    /// Standard error.
    pub err: &'a mut dyn Write,
    /// First error of writing to the standard output.
    pub unwritten: Option<io::Error>,
}

impl<'a> Env<'a> {
    /// Returns the environment of the real system. `called` is the program name on the command
    /// line.
    pub fn real(called: Option<OsString>, out: &'a mut dyn Write, err: &'a mut dyn Write) -> Self {
        Self {
            program: program(called),
            etc: PathBuf::from("/etc/corosync"),
            database: None,
            out,
            err,
            unwritten: None,
        }
    }

    /// Runs an operation on the database in `dir`. Returns its result, and the lines that it has
    /// printed.
    pub(crate) fn capture<T>(
        side: Side,
        dir: &Path,
        operation: impl FnOnce(&mut Env<'_>) -> T,
    ) -> (T, Vec<String>) {
        let mut out = Vec::new();
        let mut err = Vec::new();
        let mut env = Env::real(Some(side.program().into()), &mut out, &mut err);
        if env.database(side) != dir {
            env.database = Some((side, dir.to_owned()));
        }
        let result = operation(&mut env);
        let text = String::from_utf8_lossy(&[out, err].concat()).into_owned();
        (result, text.lines().map(str::to_owned).collect())
    }

    /// Returns the directory of the database.
    #[must_use]
    pub fn database(&self, side: Side) -> PathBuf {
        match &self.database {
            Some((own, dir)) if *own == side => dir.clone(),
            Some(_) | None => self.etc.join(match side {
                Side::Server => "qnetd/nssdb",
                Side::Node => "qdevice/net/nssdb",
            }),
        }
    }

    /// Returns the directory of the database. Fails if there is no database.
    pub(crate) fn existing_database(&self, side: Side) -> Result<PathBuf, CertError> {
        let dir = self.database(side);
        Database::existing_files(&dir)?;
        Ok(dir)
    }

    /// Like [`Env::existing_database`], but with the error of the original scripts.
    pub(crate) fn database_of_script(&self, side: Side) -> Result<PathBuf, Failure> {
        let dir = self.database(side);
        let program = &self.program;
        let text = format!("Certificate database doesn't exists. Use {program} -i to create it");
        Database::files(&dir).ok_or(Failure::failed(text))?;
        Ok(dir)
    }

    /// Returns the directory that contains the server's database, normally `/etc/corosync/qnetd`.
    /// New files get the owner of this directory.
    pub(crate) fn server_dir(&self) -> PathBuf {
        let dir = self.database(Side::Server);
        dir.parent().map_or_else(PathBuf::new, Path::to_owned)
    }

    /// Adds the option `--database` to the commands in a message, if the user has given this
    /// option.
    pub fn with_database(&self, text: &str) -> String {
        match &self.database {
            Some((side, dir)) => with_database(text, *side, dir),
            None => text.to_owned(),
        }
    }

    /// Prints a line. An error does not stop the program, but [`Env::written`] returns it.
    pub fn print(&mut self, line: impl Display) {
        let written = writeln!(self.out, "{line}").and_then(|()| self.out.flush());
        self.unwritten = self.unwritten.take().or(written.err());
    }

    /// Fails if a line could not be written to the standard output.
    pub fn written(&mut self) -> io::Result<()> {
        self.unwritten.take().map_or(Ok(()), Err)
    }

    /// Prints one line of JSON.
    pub(crate) fn print_json(&mut self, value: &impl serde::Serialize) {
        if let Ok(text) = serde_json::to_string(value) {
            self.print(text);
        }
    }

    /// Prints a line to standard error.
    pub fn print_error(&mut self, line: impl Display) {
        let _ = writeln!(self.err, "{line}");
    }
}

impl fmt::Debug for Env<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.program, self.etc.display())
    }
}

/// Returns the full path of the program, as a shell script sees it in `$0`.
fn program(called: Option<OsString>) -> String {
    let called = PathBuf::from(called.unwrap_or_default());
    let shown = if called.components().count() > 1 || called.is_absolute() {
        called
    } else {
        std::env::current_exe().unwrap_or(called)
    };
    shown.display().to_string()
}
