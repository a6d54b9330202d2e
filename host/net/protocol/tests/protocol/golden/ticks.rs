//! Examples of the messages that read, write and delete ticks.

use super::PARTITION;
use zepto_cluster::topology::deletions::{Deletion, Selector};
use zepto_core::{Epoch, Incarnation, NodeId, ProducerId};
use zepto_protocol::message::{
    Query, QueryKind, ReadAnswer, ReadRequest, Request, Response, SeriesQuery, SnapshotAnswer,
    SnapshotRequest, SubQuery, SubscribeRequest,
};
use zepto_store::query::{KindSet, Position, Summary, TimeRange};
use zepto_store::reading::{
    Block, BlockSeries, ColumnSet, Count, Cursor, End, Page, Part, Question, Step, StepError,
    StoredChunk, Wanted,
};
use zepto_store::subscription;
use zepto_store::subscription::{Interest, ShardRequest};

fn step_answer(page: Page) -> ReadAnswer {
    ReadAnswer::Step(Ok(Box::new(page)))
}

pub fn of_scans() -> (Vec<Request>, Vec<Response>) {
    let times = TimeRange { from_ns: 300, to_ns: 301 };
    let kinds = KindSet::TRADES;
    let end = End { partition: PARTITION, life: Epoch(302), sequence: 303 };
    let within = Some((Position { time_ns: 304, sequence: 305 }, 306));
    let cursor = Some(Cursor { series: (2, 307), within });
    let step = |wanted| {
        let question = Question { table: Some(2), times, kinds, wanted };
        let parts = vec![Part { end, symbols: Some(vec![308]) }];
        ReadRequest::Step(Step {
            question,
            index: 309,
            parts,
            cursor,
            rows_max: 310,
            allows_gaps: false,
        })
    };
    let interest = Interest { table: 2, kinds, from_ns: 300, symbols_from: Some(301) };
    let base_epoch = end.life;
    let past_end = Some(304);
    let symbols = vec![305];
    let cursors = vec![subscription::Cursor {
        partition: PARTITION,
        base_epoch,
        next: 303,
        past_end,
        symbols,
    }];
    let node = NodeId(1);
    let incarnation = Incarnation(2);
    let terms = ShardRequest { interest, cursors };
    let subscribe = SubscribeRequest {
        node,
        incarnation,
        shard: 3,
        slots: 64,
        nonce: 5,
        is_shared: true,
        terms,
    };
    let wanted = [
        Wanted::Ticks(ColumnSet::PRICE),
        Wanted::Last(Default::default()),
        Wanted::Summaries(Default::default()),
        Wanted::Count,
    ];
    let requests = wanted.map(step).into_iter().chain([
        ReadRequest::Ends {
            partitions: [PARTITION].into_iter().collect(),
            is_partial: false,
            allows_gaps: false,
        },
        ReadRequest::Subscribe(subscribe),
        ReadRequest::Find(vec!["A".into()]),
        ReadRequest::List { prefix: "A".into(), from: 300, issued: Some(301) },
    ]);
    let block = Block {
        series: vec![BlockSeries { symbol: 300, name: "A".into(), rows: 1 }],
        table: 2,
        sequences: vec![1],
        event_times_ns: vec![2],
        kinds: vec![3],
        prices: vec![-4],
        sizes: vec![5],
        flags: vec![6],
        receive_times_ns: vec![7],
        user: [vec![8], Vec::new()],
    };
    let summaries = vec![(2, 300, "A".into(), Summary::default())];
    let counts = [(2, Count { symbols: 300, ticks: 301 })].into();
    let errors = [
        StepError::Moved(PARTITION),
        StepError::BeganAgain(PARTITION),
        StepError::Deleted,
        StepError::Overtaken,
        StepError::WrongUnit("u".into()),
    ];
    let answers = errors.map(|error| ReadAnswer::Step(Err(error))).into_iter().chain([
        ReadAnswer::Step(Ok(Box::new(Page {
            block,
            summaries,
            counts,
            done: 302,
            cursor,
            chunks: Vec::new(),
            bars: Vec::new(),
            book: None,
        }))),
        ReadAnswer::Ends { index: 300, ends: vec![end], lost: [PARTITION].into_iter().collect() },
        ReadAnswer::Subscribe,
        ReadAnswer::Find(vec![Some(300), None]),
        ReadAnswer::Names(vec![Some("A".into()), None]),
        ReadAnswer::List {
            symbols: vec![(300, "A".into())],
            next: 301,
            issued: 302,
            may_be_stale: true,
        },
    ]);
    let forwarded = Request::ReadAt(node, ReadRequest::Names(vec![300]));
    (
        requests.map(Request::Read).chain([forwarded]).collect(),
        answers.map(Response::Read).collect(),
    )
}

