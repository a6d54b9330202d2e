//! Begins subscriptions: plain ones, replays that go on live, and live books.

use crate::connection::Connection;
use crate::errors::of_client;
use crate::market::{book_kind, speed_of};
use crate::position::Positions;
use crate::subscriber::{Past, Subscriber};
use crate::values::{Filter, warn};
use pyo3::prelude::*;
use zepto_client::SubscriberOptions;
use zepto_client::query::KindSet;

/// The options of each subscriber. With `joins`, there is exactly one. Also returns whether that
/// has turned prefixes into names.
fn options(
    py: Python<'_>,
    connection: &Connection,
    filter: &Filter,
    issues_symbols: bool,
    joins: bool,
) -> PyResult<(Vec<SubscriberOptions>, bool)> {
    let Filter { start_ns: from_ns, kinds, table, .. } = *filter;
    let kinds = kinds.unwrap_or(KindSet::ALL);
    let mut parts = filter.parts(py, connection)?;
    let is_joined = joins && parts.len() > 1;
    if is_joined {
        let text = "after a read or a replay, only a prefix that stands alone covers later \
                    symbols; give one prefix, or only names";
        warn(py, text)?;
        parts = vec![connection.ask(py, |client| client.join_symbols(parts.clone()))?];
    }
    let all = parts.into_iter().map(SubscriberOptions::of);
    let all = all.map(|one| SubscriberOptions { table, kinds, from_ns, issues_symbols, ..one });
    Ok((all.collect(), is_joined))
}

#[pyfunction]
pub(crate) fn subscribe(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    issues_symbols: bool,
    position: Option<&str>,
    speed: Option<f64>,
) -> PyResult<Subscriber> {
    let speed = speed_of(speed)?;
    let saved = position.map(Positions::parse).transpose()?.unwrap_or_default();
    let (wanted, is_joined) = options(py, connection, &filter, issues_symbols, saved.is_joined)?;
    let begun = connection.answer(py, |client| client.subscribers(wanted.clone(), &saved.all))?;
    let paced = |one| speed.into_iter().fold(one, zepto_client::Subscriber::at_speed);
    let subscribers = Vec::from_iter(begun.map_err(of_client)?.into_iter().map(paced));
    let may_replay = subscribers.iter().any(zepto_client::Subscriber::is_replaying);
    let behind = if filter.start_ns.is_some() { wanted.len() } else { saved.all.len() };
    Ok(Subscriber::new(subscribers, Past { behind, may_replay, is_joined }))
}

#[pyfunction]
pub(crate) fn replay_and_follow(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    speed: Option<f64>,
) -> PyResult<Subscriber> {
    let speed = speed_of(speed)?;
    let (wanted, is_joined) = options(py, connection, &filter, false, true)?;
    let begun = connection.ask(py, |client| client.replay_and_follow(wanted[0].clone()))?;
    let paced = speed.into_iter().fold(begun, zepto_client::Subscriber::at_speed);
    Ok(Subscriber::new(vec![paced], Past { behind: 1, may_replay: true, is_joined }))
}

#[pyfunction]
pub(crate) fn live_books(
    py: Python<'_>,
    connection: &Connection,
    filter: Filter,
    issues_symbols: bool,
    book: Option<&str>,
) -> PyResult<Subscriber> {
    let kind = book_kind(book)?;
    let (wanted, _) = options(py, connection, &filter, issues_symbols, false)?;
    let mut subscribers = Vec::new();
    for one in wanted {
        let begun = connection.answer(py, |client| {
            let options = one.clone();
            let client = filter.counting(client);
            async move { client.live_books(options, kind).await }
        })?;
        subscribers.push(begun.map_err(of_client)?);
    }
    Ok(Subscriber::new(subscribers, Past::default()))
}
