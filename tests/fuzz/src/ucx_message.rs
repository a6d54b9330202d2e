//! Messages over UCX, which does not authenticate senders: anyone who reaches a worker can send.
//!
//! The input is a list of messages to a worker that has one region. A model applies the same rules,
//! and the region must always have the same content as the model.

use zepto_core::limits::UCX_MESSAGE_LINES_MAX;
use zepto_transport::Line;
use zepto_transport::ucx::decoders::{Head, Inbox, Word};

use crate::Target;
use crate::bytes::Choices;

/// The target. It allocates the region and the model.
pub const TARGET: Target =
    Target { name: "ucx_message", run, seeds, bytes_fixed: 64 << 10, bytes_per_byte: 512 };

const LINES: usize = 8;

/// The expected content of the region, and the next sequence that it accepts.
struct Model {
    lines: [Line; LINES],
    sequence: u64,
    is_broken: bool,
}

/// Reads any bytes as messages of a stranger.
pub fn run(input: &[u8]) {
    let mut choices = Choices::new(input);
    let inbox = Inbox::new(LINES);
    let mut model = Model { lines: [[0; 8]; LINES], sequence: 0, is_broken: false };
    while !choices.is_empty() {
        let (head, data) = message(&mut choices, inbox.number, model.sequence);
        inbox.take(&head, &data);
        if head[1] == inbox.number && !model.is_broken {
            model.take(&head, &data);
        }
        assert_eq!(inbox.lines(), model.lines, "after {head:?}");
        assert_eq!(inbox.is_broken(), model.is_broken, "after {head:?}");
    }
}

/// A message that is valid, or has one wrong word in its head. Its data may be too short.
fn message(choices: &mut Choices<'_>, region: u64, sequence: u64) -> (Line, Vec<u8>) {
    let kind = choices.byte();
    let first = usize::from(choices.byte());
    let count = usize::from(choices.byte() % 5);
    let store = (kind & 1 == 1).then(|| {
        let place = choices.byte();
        let line = usize::from(place >> 4);
        let word = usize::from(place & 0xf);
        Word { line, word, value: u64::from(place) }
    });
    let mut head = Head { number: region, sequence, first, count, store }.to_line();
    if let Some(word) = head.get_mut(usize::from(choices.byte())) {
        *word = choices.cursor(*word);
    }
    let fill = choices.byte();
    let short = usize::from(choices.byte().saturating_sub(128));
    (head, vec![fill; (count * size_of::<Line>()).saturating_sub(short)])
}

impl Model {
    /// Applies a valid message. Any other message breaks the region, which then accepts no more.
    fn take(&mut self, head: &Line, data: &[u8]) {
        let &[kind, _, sequence, first, count, line, word, value] = head;
        if kind != 2 && kind != 3 {
            return;
        }
        let lines = LINES as u64;
        let is_inside = first <= lines && count <= lines - first.min(lines);
        let is_whole = data.len() as u64 == count.saturating_mul(64);
        let stores = kind == 3;
        let is_right = sequence == self.sequence
            && is_inside
            && is_whole
            && count <= UCX_MESSAGE_LINES_MAX as u64
            && (!stores || (line < lines && word < 8));
        if !is_right {
            self.is_broken = true;
            return;
        }
        for (place, chunk) in (first as usize..).zip(data.chunks(64)) {
            self.lines[place] = [u64::from_ne_bytes([chunk[0]; 8]); 8];
        }
        if stores {
            self.lines[line as usize][word as usize] = value;
        }
        self.sequence += 1;
    }
}

/// The choice of a valid head.
const RIGHT: u8 = 255;

fn seeds() -> Vec<Vec<u8>> {
    vec![
        // Two lines and their word, then two more.
        vec![1, 1, 2, 0x03, RIGHT, 9, 0, 2, 3, 2, RIGHT, 8, 0],
        // Lines outside the region, a wrong sequence, short data, and an invalid word.
        vec![0, 7, 4, RIGHT, 1, 0],
        vec![0, 0, 1, 2, 3, 1, 0],
        vec![0, 0, 1, RIGHT, 1, 200],
        vec![1, 0, 1, 0x09, RIGHT, 1, 0],
        // An unknown kind.
        vec![0, 0, 1, 0, 100, 1, 0, 0, 0, 1, RIGHT, 5, 0],
    ]
}
