//! Reads the pages of a scan ahead, from several owners at once.
//!
//! The scan is divided into runs, which it delivers one after another. So the order of its symbols
//! does not depend on which owner is faster.

use super::pages::Pages;
use crate::ClientError;
use crate::task::Task;
use std::collections::VecDeque;
use tokio::sync::mpsc;
use zepto_store::reading::Page;

/// The pages of a run that wait for the reader, beside one on its way.
const WAITING_PAGES: usize = 5;
/// The ticks that a run is meant to have, so that it can end before the reader comes to it. A page
/// is limited in bytes, and has 13,000 ticks or more, depending on their columns.
const RUN_TICKS: u64 = WAITING_PAGES as u64 * 13_000;
/// The runs that are read at the same time: so many for each node, and so many at most.
const OPEN_PER_NODE: usize = 2;
const OPEN_MAX: usize = 12;

/// The runs of a scan that are left.
#[derive(Debug)]
pub(super) struct Runs {
    open: VecDeque<Run>,
    later: VecDeque<Pages>,
    open_max: usize,
}

/// The task that reads a run. It sends `None` after the last page.
#[derive(Debug)]
struct Run {
    pages: mpsc::Receiver<Result<Option<Page>, ClientError>>,
    _task: Task,
}

impl Runs {
    /// Divides a scan of about so many ticks.
    pub fn new(scan: &Pages, ticks: u64) -> Self {
        let nodes = scan.owners.view.placement().members.len();
        Self {
            open: VecDeque::new(),
            later: scan.divide(ticks.div_ceil(RUN_TICKS)).into(),
            open_max: (OPEN_PER_NODE * nodes).clamp(1, OPEN_MAX),
        }
    }

    /// The next page that has ticks; `None` after the last one. Dropping the future loses none.
    pub async fn next(&mut self) -> Result<Option<Page>, ClientError> {
        loop {
            while self.open.len() < self.open_max
                && let Some(pages) = self.later.pop_front()
            {
                self.open.push_back(Run::begin(pages));
            }
            let Some(run) = self.open.front_mut() else { return Ok(None) };
            let failed = || Err(ClientError::Failed("the scan has failed; read again".into()));
            match run.pages.recv().await.unwrap_or_else(failed)? {
                Some(page) => return Ok(Some(page)),
                None => drop(self.open.pop_front()),
            }
        }
    }
}

impl Run {
    fn begin(mut pages: Pages) -> Self {
        let (sender, receiver) = mpsc::channel(WAITING_PAGES);
        let task = pages.runtime().spawn(async move {
            loop {
                let page = pages.next().await;
                let is_last = !matches!(page, Ok(Some(_)));
                let is_empty = matches!(&page, Ok(Some(page)) if page.block.is_empty());
                if !is_empty && sender.send(page).await.is_err() || is_last {
                    return;
                }
            }
        });
        Self { pages: receiver, _task: Task(task) }
    }
}