pub fn of_chunks() -> (Vec<Request>, Vec<Response>) {
    let times = TimeRange { from_ns: 1, to_ns: 2 };
    let wanted = Wanted::Chunks(ColumnSet::PRICE);
    let question = Question { table: None, times, kinds: KindSet::TRADES, wanted };
    let step = Step {
        question,
        index: 3,
        parts: Vec::new(),
        cursor: None,
        rows_max: 4,
        allows_gaps: false,
    };
    let answer = step_answer(Page {
        chunks: vec![StoredChunk { after: 5, bytes: vec![6] }],
        ..Page::default()
    });
    (vec![Request::Read(ReadRequest::Step(step))], vec![Response::Read(answer)])
}

pub fn of_corrections() -> (Vec<Request>, Vec<Response>) {
    let tick = zepto_core::Tick { sequence: 5, symbol: 2, kind: 1, price: 9, ..Default::default() };
    let deletion = Deletion {
        selector: Selector::of_tick(&tick),
        cut: vec![(PARTITION, 6)],
        seen: 7,
        ticks: 1,
    };
    (
        vec![
            Request::DeleteBelow(Box::new(deletion.clone())),
            Request::DeletionsAfter { after: 3, applied: 4 },
            Request::SubQuery(SubQuery::Summary { ownership: 8, is_partial: true }),
            Request::Read(ReadRequest::Ends {
                partitions: [PARTITION].into_iter().collect(),
                is_partial: true,
                allows_gaps: false,
            }),
        ],
        vec![Response::DeletionsAfter(vec![(4, deletion)])],
    )
}

pub fn of_checks() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::recovery::fork::Fork;
    use zepto_protocol::message::Forks;
    let parts = SnapshotAnswer::Parts(vec![zepto_protocol::message::SnapshotParts::default()]);
    (
        vec![Request::ProducerNumbers(ProducerId(9)), Request::Snapshot(SnapshotRequest::Parts)],
        vec![
            Response::ProducerNumbers([(PARTITION, 6)].into()),
            Response::Snapshot(parts),
            Response::Forks(Forks { cluster: 303, all: vec![Fork { index: 300, symbols: 7 }] }),
        ],
    )
}

pub fn of_sessions() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::topology::writers::{NamedWriter, Scope, Writer, WriterStep};
    let scope = Scope::Name("a".into());
    let take = WriterStep::TakeInSession { scope: scope.clone(), seen: Epoch(3), session: 300 };
    let producer = ProducerId(9);
    let writer =
        Writer { scope, holder: 7, token: Epoch(3), renewed: Epoch(4), producer, position: 5 };
    let named = NamedWriter { writer, session: 300, identity: Some("b".into()) };
    (
        vec![
            Request::Writer(7, take),
            Request::Writer(7, WriterStep::HandOver { identity: "b".into() }),
            Request::ProducerNames,
        ],
        vec![Response::ProducerNames(vec![named])],
    )
}

pub fn of_counting() -> (Vec<Request>, Vec<Response>) {
    use zepto_core::counting::{Counting, TradeRule};
    use zepto_protocol::message::Figure;
    let counting = |trades| Counting { venue: "N".parse().ok(), trades };
    let range = TimeRange { from_ns: 1, to_ns: 2 };
    let query = |figure| {
        let counting = counting(TradeRule::ExtendedHours);
        let of = SeriesQuery::Counted { figure, kinds: KindSet::TRADES, counting };
        let ask = QueryKind::Series { table: 3, symbol: "a".into(), range, of };
        Request::Query(Query { ask, partial: false, allows_gaps: false })
    };
    let step = |wanted| {
        let question = Question { table: None, times: range, kinds: KindSet::NONE, wanted };
        let step = Step {
            question,
            index: 3,
            parts: Vec::new(),
            cursor: None,
            rows_max: 4,
            allows_gaps: false,
        };
        Request::Read(ReadRequest::Step(step))
    };
    let bars = Figure::Bars { interval_ns: 60, limit: 10 };
    let queries = [Figure::Summary, Figure::Aggregate, Figure::Last, bars].map(query);
    let last = Wanted::Last(counting(TradeRule::Eligible));
    let steps =
        [last, Wanted::Summaries(counting(TradeRule::All)), Wanted::PresentSummaries].map(step);
    (queries.into_iter().chain(steps).collect(), Vec::new())
}

