/// Lowers the priority of the calling thread, so that threads on the voting path run first. See
/// `nice(2)`.
///
/// Errors are ignored. On Linux, other threads keep their priority.
pub fn lower_priority() {
    let _ = rustix::process::nice(5);
}
