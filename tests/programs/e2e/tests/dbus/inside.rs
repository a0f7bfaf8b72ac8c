//! Runs a test in its own namespaces, apart from the machine's bus, processes and polkit.

use bed::bus::{ACTIONS, RULES};
use bed::namespaces::{IsolatedTest, empty};

/// Returns whether this process runs in the test's own namespaces. If not, runs the test `name` in
/// them.
///
/// A test must return at once if the result is false. The namespaces hide `/run` and the machine's
/// polkit files.
pub(crate) fn is_inside(name: &str) -> bool {
    is_inside_with(name, &[], &["setpriv", "dbus-send"])
}

/// Variant of [`is_inside`] for tests that need more options of `unshare` or other programs.
pub(crate) fn is_inside_with(name: &str, options: &[&str], programs: &[&str]) -> bool {
    let programs = [programs, &["dbus-daemon", "busctl"]].concat();
    let isolated = IsolatedTest {
        options,
        programs: &programs,
    };
    let inside = isolated.is_inside(name);
    if inside {
        empty(&["/run", ACTIONS, RULES]);
    }
    inside
}
