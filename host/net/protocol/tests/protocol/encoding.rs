//! Bytes that are no message.

use proptest::prelude::*;
use zepto_core::limits::INTERN_BATCH_MAX;
use zepto_protocol::message::{
    MessageError, Query, QueryKind, Request, Response, SeriesQuery, VERSION,
};
use zepto_store::query::{KindSet, TimeRange};

#[test]
fn excess_names_are_refused_early() {
    let request = |count| Request::Intern { names: vec![String::new(); count] };
    let most = request(INTERN_BATCH_MAX);
    assert_eq!(Request::decode(&most.encode()), Ok(most));
    let more = Request::decode(&request(INTERN_BATCH_MAX + 1).encode());
    assert!(matches!(more, Err(MessageError::NotUnderstood(_))));
}

#[test]
fn truncated_messages_are_refused() {
    let request = Request::Query(Query {
        ask: QueryKind::Series {
            table: 3,
            symbol: "spot:BTCUSDT".into(),
            range: TimeRange { from_ns: 5, to_ns: 9 },
            of: SeriesQuery::Bars { interval_ns: 60, kinds: KindSet::TRADES, limit: 10 },
        },
        partial: true,
        allows_gaps: false,
    });
    let bytes = request.encode();
    assert_eq!(Request::decode(&bytes), Ok(request));
    for end in 0..bytes.len() {
        let cut = Request::decode(&bytes[..end]);
        assert!(matches!(cut, Err(MessageError::Empty | MessageError::Malformed(_))), "{end}");
    }
    let longer = [&bytes[..], &[0]].concat();
    assert!(matches!(Request::decode(&longer), Err(MessageError::Malformed(_))));
}

#[test]
fn error_has_message_version() {
    assert_eq!(Request::decode(&[9, 0]), Err(MessageError::Version(9)));
    assert_eq!(Request::decode(&[]), Err(MessageError::Empty));
}

proptest! {
    #[test]
    fn arbitrary_message_decodes_or_fails(
        bytes in proptest::collection::vec(any::<u8>(), 0..200),
    ) {
        let mut bytes = bytes;
        if let Some(first) = bytes.first_mut() { *first = VERSION; }
        let _request = Request::decode(&bytes);
        let _response = Response::decode(&bytes);
    }
}