pub fn of_many_bars() -> (Vec<Request>, Vec<Response>) {
    use zepto_store::query::{Aggregate, Bar, Bars, Edge};
    use zepto_store::reading::{PackedBars, SeriesBars};
    let times = TimeRange { from_ns: 1, to_ns: 2 };
    let interval_ns = core::num::NonZeroU64::new(60).expect("not zero");
    let wanted = Wanted::Bars { interval_ns, limit: 10, counting: Default::default() };
    let question = Question { table: None, times, kinds: KindSet::TRADES, wanted };
    let step = Step {
        question,
        index: 3,
        parts: Vec::new(),
        cursor: None,
        rows_max: 4,
        allows_gaps: false,
    };
    let mut one = Aggregate::default();
    one.add(Edge { time_ns: 8, sequence: 9, price: -10 }, 11);
    let mut two = one.clone();
    two.add(Edge { time_ns: 12, sequence: 13, price: 14 }, 15);
    let bars = [one, two].map(|aggregate| Bar { start_ns: 6, aggregate }).into();
    let bars = PackedBars::of(&Bars { bars, next_start_ns: Some(7) });
    let bars = SeriesBars { symbol: 5, bars };
    let answer = step_answer(Page { bars: vec![bars], ..Page::default() });
    (vec![Request::Read(ReadRequest::Step(step))], vec![Response::Read(answer)])
}

pub fn of_bundles() -> (Vec<Request>, Vec<Response>) {
    use zepto_protocol::message::{BookNotes, Bundle, Questions, SeriesAtCut};
    use zepto_store::reading::{BookImage, BookQuestion, BookStart};
    let wanted = Wanted::Book(BookQuestion { format: 1, kind: 2, venue: None, takes_image: true });
    let question = Question { table: Some(1), times: TimeRange::ALL, kinds: KindSet::ALL, wanted };
    let questions = Questions {
        first: [wanted, Wanted::Tail(300), Wanted::Spans]
            .map(|wanted| Question { wanted, ..question })
            .into(),
        then: Some(question),
        with_notes: true,
    };
    let asked = Bundle { table: 1, symbol: "a".into(), allows_gaps: true, questions };
    let image = Some(BookImage { to_ns: 300, bytes: vec![1, 2] });
    let image = step_answer(Page {
        book: Some(BookStart { kind: 2, first_ns: 7, image }),
        ..Page::default()
    });
    let end = End { partition: PARTITION, life: Epoch(3), sequence: 301 };
    let notes = Some(BookNotes::default());
    let series = SeriesAtCut { symbol: 5, index: 302, end, pages: vec![image], notes };
    let answers = vec![Response::Bundle(Some(Box::new(series))), Response::Gap { why: "a".into() }];
    (vec![Request::Bundle(Box::new(asked))], answers)
}

pub fn of_tables() -> (Vec<Request>, Vec<Response>) {
    let table = zepto_core::tables::Table {
        number: 255,
        name: "a".parse().expect("a name"),
        fields: "b,c:0,d:float".parse().expect("fields"),
    };
    let define = zepto_protocol::message::Operation::DefineTable(table.clone());
    let all = Response::Tables(vec![table].try_into().expect("one table"));
    (vec![Request::Tables { is_current: true }, Request::Operate(define)], vec![all])
}

pub fn of_mixtures() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::topology::mixtures::Mixture;
    let all = vec![Mixture { table: 1, symbol: 2, first_ns: 3, last_ns: 300 }];
    let asked = Request::Mixtures { table: 1, symbol: Some(2), applied: 300 };
    (vec![Request::NoteMixtures(all.clone()), asked], vec![Response::Mixtures(all)])
}

pub fn of_writers() -> (Vec<Request>, Vec<Response>) {
    use zepto_cluster::topology::writers::{Scope, Writer, WriterStep};
    let numbers = || [(PARTITION, 6)].into();
    let take = WriterStep::Take { scope: Scope::Lease(Some(2)), seen: Epoch(3) };
    let keep = WriterStep::Keep { position: 5, numbers: numbers() };
    let steps = [take, WriterStep::Renew, keep, WriterStep::End].map(|it| Request::Writer(7, it));
    let scope = Scope::Name("a".into());
    let producer = ProducerId(9);
    let writer =
        Writer { scope, holder: 7, token: Epoch(3), renewed: Epoch(4), producer, position: 5 };
    (
        [Request::Writers].into_iter().chain(steps).collect(),
        vec![Response::Writers(vec![writer.clone()]), Response::Writer(Some((writer, numbers())))],
    )
}
