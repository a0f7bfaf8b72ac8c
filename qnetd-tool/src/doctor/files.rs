//! Checks that the user of the daemon can use its files.

use libqdevice::base::shell_word;
use libqdevice::report::Code;
use qdevice_cli::doctor::{is_denied, no_permission};
use qdevice_health::checks::Finding;
use qdevice_health::fix::{Fix, by_hand};
use qdevice_pki::certs::OpenTokens;
use qdevice_system::os_error::Plain;
use qdevice_system::supervisor::Supervisor;
use rustix::fs::{StatVfsMountFlags, statvfs};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Checks that the daemon's user, and nobody else, can read the private keys.
pub(super) fn check_access(
    supervisor: Supervisor,
    database: &Path,
    user: (u32, u32),
) -> Option<Finding> {
    let shown = shell_word(&database.to_string_lossy());
    // A missing database is reported by the certificate program.
    let dir = fs::metadata(database).ok()?;
    let found = |name| fs::metadata(database.join(name)).ok();
    let keys: Vec<Metadata> = KEYS.into_iter().filter_map(found).collect();
    // An empty password needs no file.
    let password = found("pwdfile.txt").filter(|file| file.len() > 1);
    let others = READ_BESIDE_KEYS
        .into_iter()
        .filter_map(found)
        .chain(password);
    let mut files = others.chain(keys.iter().cloned());
    if !may(&dir, user, ENTER) || !files.all(|file| may(&file, user, READ)) {
        return Some(Finding::error(
            Code::KeysUnreadable,
            format!(
                "corosync-qnetd runs as user {}, which cannot read {shown}",
                user.0
            ),
            give_to(supervisor, user, database),
        ));
    }
    for parent in database.ancestors().skip(1) {
        if fs::metadata(parent).is_ok_and(|found| !may(&found, user, ENTER)) {
            let parent = shell_word(&parent.to_string_lossy());
            return Some(Finding::error(
                Code::KeysUnreadable,
                format!(
                    "corosync-qnetd runs as user {}, which has no access to {parent} and therefore cannot read {shown}",
                    user.0
                ),
                run_as_root(
                    supervisor,
                    &format!("chmod o-rwx {shown} && chmod a+x {parent}"),
                ),
            ));
        }
    }
    let is_open = |file: &Metadata| file.mode() & READ != 0;
    if dir.mode() & ENTER == 0 || !keys.iter().any(is_open) {
        return None;
    }
    Some(Finding::warning(
        Code::KeysExposed,
        format!("Every user on this host can read the private keys in {shown}"),
        run_as_root(supervisor, &format!("chmod o-rwx {shown}")),
    ))
}

/// Checks that the daemon's user can answer the tokens. Unlike the keys, they cannot be shared with
/// a group.
pub(super) fn check_tokens(
    supervisor: Supervisor,
    database: &Path,
    user: (u32, u32),
) -> Option<Finding> {
    let file = database.join(OpenTokens::FILE);
    let dir = file.parent()?;
    if dir.is_symlink() && matches!(dir.try_exists(), Ok(false)) {
        return Some(Finding::warning(
            Code::KeysUnreadable,
            format!(
                "The symbolic link {} is broken, so the nodes that have joined cannot be listed or revoked by name",
                dir.display()
            ),
            by_hand(
                "make /var/lib/corosync-qnetd persistent (in a container, use a volume). Then put its files back or restore a backup",
            ),
        ));
    }
    let tokens = fs::metadata(&file).ok()?;
    let of_dir = fs::metadata(dir).ok()?;
    if may(&tokens, user, READ) && may(&of_dir, user, WRITE | ENTER) {
        return None;
    }
    // New tokens get the owner of the database. The slash lets chown follow the link.
    let database = shell_word(&database.to_string_lossy());
    let dir = shell_word(&format!("{}/", dir.display()));
    Some(Finding::warning(
        Code::KeysUnreadable,
        format!(
            "corosync-qnetd runs as user {}, which cannot use the tokens in {dir}, so no node can join",
            user.0
        ),
        run_as_root(supervisor, &format!("chown -R {} {database} {dir}", user.0)),
    ))
}

/// Finds a read-only file system. The mounts of the daemon's process decide, because this tool may
/// run in a sandbox.
pub(super) fn check_read_only(dir: &Path, process: Option<i32>) -> Option<Finding> {
    let of_daemon =
        process.and_then(|id| statvfs(format!("/proc/{id}/root{}", dir.display())).ok());
    let mount = of_daemon.or_else(|| statvfs(dir).ok())?;
    mount.f_flag.contains(StatVfsMountFlags::RDONLY).then(|| {
        Finding::error(
            Code::StateUnwritable,
            format!("The file system containing {} is read-only: {HARM}", shell_word(&dir.to_string_lossy())),
            by_hand("check the kernel log for disk errors, then repair the file system and remount it read-write"),
        )
    })
}

