//! Finds the columns of formats that have types: Parquet and data frames.

use super::column::{Column, Meaning};
use super::details::IDS;
use super::header::is_among;
use super::{Header, Layout};
use crate::error::HeaderError;
use crate::options::{Column as Named, Options, Role};

/// Rows that are decoded at a time. Their columns fit the second-level cache.
pub(crate) const BATCH_ROWS: usize = 2048;
/// What pandas calls an index without a name.
pub(super) const INDEX: &str = "__index_level_0__";

/// Finds the layout. An unnamed pandas timestamp index is the time if no column is named as one.
pub(crate) fn layout(
    names: Vec<String>,
    meanings: &[Option<Meaning>],
    options: &Options,
) -> Result<Layout, HeaderError> {
    let is_index = |(name, meaning): (&String, &Option<Meaning>)| {
        name == INDEX && matches!(meaning, Some(Meaning::Timestamp { .. }))
    };
    let has_index = names.iter().zip(meanings).any(is_index);
    let header = Header::nested(names);
    let mut options = options.clone();
    if has_index && !header.has_time() {
        options.columns.push((Role::Time, INDEX.into()));
    }
    // An id of a type that cannot be read is no reason to refuse a file.
    let is_unread = |at: &usize| meanings[*at].is_none() && is_among(header.plain(*at), IDS);
    options.ignored.extend((0..meanings.len()).filter(is_unread).map(|at| Named::Number(at + 1)));
    Layout::of(header, &options)
}

/// Gives the columns that must be read their meanings, and returns their indexes.
pub(crate) fn choose(
    layout: &Layout,
    meanings: &[Option<Meaning>],
    columns: &mut [Column],
) -> Result<Vec<usize>, HeaderError> {
    let mut read = Vec::new();
    for (index, meaning) in meanings.iter().enumerate() {
        let may_be_clock = matches!(meaning, Some(Meaning::Text | Meaning::Clock { .. }));
        if layout.uses(index) || may_be_clock && layout.may_lack_clock() {
            let shown = layout.header.shown(index);
            columns[index].meaning =
                meaning.ok_or(HeaderError::UnreadableType { column: shown })?;
            read.push(index);
        }
    }
    Ok(read)
}
