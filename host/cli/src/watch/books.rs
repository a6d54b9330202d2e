//! `zepto-host watch --book`: prints each book at the start, and after its changes.

use std::collections::BTreeSet;

use jiff::tz::TimeZone;
use zepto_client::market::{BookState, LiveBook};
use zepto_client::query::KindSet;
use zepto_client::scan::Symbols;
use zepto_client::subscriber::Event;
use zepto_client::{Client, ClientError, Subscriber, SubscriberOptions};
use zepto_console::argument::show_time_in;
use zepto_console::failure::Failure;
use zepto_console::remark;

use super::{WatchArgs, next_of_any, print_notice};
use crate::printer::print;
use crate::query::market::{book_json, book_table};

const DEPTH_DEFAULT: u32 = 10;

pub(super) async fn watch(
    args: &WatchArgs,
    client: &Client,
    table: u16,
    selected: Vec<Symbols>,
    zone: &TimeZone,
) -> Result<(), Failure> {
    let doing = args.cluster.doing("watch");
    let has_only_names = matches!(selected[..], [Symbols::Named(_)]);
    let mut output = Output { args, zone, has_only_names, left: args.limit.unwrap_or(u64::MAX) };
    let client = &client.at_venue(args.venue);
    let mut subscribers = Vec::new();
    for symbols in selected {
        let options =
            SubscriberOptions { table, kinds: KindSet::NONE, ..SubscriberOptions::of(symbols) };
        let opened = client.live_books(options, args.book.flatten().map(Into::into)).await;
        let subscriber = args.cluster.explain("watch", opened)?;
        print(output.text(subscriber.books())?).await?;
        subscribers.push(subscriber);
    }
    remark!("zepto-host: watching; Ctrl-C ends it");
    while output.left > 0 {
        let (event, index) = next_of_any(&mut subscribers).await;
        match &event {
            // The books are read again, and their states say what they lack.
            Event::Gap(gap) => remark!("zepto-host: warning: {gap}"),
            Event::Denied(why) => {
                return args.cluster.explain("watch", Err(ClientError::Denied(why.clone())));
            }
            Event::Failed(why) => return Err(Failure::failed(&doing, why)),
            event => print_notice(event, zone),
        }
        print(output.text(changed_by(&event, &subscribers[index]).into_iter())?).await?;
    }
    Ok(())
}

/// The books whose levels or state an event may have changed.
fn changed_by<'a>(event: &Event, subscriber: &'a Subscriber) -> Vec<&'a LiveBook> {
    match event {
        Event::Ticks => {
            let symbols = BTreeSet::from_iter(subscriber.ticks().iter().map(|tick| tick.symbol));
            symbols.into_iter().filter_map(|symbol| subscriber.book(symbol)).collect()
        }
        Event::Rebuilt(symbol) => Vec::from_iter(subscriber.book(*symbol)),
        Event::Interrupted(_) | Event::Resumed => subscriber.books().collect(),
        _ => subscriber.books().filter(|live| live.state() == BookState::Rebuilding).collect(),
    }
}

struct Output<'a> {
    args: &'a WatchArgs,
    zone: &'a TimeZone,
    /// Then a symbol without a valid book ends the command. Among those of a prefix, it does not.
    has_only_names: bool,
    /// The books that `--limit` still allows.
    left: u64,
}

impl Output<'_> {
    fn text<'a>(&mut self, books: impl Iterator<Item = &'a LiveBook>) -> Result<String, Failure> {
        let depth = self.args.depth.unwrap_or(DEPTH_DEFAULT) as usize;
        let mut text = String::new();
        for live in books.filter(|live| !live.name().is_empty()).take(self.left as usize) {
            self.left -= 1;
            let name = live.name();
            let state = live.state();
            if let (BookState::Invalid(why), true) = (state, self.has_only_names) {
                let why = format!("{name:?}: {why}; --book takes top, levels or orders");
                return Err(Failure::failed(&self.args.cluster.doing("watch"), why));
            }
            if self.args.cluster.json {
                let mut object = book_json(name, live.book(), depth);
                object["state"] = state.word().into();
                text += &format!("{object}\n");
            } else {
                let time = live.book().changed_ns().map(|ns| show_time_in(ns, self.zone));
                let time = time.as_deref().unwrap_or("-");
                let table = book_table(live.book(), depth);
                text += &format!("{name:?}  {time}  {}\n{table}\n", state.word());
            }
        }
        Ok(text)
    }
}
