use libqdevice::wire::{self, Announcement, Deframer, Hello, MsgType};

/// Splits a byte stream into messages, once as a whole and once in two parts. The messages must be
/// the same.
///
/// Also checks the memory limit, and that each message can be encoded and decoded again.
///
/// The first byte of the input sets the memory limit. The second one sets where the stream is cut.
pub fn frame(data: &[u8]) {
    let [limit, cut, stream @ ..] = data else {
        return;
    };
    let limit = 1 << (limit % 17);
    let cut = stream.len() * usize::from(*cut) / 256;
    let read = |parts: &[&[u8]]| {
        let mut deframer = Deframer::new(limit);
        let mut frames = Vec::new();
        for part in parts {
            let mut unread = *part;
            while let Some(frame) = deframer.next_frame(&mut unread) {
                frames.push(frame);
            }
            assert!(unread.is_empty(), "unread bytes remain");
            assert!(
                deframer.held() <= limit.max(64) * 2,
                "{} bytes held for messages of at most {limit}",
                deframer.held()
            );
        }
        frames
    };
    let (early, late) = stream.split_at(cut);
    let frames = read(&[stream]);
    assert_eq!(frames, read(&[early, late]));
    for message in frames.into_iter().flatten() {
        check_encoding(&message);
    }
}

/// Decodes one message. The first two bytes are its type, the others its body.
pub fn decode(data: &[u8]) {
    let Some((number, body)) = data.split_first_chunk() else {
        return;
    };
    let Some(msg_type) = MsgType::from_number(u16::from_be_bytes(*number)) else {
        return;
    };
    if let Ok(message) = wire::decode(msg_type, body) {
        check_encoding(&message);
    }
}

fn check_encoding(message: &wire::Message) {
    let Ok(bytes) = message.encode(1 << 20) else {
        return;
    };
    let mut unread = &bytes[..];
    let read = Deframer::new(1 << 20).next_frame(&mut unread);
    assert_eq!(read.as_ref(), Some(&Ok(message.clone())));
}

/// Parses the first line of a node that joins with a token. Formatting and
/// parsing the result again must not change it.
pub fn hello(data: &[u8]) {
    if let Some(hello) = Hello::parse(data) {
        assert_eq!(Hello::parse(&hello.line()), Some(hello));
    }
}

/// Parses what another node says about its arbiters. Formatting and parsing the result again must
/// not change it.
pub fn announcement(data: &[u8]) {
    if let Some(announcement) = Announcement::from_text(data) {
        let text = announcement.to_text();
        // The text gains the fields that `data` leaves out, so it may become too long.
        let expected = (text.len() <= wire::MAX_TEXT).then_some(announcement);
        assert_eq!(Announcement::from_text(&text), expected);
    }
}
