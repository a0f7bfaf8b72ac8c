//! Protects private keys and tokens that a command prints.

use crate::problem::Problem;
use rustix::fs::{FileType, Mode, fchmod, fstat};
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};

/// Makes the standard output accessible only to its owner, if it is a regular file. Call this
/// before printing a secret, because the shell creates the file of `>FILE` with the user's umask.
pub fn make_private() -> Result<(), Problem> {
    restrict(io::stdout().as_fd()).map_err(|error| {
        let reason = format!(
            "Cannot make the output file private: {error}. No key or token was written, because \
             other users could read it"
        );
        let fix = "redirect the output to a pipe, or to a file that only its owner can read, such as \
                   a new one after umask 077";
        Problem::by_hand(reason, fix)
    })
}

/// Makes a regular file accessible only to its owner. Fails if other users can still read it.
pub fn restrict(output: BorrowedFd<'_>) -> io::Result<()> {
    let status = fstat(output)?;
    let mode = Mode::from_raw_mode(status.st_mode);
    let others = Mode::RWXG | Mode::RWXO;
    if FileType::from_raw_mode(status.st_mode) != FileType::RegularFile || !mode.intersects(others)
    {
        return Ok(());
    }
    fchmod(output, mode - others)?;
    // Some file systems, such as FAT, may ignore the change without an error.
    if Mode::from_raw_mode(fstat(output)?.st_mode).intersects(others) {
        return Err(io::Error::other("its file system ignores permissions"));
    }
    Ok(())
}
