//! Malformed messages.

use super::random::Random;
use crate::trace::{Frame, Piece, ServerConfig, Slot, Step};

/// Returns random offsets at which to split the bytes of a step into segments.
pub(super) fn cuts(random: &mut Random) -> Vec<usize> {
    let mut cuts: Vec<usize> = (0..=random.below(2))
        .map(|_| 1 + random.index(40))
        .collect();
    cuts.sort_unstable();
    cuts.dedup();
    cuts
}

/// Returns a step that sends a damaged version of a valid message.
pub(super) fn damage(
    random: &mut Random,
    slot: &Slot,
    sample: Frame,
    server_config: ServerConfig,
) -> Step {
    let limit = u32::try_from(server_config.receive_limit()).unwrap_or(u32::MAX);
    let mut frame = sample;
    match random.below(20) {
        0..4 => {
            let at = random.index(frame.body.len());
            frame.body.remove(at);
        }
        4..6 => {
            let at = random.index(frame.body.len());
            frame.body.push(frame.body[at].clone());
        }
        6 => {
            let at = random.index(frame.body.len());
            let piece = frame.body.remove(at);
            frame.body.push(piece);
        }
        7..10 => damage_value(random, &mut frame),
        10 => frame
            .body
            .push(Piece::Option(24 + number16(random, 1000), vec![1, 2, 3])),
        11 => frame.body.push(Piece::Option(
            number16(random, 24),
            random_bytes(random, 12),
        )),
        12 => frame.body.push(Piece::Raw(random_bytes(random, 3))),
        13 => frame.body.push(Piece::Raw(vec![0, 0, 0, 9, 1, 2, 3])),
        14 => frame.body.clear(),
        15 => frame.kind = 18 + number16(random, 60_000),
        16 => {
            frame.kind = 18 + number16(random, 100);
            frame.body.clear();
        }
        17 => frame.kind = *random.pick(&[1, 4, 5, 7, 9, 11, 13, 14, 17]),
        18 => return limits(random, slot, limit),
        _ => {
            frame = match random.below(4) {
                0 => Frame::new(2, [(0, vec![0, 0, 0, 9])]),
                1 => Frame {
                    kind: 8,
                    body: vec![Piece::Filler(99, 200 + number16(random, 100))],
                },
                2 => Frame {
                    kind: 8,
                    body: vec![Piece::Filler(99, number16(random, 2000))],
                },
                _ => Frame {
                    kind: 15,
                    body: Vec::new(),
                },
            };
        }
    }
    Step::send(slot, frame)
}

/// Returns a step with a message near or above the maximum size.
fn limits(random: &mut Random, slot: &Slot, limit: u32) -> Step {
    let body = limit - 6;
    let kind = *random.pick(&[10, 8, 0, 77]);
    let size = *random.pick(&[body - 1, body, body + 1, body + 2, body + 5000]);
    Step::send(
        slot,
        Frame {
            kind,
            body: vec![Piece::Zeros(size)],
        },
    )
}

/// Changes the value of one option.
fn damage_value(random: &mut Random, frame: &mut Frame) {
    let at = random.index(frame.body.len());
    let Some(Piece::Option(_, value)) = frame.body.get_mut(at) else {
        return;
    };
    match random.below(4) {
        0 => value.push(0),
        1 => {
            value.pop();
        }
        2 => value.clear(),
        _ => {
            if let Some(byte) = value.last_mut() {
                *byte = byte.wrapping_add(number8(random));
            }
        }
    }
}

fn random_bytes(random: &mut Random, most: u32) -> Vec<u8> {
    (0..=random.below(most)).map(|_| number8(random)).collect()
}

fn number8(random: &mut Random) -> u8 {
    u8::try_from(random.below(256)).unwrap_or(0)
}

fn number16(random: &mut Random, end: u32) -> u16 {
    u16::try_from(random.below(end)).unwrap_or(0)
}