const HARM: &str = "clusters may have to wait for their vote after the arbiter restarts";

/// Checks that the daemon can save the votes for its next start.
pub(super) fn check_state(supervisor: Supervisor, dir: &Path, user: Option<(u32, u32)>) -> Finding {
    let shown = shell_word(&dir.to_string_lossy());
    let checked = fs::metadata(dir).and_then(|found| Ok((found, statvfs(dir)?)));
    let (found, space) = match checked {
        Ok(checked) => checked,
        Err(error) if is_denied(&error) => return no_permission(shown),
        Err(error) => {
            let owner = user.map_or_else(String::new, |(user, _)| format!("-o {user} "));
            return Finding::warning(
                Code::StateUnwritable,
                format!("Cannot save votes in {shown}: {}; {HARM}", Plain(&error)),
                by_hand(format!("run install -d {owner}-m 750 {shown}")),
            );
        }
    };
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    // Some file systems have no fixed number of files.
    let has_files = space.f_files == 0 || space.f_favail > 0;
    if free < MIN_FREE || !has_files {
        return Finding::error(
            Code::DiskFull,
            format!("The file system containing {shown} is full: {HARM}"),
            by_hand("delete unneeded files from this file system"),
        );
    }
    match user {
        Some(user) if !may(&found, user, WRITE | ENTER) => Finding::warning(
            Code::StateUnwritable,
            format!(
                "corosync-qnetd runs as user {}, which cannot save votes in {shown}: {HARM}",
                user.0
            ),
            give_to(supervisor, user, dir),
        ),
        Some(_) | None => Finding::ok(format!("Votes can be saved in {shown}")),
    }
}

/// Returns the fix that makes a user the owner of a directory. Without a slash behind a link, chown
/// would change only the link.
fn give_to(supervisor: Supervisor, (user, _): (u32, u32), dir: &Path) -> Fix {
    let slash = if dir.is_symlink() { "/" } else { "" };
    let dir = shell_word(&format!("{}{slash}", dir.display()));
    run_as_root(
        supervisor,
        &format!("chown -R {user} {dir} && chmod -R u+rwX {dir}"),
    )
}

fn run_as_root(supervisor: Supervisor, commands: &str) -> Fix {
    by_hand(format!("run {}", supervisor.as_root(commands)))
}

/// Whether a user has the permissions for a file. `permissions` is a combination of [`READ`],
/// [`WRITE`] and [`ENTER`].
fn may(file: &Metadata, (user, group): (u32, u32), permissions: u32) -> bool {
    let granted = if file.uid() == user {
        file.mode() >> 6
    } else if file.gid() == group {
        file.mode() >> 3
    } else {
        file.mode()
    };
    user == 0 || granted & permissions == permissions
}

/// Files of a certificate database with private keys, in the current and in the old format.
const KEYS: [&str; 2] = ["key4.db", "key3.db"];

/// Files without private keys that the daemon reads. The certificate programs use further ones.
const READ_BESIDE_KEYS: [&str; 3] = ["cert9.db", "cert8.db", "revoked.txt"];

/// Permission to read a file, for [`may`].
const READ: u32 = 0o4;
const WRITE: u32 = 0o2;
const ENTER: u32 = 0o1;

