//! Asynchronous steps in the tools, which have no runtime otherwise.

use std::io;
use tokio::runtime::Builder;

/// Runs the steps of a connection on this thread.
pub fn run_to_end<T>(steps: impl Future<Output = T>) -> io::Result<T> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let outcome = runtime.block_on(steps);
    // Does not wait for a thread that is blocked by an unresponsive name server.
    runtime.shutdown_background();
    Ok(outcome)
}
