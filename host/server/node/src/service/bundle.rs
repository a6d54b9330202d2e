//! Answers a bundle by making the requests that its client would have made, one after another.

use crate::service::refusal::refused;
use zepto_core::PartitionId;
use zepto_core::Refusal;
use zepto_core::limits::{BUNDLE_QUESTIONS_MAX, BUNDLE_ROWS_MAX};
use zepto_protocol::message::{
    BookNotes, Bundle, Questions, ReadAnswer, ReadRequest, Request, Response, SeriesAtCut,
};
use zepto_rpc::HandlerError;
use zepto_store::reading::{Part, Question, Step};

/// The node, as the caller of a bundle may use it.
pub(super) trait Asked: Sync {
    /// Checks the caller's rights, and answers.
    fn ask(&self, request: Request) -> impl Future<Output = Result<Vec<u8>, HandlerError>> + Send;

    /// The partition of a series.
    fn partition(&self, table: u16, symbol: u32) -> Result<PartitionId, HandlerError>;
}

/// The encoded answer. It fails like the first of its requests that fails.
pub(super) async fn answer(node: &impl Asked, bundle: Bundle) -> Result<Vec<u8>, HandlerError> {
    let Bundle { table, symbol, allows_gaps, questions } = bundle;
    let read = Series { node, table, symbol, allows_gaps }.at_cut(&questions).await?;
    Ok(Response::Bundle(read.map(Box::new)).encode())
}

/// The series of a bundle.
struct Series<'a, N> {
    node: &'a N,
    table: u16,
    symbol: String,
    allows_gaps: bool,
}

impl<N: Asked> Series<'_, N> {
    async fn ask(&self, request: Request) -> Result<Response, HandlerError> {
        let answer = self.node.ask(request).await?;
        Response::decode(&answer).map_err(|error| HandlerError::Unknown(error.to_string()))
    }

    async fn read(&self, request: ReadRequest) -> Result<ReadAnswer, HandlerError> {
        let response = self.ask(Request::Read(request)).await?;
        match response {
            Response::Read(answer) => Ok(answer),
            // The client may not need this answer. If it does, it asks again and is told.
            Response::Gap { why } => Err(HandlerError::Unknown(why)),
            _ => Err(mismatch()),
        }
    }

    async fn at_cut(&self, questions: &Questions) -> Result<Option<SeriesAtCut>, HandlerError> {
        let found = self.read(ReadRequest::Find(vec![self.symbol.clone()])).await?;
        let ReadAnswer::Find(ids) = found else { return Err(mismatch()) };
        let [Some(symbol)] = ids[..] else { return Ok(None) };
        if questions.first.len() > BUNDLE_QUESTIONS_MAX {
            let text = format!("a bundle has at most {BUNDLE_QUESTIONS_MAX} questions");
            return Err(refused(Refusal::LimitReached, &text));
        }
        let partition = self.node.partition(self.table, symbol)?;
        let partitions = [partition].into_iter().collect();
        let allows_gaps = self.allows_gaps;
        let cut = ReadRequest::Ends { partitions, is_partial: false, allows_gaps };
        let cut = self.read(cut).await?;
        let ReadAnswer::Ends { index, ends, .. } = cut else { return Err(mismatch()) };
        let [end] = ends[..] else { return Ok(None) };
        let read = |question: Question| {
            let parts = vec![Part { end, symbols: Some(vec![symbol]) }];
            let step = Step {
                question,
                index,
                parts,
                cursor: None,
                rows_max: BUNDLE_ROWS_MAX,
                allows_gaps,
            };
            self.read(ReadRequest::Step(step))
        };
        let mut pages = Vec::new();
        for &question in &questions.first {
            pages.push(read(question).await?);
        }
        if let Some(question) = questions.follow_up(&pages) {
            pages.push(read(question).await?);
        }
        let notes =
            if questions.with_notes { Some(self.notes(symbol, index).await?) } else { None };
        Ok(Some(SeriesAtCut { symbol, index, end, pages, notes }))
    }

    async fn notes(&self, symbol: u32, applied: u64) -> Result<BookNotes, HandlerError> {
        let table = self.table;
        let deleted = self.ask(Request::DeletionsAfter { after: 0, applied }).await?;
        let mixed = self.ask(Request::Mixtures { table, symbol: Some(symbol), applied }).await?;
        let (Response::DeletionsAfter(all), Response::Mixtures(mixtures)) = (deleted, mixed) else {
            return Err(mismatch());
        };
        let all = all.into_iter().map(|(_, deletion)| deletion);
        let deletions = all.filter(|it| it.selector.has_series(table, symbol)).collect();
        Ok(BookNotes { deletions, mixtures })
    }
}

fn mismatch() -> HandlerError {
    HandlerError::Unknown("a request of a bundle has an answer of the wrong kind".into())
}
