//! Answers a request with the code of `query` or `export`, on a thread of its own.
//!
//! That code waits for its output as a command does, so a slow caller holds only this thread.

use axum::response::Response;
use tokio::runtime::Handle;
use zepto_client::Client;
use zepto_client::query::Period;
use zepto_client::tables::TableError;
use zepto_console::failure::Failure;
use zepto_console::format::with_remarks_to;
use zepto_export::Content;
use zepto_export::records::{Cell, Holds};

use super::body::{self, Form};
use super::limits::{LAST_TICKS_MAX, TURN_WITHIN};
use super::notes::Notes;
use super::parameters::Parameters;
use super::problem::Problem;
use super::routes::{EXPORT, QUERY, Question, SYMBOLS};
use super::sessions::Login;
use super::{Gateway, points};
use crate::export::{self, ExportArgs};
use crate::query::out::{Destination, Out};
use crate::query::records::{Heading, columns};
use crate::query::{self, QueryArgs, QueryName};
use crate::selection::ChosenTable;
use crate::symbols::SymbolsArgs;

/// Symbols that are written at a time.
const PAGE_SYMBOLS: usize = 4096;

/// A request whose arguments are valid.
enum Read {
    Symbols(Box<SymbolsArgs>),
    Tables,
    Export { args: Box<ExportArgs>, wants_rows: bool },
    Query { args: Box<QueryArgs>, points: Option<u64> },
}

/// The response to a request of a route that reads, other than the stream.
pub(super) async fn answer(
    gateway: &Gateway,
    login: &Login,
    parameters: &Parameters,
) -> Result<Response, Problem> {
    let read = Read::of(parameters, &gateway.at)?;
    let client = gateway.sessions.open(login).await?.client;
    let turn = gateway.requests.take(TURN_WITHIN).await?;
    let form = Form::named(parameters.get("format"));
    let (answer, awaited) = body::channel(form);
    let to = Destination { file: Box::new(answer.clone()), format: form.format() };
    let notes = Notes::default();
    let noted = notes.clone();
    let note = move |remark: &str| noted.take(remark);
    match read {
        // This answer is so short that it never waits for its caller, and needs no thread.
        Read::Query { args, .. } if args.is_for_one_tick() => {
            let result = with_remarks_to(note, query::answer(&args, &client, Some(to))).await;
            answer.end(result.map_err(Problem::from)).await;
        }
        read => drop(tokio::task::spawn_blocking(move || {
            let work = with_remarks_to(note, read.run(&client, to));
            Handle::current().block_on(async {
                tokio::select! {
                    result = work => answer.end(result.map_err(Problem::from)).await,
                    () = answer.abandoned() => {}
                }
            });
            drop(turn);
        })),
    }
    Ok(notes.add_to(awaited.response(gateway.metrics.broken.clone()).await?))
}

impl Read {
    /// `at` has the addresses that errors name.
    fn of(parameters: &Parameters, at: &[String]) -> Result<Self, Problem> {
        let is_given = |name| parameters.get(name).is_some();
        let query = match parameters.route.question {
            Question::Symbols if parameters.symbols.len() > 1 => {
                return Err(Problem::invalid("/v1/symbols takes one pattern"));
            }
            Question::Symbols => {
                let mut args: Box<SymbolsArgs> = parameters.arguments(&SYMBOLS, None)?;
                args.cluster.at = at.into();
                return Ok(Self::Symbols(args));
            }
            Question::Tables => return Ok(Self::Tables),
            Question::Query(name) => name,
            Question::Ticks if is_given("limit") => "range",
            Question::Rows if is_given("limit") || is_given("last") => "rows",
            question => {
                let mut args: Box<ExportArgs> = parameters.arguments(&EXPORT, None)?;
                args.cluster.at = at.into();
                args.gaps.allow_gaps = parameters.allows_gaps();
                return Ok(Self::Export { args, wants_rows: question == Question::Rows });
            }
        };
        if is_given("order") || is_given("with") {
            return Err(Problem::invalid("order and with are not for requests with limit or last"));
        }
        let mut args: Box<QueryArgs> = parameters.arguments(&QUERY, Some(query))?;
        args.cluster.at = at.into();
        args.gaps.allow_gaps = parameters.allows_gaps();
        let points = parameters.get("points").map(|text| match text.parse() {
            _ if args.interval.is_some() => Err("give points or interval, not both"),
            Ok(points @ 2..) => Ok(points),
            _ => Err("points is a whole number from 2 on"),
        });
        let points = points.transpose().map_err(Problem::invalid)?;
        // The longest interval stands in until the cluster is asked.
        args.interval = args.interval.or(points.map(|_| Period::Month));
        query::check(&args)?;
        check_limits(&args)?;
        Ok(Self::Query { args, points })
    }

    async fn run(self, client: &Client, to: Destination) -> Result<(), Failure> {
        match self {
            Self::Symbols(args) => {
                let all = client.within(args.timeout).match_symbols(&args.pattern).await;
                let all = args.cluster.explain("symbols", all)?;
                let out = table(to, &[("symbol", Holds::Text)]);
                for page in all.chunks(PAGE_SYMBOLS) {
                    out.write(|it| {
                        it.records(page.iter().map(|(_, name)| vec![Cell::text(name)]))
                    })?;
                }
                out.finish()
            }
            Self::Tables => {
                let all = client.tables().await.map_err(|error| Failure::from(&error))?;
                let records = all.iter().map(|it| {
                    let fields = it.has_fields().then(|| Cell::Text(it.fields.to_string()));
                    vec![
                        Cell::Count(it.number.into()),
                        Cell::Text(it.name.to_string()),
                        fields.into(),
                    ]
                });
                let headings =
                    [("number", Holds::Count), ("name", Holds::Text), ("fields", Holds::Text)];
                let out = table(to, &headings);
                out.write(|encoder| encoder.records(records))?;
                out.finish()
            }
            Self::Export { args, wants_rows } => {
                let client = args.gaps.client(client).within(args.timeout);
                let name = args.selection.table();
                let table = ChosenTable::find_for(&client, name, wants_rows).await;
                let table = args.cluster.explain("export", table)?;
                match (wants_rows, &table.with_fields) {
                    (true, None) => {
                        Err(Failure::Usage(TableError::NoFields(name.clone()).to_string()))
                    }
                    (false, Some(_)) => {
                        Err(Failure::Usage(format!("table {name} has rows; ask /v1/rows")))
                    }
                    _ => export::send(&args, &client, &table, to).await,
                }
            }
            Self::Query { mut args, points } => {
                if let Some(points) = points {
                    let client = args.gaps.client(client).within(args.timeout);
                    args.interval = Some(points::interval(&args, &client, points).await?);
                }
                query::answer(&args, client, Some(to)).await
            }
        }
    }
}

fn table(to: Destination, headings: &[Heading]) -> Out {
    Out::new(to, Content::Records(columns(&[headings]).into()))
}

/// Refuses a query that would take much memory, or would not mean what it seems to.
fn check_limits(args: &QueryArgs) -> Result<(), Problem> {
    let is_prefix = args.symbols.iter().any(|name| name.ends_with('*'));
    let text = if args.market.count > Some(LAST_TICKS_MAX) {
        format!("count is at most {LAST_TICKS_MAX}; /v1/ticks gives any number")
    } else if args.query == QueryName::Range && is_prefix {
        "limit is for the ticks of one symbol; for a prefix, narrow from and to".to_owned()
    } else {
        return Ok(());
    };
    Err(Problem::invalid(text))
}
