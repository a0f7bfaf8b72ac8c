//! Tests that the tool fails if the daemon does not reply.

#[test]
fn missing_reply_is_an_error() {
    let code = bed::tools::exit_code_without_reply(env!("CARGO_BIN_EXE_corosync-qdevice-tool"));
    assert_eq!(code, Some(3));
}
