//! The saved position of a subscriber. Its numbers are read before its checksum is compared.

use zepto_client::subscriber::Position;

use crate::Target;

/// The target.
pub const TARGET: Target =
    Target { name: "position", run, seeds, bytes_fixed: 16 << 10, bytes_per_byte: 128 };

/// Parses any text. A position has only one.
pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    if let Ok(position) = text.parse::<Position>() {
        assert_eq!(position.to_string(), text.trim());
    }
}

fn seeds() -> Vec<Vec<u8>> {
    vec![
        b"zepto1.7.9cbd437453088a25.c.2.3.1.5.3.ff.9efa05767f7d280c\n".to_vec(),
        b"zepto2.7.9cbd437453088a25.c.2.4.2.2.6.9.5.a.5.3.8.1.2.3.1.5.3.ff.64216fe90d0cf594"
            .to_vec(),
    ]
}
