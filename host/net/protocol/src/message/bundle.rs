//! Bundles: the requests of a small read in one message, so that it takes one round trip.
//!
//! The node carries out each request as if the client had sent it alone, with the same checks of
//! access. A client can always do without bundles.

use super::ReadAnswer;
use serde::{Deserialize, Serialize};
use zepto_cluster::topology::deletions::Deletion;
use zepto_cluster::topology::mixtures::Mixture;
use zepto_store::reading::{End, Question};

/// Requests about one series.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Bundle {
    /// The table.
    pub table: u16,
    /// The name of the symbol.
    pub symbol: String,
    /// Whether the reads may lack ticks.
    pub allows_gaps: bool,
    /// What is read at a new cut of the series, which only its owner can take.
    pub questions: Questions,
}

/// What a bundle asks about its cut.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Questions {
    /// At most `BUNDLE_QUESTIONS_MAX`.
    pub first: Vec<Question>,
    /// One more question, whose start depends on their answers: see [`Self::follow_up`].
    pub then: Option<Question>,
    /// Whether the answer has [`BookNotes`].
    pub with_notes: bool,
}

impl Questions {
    /// The question after the first ones, if the first answer says from where a book is built. It
    /// begins there.
    pub fn follow_up(&self, answers: &[ReadAnswer]) -> Option<Question> {
        let ReadAnswer::Step(Ok(page)) = answers.first()? else { return None };
        let start = page.book.as_ref()?;
        let mut question = self.then?;
        question.times.from_ns = start.from_ns();
        Some(question)
    }
}

/// A cut of one series, and what was read there.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SeriesAtCut {
    /// The cluster's id of the symbol.
    pub symbol: u32,
    /// The index of the owner's view.
    pub index: u64,
    /// The end of the partition.
    pub end: End,
    /// The answer to the first step of each question, and then of the follow-up.
    pub pages: Vec<ReadAnswer>,
    /// The notes, if they were asked for.
    pub notes: Option<BookNotes>,
}

/// What the control log knows about the books of some series.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BookNotes {
    /// Their deletions, the oldest first. There may be those of other series, too.
    pub deletions: Vec<Deletion>,
    /// The times in which they are mixed.
    pub mixtures: Vec<Mixture>,
}
