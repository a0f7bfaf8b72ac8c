//! `corosync-qdevice-net-certutil`: see the library of this package.

use corosync_net_certutil::qdevice_net_certutil;
use qdevice_admin::Env;
use std::io::{stderr, stdout};
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut args = std::env::args_os();
    let mut out = stdout();
    let mut err = stderr();
    let mut env = Env::real(args.next(), &mut out, &mut err);
    qdevice_net_certutil(&mut env, &args.collect::<Vec<_>>()).into()
}
