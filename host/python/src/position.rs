//! Positions as the one text that Python has: a word for each subscriber, or one for a read.

use crate::errors::of_client;
use pyo3::prelude::*;
use zepto_client::subscriber::Position;

/// Begins the text if [`Positions::is_joined`].
const JOINED: &str = "joined ";

#[derive(Default)]
pub(crate) struct Positions {
    pub all: Vec<Position>,
    /// Whether a mix of prefixes and names was read as one list. It must continue as one, too.
    pub is_joined: bool,
}

impl Positions {
    pub(crate) fn parse(text: &str) -> PyResult<Self> {
        let text = text.trim();
        let joined = text.strip_prefix(JOINED);
        let all = joined.unwrap_or(text).split(' ').map(str::parse).collect::<Result<_, _>>();
        Ok(Self { all: all.map_err(of_client)?, is_joined: joined.is_some() })
    }
}

/// The reverse of [`Positions::parse`].
pub(crate) fn text_of(all: impl IntoIterator<Item = Position>, is_joined: bool) -> String {
    let words = Vec::from_iter(all.into_iter().map(|one| one.to_string())).join(" ");
    if is_joined { format!("{JOINED}{words}") } else { words }
}
