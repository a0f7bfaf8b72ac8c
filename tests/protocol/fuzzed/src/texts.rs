use libqdevice::client::{QdeviceSettings, split_command};
use libqdevice::server::QnetdSettings;
use libqdevice::settings::Settings;
use qdevice_system::ipc::{QdeviceRequest, QnetdRequest, Status};

/// Parses a request line of either daemon, and the status line of a reply.
pub fn ipc_line(data: &[u8]) {
    let _ = QnetdRequest::parse(data);
    let _ = QdeviceRequest::parse(data);
    let _ = Status::parse(data);
}

/// Parses the argument of `-S` twice. Both results must be the same, and errors must have a
/// message.
pub fn settings(data: &[u8]) {
    let Ok(argument) = std::str::from_utf8(data) else {
        return;
    };
    check_settings::<QnetdSettings>(argument);
    check_settings::<QdeviceSettings>(argument);
}

fn check_settings<S: Settings + Default + PartialEq + std::fmt::Debug>(argument: &str) {
    let mut once = S::default();
    match once.apply(argument) {
        Ok(deprecated) => {
            let mut twice = S::default();
            assert_eq!(twice.apply(argument), Ok(deprecated));
            assert_eq!(once, twice);
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

/// Splits the command of an `exec_NAME` key. Quoting the arguments and splitting them again must
/// not change them.
pub fn command(data: &[u8]) {
    let arguments = split_command(data);
    let mut quoted = Vec::new();
    for argument in &arguments {
        quoted.push(b'"');
        for &byte in argument {
            if matches!(byte, b'"' | b'\\') {
                quoted.push(b'\\');
            }
            quoted.push(byte);
        }
        quoted.extend(b"\" ");
    }
    assert_eq!(split_command(&quoted), arguments);
}