/// Free space below which a file system counts as full, in bytes.
const MIN_FREE: u64 = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use Supervisor::Systemd;
    use bed::namespaces::IsolatedTest;
    use bed::script::apply;
    use libqdevice::report::Severity;
    use std::os::unix::fs::{PermissionsExt as _, chown};
    use std::process::Command;

    /// User id and group id of an unprivileged user.
    const USER: (u32, u32) = (65_534, 65_534);

    #[test]
    fn reports_lost_state_directory() {
        let dir = tempfile::tempdir().unwrap();
        let (database, state) = (dir.path(), dir.path().join("state"));
        std::os::unix::fs::symlink(&state, database.join("joined")).unwrap();
        let finding = check_tokens(Systemd, database, USER).unwrap();
        assert!(finding.text.contains("cannot be listed"), "{finding:?}");
        fs::create_dir(&state).unwrap();
        assert!(check_tokens(Systemd, database, USER).is_none());
    }

    #[test]
    fn proposed_owner_can_read_the_database() {
        if bed::skip::without_root() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("key4.db"), "").unwrap();
        fs::set_permissions(
            dir.path().join("key4.db"),
            fs::Permissions::from_mode(0o600),
        )
        .unwrap();
        // The C package leaves such files.
        fs::write(dir.path().join("noise.txt"), "a7").unwrap();
        fs::set_permissions(
            dir.path().join("noise.txt"),
            fs::Permissions::from_mode(0o600),
        )
        .unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o640)).unwrap();
        let finding = check_access(Systemd, dir.path(), USER).unwrap();
        assert_eq!(finding.code, Code::KeysUnreadable);
        apply(finding.remedy.as_deref());
        chown(dir.path().join("noise.txt"), Some(0), Some(0)).unwrap();
        assert_eq!(check_access(Systemd, dir.path(), USER), None);
    }

    #[test]
    fn proposed_owner_can_save_votes_behind_a_link() {
        if bed::skip::without_root() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let (state, link) = (dir.path().join("state"), dir.path().join("link"));
        fs::create_dir(&state).unwrap();
        std::os::unix::fs::symlink(&state, &link).unwrap();
        let finding = check_state(Systemd, &link, Some(USER));
        assert_eq!(finding.code, Code::StateUnwritable);
        apply(finding.remedy.as_deref());
        assert_eq!(
            check_state(Systemd, &link, Some(USER)).severity,
            Severity::Ok
        );
    }

    #[test]
    fn proposed_owner_can_use_the_tokens() {
        if bed::skip::without_root() {
            return;
        }
        let (database, state) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        assert_eq!(check_tokens(Systemd, database.path(), USER), None);
        std::os::unix::fs::symlink(state.path(), database.path().join("joined")).unwrap();
        let file = database.path().join(OpenTokens::FILE);
        fs::write(&file, "").unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o600)).unwrap();
        let finding = check_tokens(Systemd, database.path(), USER).unwrap();
        apply(finding.remedy.as_deref());
        assert_eq!(check_tokens(Systemd, database.path(), USER), None);
    }

    #[test]
    fn proposed_mode_hides_the_private_keys() {
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        fs::write(dir.path().join("key4.db"), "").unwrap();
        fs::set_permissions(
            dir.path().join("key4.db"),
            fs::Permissions::from_mode(0o644),
        )
        .unwrap();
        let own = fs::metadata(dir.path()).unwrap();
        let user = (own.uid(), own.gid());
        let finding = check_access(Systemd, dir.path(), user).unwrap();
        assert_eq!(finding.code, Code::KeysExposed);
        apply(finding.remedy.as_deref());
        assert_eq!(check_access(Systemd, dir.path(), user), None);
    }

    #[test]
    fn proposed_directory_can_hold_the_state() {
        if bed::skip::without_root() {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let state = dir.path().join("state");
        for break_it in [
            |_: &Path| (),
            |state: &Path| chown(state, Some(0), Some(0)).unwrap(),
        ] {
            break_it(&state);
            let finding = check_state(Systemd, &state, Some(USER));
            assert_eq!(finding.code, Code::StateUnwritable);
            apply(finding.remedy.as_deref());
            assert_eq!(
                check_state(Systemd, &state, Some(USER)).severity,
                Severity::Ok
            );
        }
    }

    #[test]
    fn reports_full_file_system() {
        let isolated = IsolatedTest {
            options: &[],
            programs: &["mount"],
        };
        if !isolated.is_inside("doctor::files::tests::reports_full_file_system") {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=2m", "tmpfs"])
            .arg(dir.path())
            .status();
        assert!(mounted.unwrap().success());
        let file = dir.path().join("file");
        assert_eq!(
            check_state(Systemd, dir.path(), None).severity,
            Severity::Ok
        );
        fs::write(&file, vec![0; 3 << 19]).unwrap();
        let finding = check_state(Systemd, dir.path(), None);
        assert_eq!(finding.code, Code::DiskFull);
        fs::remove_file(&file).unwrap();
        assert_eq!(
            check_state(Systemd, dir.path(), None).severity,
            Severity::Ok
        );
        assert_eq!(check_read_only(dir.path(), None), None);
        let remounted = Command::new("mount")
            .args(["-o", "remount,bind,ro"])
            .arg(dir.path())
            .status();
        assert!(remounted.unwrap().success());
        for process in [None, std::process::id().try_into().ok()] {
            assert_eq!(
                check_read_only(dir.path(), process).unwrap().code,
                Code::StateUnwritable
            );
        }
        let unmounted = Command::new("umount").arg(dir.path()).status();
        assert!(unmounted.unwrap().success());
    }

    #[test]
    fn proposed_mode_opens_the_parent_directory() {
        if bed::skip::without_root() {
            return;
        }
        let parent = tempfile::tempdir().unwrap();
        let database = parent.path().join("nssdb");
        fs::create_dir(&database).unwrap();
        chown(&database, Some(USER.0), None).unwrap();
        fs::set_permissions(parent.path(), fs::Permissions::from_mode(0o770)).unwrap();
        apply(
            check_access(Systemd, &database, USER)
                .unwrap()
                .remedy
                .as_deref(),
        );
        assert_eq!(check_access(Systemd, &database, USER), None);
    }
}
