//! The reasons for which ticks are refused.

use zepto_abi::Refusal;

/// In the receiver's view, another node owns the partition. The producer resends the tick
/// to the owner in a newer view.
pub const ZEPTO_REFUSAL_NOT_OWNER: u32 = 1;
/// The message has an older epoch than the receiver.
pub const ZEPTO_REFUSAL_STALE_EPOCH: u32 = 2;
/// The message has a newer epoch than the receiver, which then asks the log.
pub const ZEPTO_REFUSAL_AHEAD_EPOCH: u32 = 3;
/// The producer's sequences for this partition have a gap.
pub const ZEPTO_REFUSAL_OUT_OF_ORDER: u32 = 4;
/// The tick is older than the producer's window.
pub const ZEPTO_REFUSAL_TOO_OLD: u32 = 5;
/// The producer is unknown here: it expired, or the partition lost its data.
pub const ZEPTO_REFUSAL_UNKNOWN_PRODUCER: u32 = 6;
/// The symbol id was never issued.
pub const ZEPTO_REFUSAL_UNKNOWN_SYMBOL: u32 = 7;
/// Fewer copies can be reached than are declared.
pub const ZEPTO_REFUSAL_NOT_ENOUGH_COPIES: u32 = 8;
/// A budget is exhausted; try again later.
pub const ZEPTO_REFUSAL_OVERLOADED: u32 = 9;
/// The partition has no running owner.
pub const ZEPTO_REFUSAL_OFFLINE: u32 = 10;
/// The control log has no leader.
pub const ZEPTO_REFUSAL_NO_LEADER: u32 = 11;
/// The node is stopping.
pub const ZEPTO_REFUSAL_DRAINING: u32 = 12;
/// The record is not a valid tick.
pub const ZEPTO_REFUSAL_MALFORMED: u32 = 13;
/// The node has not joined yet.
pub const ZEPTO_REFUSAL_NOT_READY: u32 = 14;
/// A fixed limit is reached.
pub const ZEPTO_REFUSAL_LIMIT_REACHED: u32 = 15;
/// Another process has the name of the producer or its turn, or the name was forgotten.
pub const ZEPTO_REFUSAL_FENCED: u32 = 16;
/// The identity of the client lacks the right. Since 1.16.
pub const ZEPTO_REFUSAL_DENIED: u32 = 17;
/// A named producer has replayed other ticks than those that it had stored. Since 1.17.
pub const ZEPTO_REFUSAL_MISMATCH: u32 = 18;

const _: () = {
    assert!(ZEPTO_REFUSAL_NOT_OWNER == Refusal::NotOwner.code() as u32);
    assert!(ZEPTO_REFUSAL_STALE_EPOCH == Refusal::StaleEpoch.code() as u32);
    assert!(ZEPTO_REFUSAL_AHEAD_EPOCH == Refusal::AheadEpoch.code() as u32);
    assert!(ZEPTO_REFUSAL_OUT_OF_ORDER == Refusal::OutOfOrder.code() as u32);
    assert!(ZEPTO_REFUSAL_TOO_OLD == Refusal::TooOld.code() as u32);
    assert!(ZEPTO_REFUSAL_UNKNOWN_PRODUCER == Refusal::UnknownProducer.code() as u32);
    assert!(ZEPTO_REFUSAL_UNKNOWN_SYMBOL == Refusal::UnknownSymbol.code() as u32);
    assert!(ZEPTO_REFUSAL_NOT_ENOUGH_COPIES == Refusal::NotEnoughCopies.code() as u32);
    assert!(ZEPTO_REFUSAL_OVERLOADED == Refusal::Overloaded.code() as u32);
    assert!(ZEPTO_REFUSAL_OFFLINE == Refusal::Offline.code() as u32);
    assert!(ZEPTO_REFUSAL_NO_LEADER == Refusal::NoLeader.code() as u32);
    assert!(ZEPTO_REFUSAL_DRAINING == Refusal::Draining.code() as u32);
    assert!(ZEPTO_REFUSAL_MALFORMED == Refusal::Malformed.code() as u32);
    assert!(ZEPTO_REFUSAL_NOT_READY == Refusal::NotReady.code() as u32);
    assert!(ZEPTO_REFUSAL_LIMIT_REACHED == Refusal::LimitReached.code() as u32);
    assert!(ZEPTO_REFUSAL_FENCED == Refusal::Fenced.code() as u32);
    assert!(ZEPTO_REFUSAL_DENIED == Refusal::Denied.code() as u32);
    assert!(ZEPTO_REFUSAL_MISMATCH == Refusal::Mismatch.code() as u32);
};
