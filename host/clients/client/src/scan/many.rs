//! Many symbols at one cut, for the questions that are about one symbol each.
//!
//! A client that has the cut answers them all with scans of it. So bars, quotes and trades of many
//! symbols need no code of their own, and cannot differ from those of one.

use super::{AtCut, Extent, Selection};
use crate::query::Series;
use crate::subscriber::Position;
use crate::{Client, ClientError};
use std::sync::Arc;
use zepto_core::symbols::for_programs;

/// Symbols, and a client that answers about each of them from the same cut.
#[derive(Clone, Debug)]
pub struct ManySymbols {
    client: Client,
    series: Vec<Series>,
    ids: Vec<u32>,
    position: Position,
}

impl Client {
    /// Takes a cut of the selected symbols that have a tick in the selected times. Only the table,
    /// the symbols and the times of the selection count.
    ///
    /// ```no_run
    /// use zepto_client::query::Calendar;
    /// use zepto_client::scan::{Selection, Symbols};
    ///
    /// # use zepto_client::{Client, ClientError};
    /// # async fn example(client: Client, minutes: Calendar) -> Result<(), ClientError> {
    /// let many = client.many_symbols(Selection::of(Symbols::Prefix("spot:".into()))).await?;
    /// for series in many.series() {
    ///     let bars = many.client().bars(series.clone(), .., minutes.clone()).all().await?;
    ///     println!("{} has {} bars", series.symbol, bars.len());
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Those of a [scan](Client::scan).
    pub async fn many_symbols(&self, selection: Selection) -> Result<ManySymbols, ClientError> {
        let client = Self { is_partial: false, at_cut: None, ..self.clone() };
        let Selection { table, times, .. } = selection;
        let Extent { spans, position, pages, .. } = Extent::of(&client, None, selection).await?;
        let series = spans.iter().map(|it| Series { table, symbol: it.name.clone(), kinds: None });
        let series = series.collect();
        let ids = spans.iter().map(|span| for_programs(span.id)).collect();
        let symbols = spans.into_iter().map(|span| (span.name, span.id));
        let at_cut = AtCut::new(pages, table, times, symbols, None);
        let client = Self { at_cut: Some(Arc::new(at_cut)), ..client };
        Ok(ManySymbols { client, series, ids, position })
    }
}

impl ManySymbols {
    /// The series, sorted by name.
    pub fn series(&self) -> &[Series] {
        &self.series
    }

    /// The ids of their symbols, in the same order.
    pub fn ids(&self) -> &[u32] {
        &self.ids
    }

    /// The client whose queries, scans, books, quotes and trades of one of the series read the cut.
    /// It refuses these for other series, and [`Client::ticks`] for all.
    ///
    /// Ask in the order of the series, and for the selected times: then one request to each owner
    /// brings the bars or last ticks of a hundred symbols.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The [position](super::Scan::position) after the selected times of all symbols.
    pub fn position(&self) -> &Position {
        &self.position
    }
}
