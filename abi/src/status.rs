//! Results: the status of a call, and the reason for a refusal.
//!
//! The numbers are stable: C programs and lanes depend on them.

macro_rules! codes {
    ($(#[$doc:meta])* $name:ident: $inner:ty {
        $($(#[$vdoc:meta])* $variant:ident = $value:literal, $text:literal;)*
    }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        #[non_exhaustive]
        #[repr($inner)]
        pub enum $name { $($(#[$vdoc])* $variant = $value,)* }

        impl $name {
            /// Every code, in the order of declaration.
            pub const ALL: &'static [$name] = &[$($name::$variant),*];

            /// The number that crosses the boundary.
            pub const fn code(self) -> $inner {
                self as $inner
            }

            /// The code for a number, or `None` if this version does not know it.
            pub const fn from_code(code: $inner) -> Option<Self> {
                match code {
                    $($value => Some(Self::$variant),)*
                    _ => None,
                }
            }

            /// A short text for users.
            pub const fn text(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }
        }

        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(self.text())
            }
        }
    };
}

pub(crate) use codes;

codes! {
    /// Result of a call to the C interface: zero, or a negative number.
    Status: i32 {
        /// The call succeeded.
        Ok = 0, "ok";
        /// An argument is invalid: a null pointer, bad UTF-8, or a size that is too small.
        Invalid = -1, "invalid argument";
        /// This build or this peer does not support the call.
        Unsupported = -2, "unsupported";
        /// The caller has no permission.
        Denied = -3, "denied";
        /// The object does not exist.
        NotFound = -4, "not found";
        /// A limit is exceeded.
        TooBig = -5, "too big";
        /// There is not enough memory.
        NoMemory = -6, "out of memory";
        /// There is no room now; try again.
        Busy = -7, "busy";
        /// The deadline passed. The call may or may not have taken effect.
        Timeout = -8, "deadline passed";
        /// The caller has canceled the call.
        Canceled = -9, "canceled";
        /// Not allowed in this state: not started, closed or forked.
        BadState = -10, "not allowed in this state";
        /// Called from inside a callback, where this is not allowed.
        Reentrant = -11, "called from inside a callback";
        /// The cluster refused the request. The refusal has the reason.
        Refused = -12, "refused";
        /// The operating system reported an error.
        Io = -13, "input/output error";
        /// A defect in zepto.
        Internal = -14, "internal error";
        /// A panic was caught at the boundary. The handle can only be freed.
        Panic = -15, "panic";
        /// The versions do not match.
        Version = -16, "version mismatch";
    }
}

codes! {
    /// Why a tick or a request was refused. A refused tick is not stored.
    Refusal: u16 {
        /// In the receiver's view, another node owns the partition. The producer resends the tick
        /// to the owner in a newer view.
        NotOwner = 1, "not the owner of the partition";
        /// The message has an older epoch than the receiver.
        StaleEpoch = 2, "stale epoch";
        /// The message has a newer epoch than the receiver, which then asks the log.
        AheadEpoch = 3, "epoch not installed here yet";
        /// The producer's sequences for this partition have a gap.
        OutOfOrder = 4, "gap in the producer's sequence";
        /// The tick is older than the producer's window.
        TooOld = 5, "older than the producer's window";
        /// The producer is unknown here: it expired, or the partition lost its data.
        UnknownProducer = 6, "unknown producer";
        /// The symbol id was never issued.
        UnknownSymbol = 7, "unknown symbol";
        /// Fewer copies can be reached than are declared.
        NotEnoughCopies = 8, "not enough copies";
        /// A budget is exhausted; try again later.
        Overloaded = 9, "overloaded";
        /// The partition has no running owner.
        Offline = 10, "partition offline";
        /// The control log has no leader.
        NoLeader = 11, "no leader";
        /// The node is stopping.
        Draining = 12, "draining";
        /// The record is not a valid tick.
        Malformed = 13, "malformed record";
        /// The node has not joined yet.
        NotReady = 14, "not ready";
        /// A fixed limit is reached.
        LimitReached = 15, "limit reached";
        /// Another process has the name of the producer or its turn, or the name was forgotten.
        Fenced = 16, "the name or turn was taken away";
        /// The identity of the client lacks the right.
        Denied = 17, "denied to this identity";
        /// A named producer has replayed other ticks than those that it had stored.
        Mismatch = 18, "the replayed ticks differ from the stored ones";
    }
}
