//! Planted defects. The simulator must find each of them, which shows that it would find others.
//!
//! A feature compiles them in, and a thread-local variable switches one on, so one build serves for
//! all. Without the feature, [`Defect::planted`] is the constant `false`.

/// Defines [`Defect`] and [`Defect::ALL`] from one list, so that no defect goes untested.
macro_rules! defects {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A defect that zepto had, or nearly had.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Defect {
            $($(#[$doc])* $name,)*
        }

        impl Defect {
            /// Every defect, for the test that plants them one by one.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];
        }
    };
}

defects! {
    /// The dedupe keeps one sequence for a producer, not one for each partition.
    DedupeAcrossPartitions,
    /// A message with an older epoch is accepted.
    OldEpochAccepted,
    /// A batch is acknowledged before its replicas have confirmed it.
    AckBeforeReplicas,
    /// A producer resends ticks to a new owner in another order than that of the lane.
    ResendOutOfOrder,
    /// A producer forgets the unsettled ticks of a lane that it gave up.
    WindowForgotten,
    /// An observer that was paused reports all members as dead when it wakes up.
    PausedObserverDeclaresDeath,
    /// A replica accepts a newer epoch from an owner's message.
    EpochFromMessage,
    /// A batch is acknowledged once the ticks sent before it are confirmed.
    AckByEarlierBatch,
    /// An owner takes the refusal of a replica for a confirmation.
    RefusalCountsAsTaken,
    /// A node that comes back empty still counts as an in-sync replica.
    EmptyReplicaInSync,
    /// A producer keeps sending to the owner that an older view names.
    StaleRoute,
    /// The lane to a replica breaks, and its unconfirmed ticks count as confirmed.
    LostLaneCountsAsTaken,
    /// A copy is reported as complete before it is.
    CountedBeforeFull,
    /// The rows of a copy are numbered in the order of arrival, not as their owner numbered them.
    CopyWithoutIdentity,
    /// A repair appends ticks that the copy already has.
    RepairAppendsTwice,
    /// The dedupe of a copy knows ticks whose rows have not arrived yet.
    DedupeAheadOfContent,
    /// A promoted replica assumes that all copies have the ticks that it has acknowledged itself.
    AcknowledgedIsSettled,
    /// Acknowledgements do not wait for a copy that was reported as complete and may be in sync.
    SaidFullHoldsNothingUp,
    /// One lane runs further ahead of the others than its replica assumes to be possible.
    LanesOutOfStep,
    /// A node that is told to stop exits with the last copy of a partition.
    LeavesWithLastCopy,
    /// The log gets an entry that an older program cannot read.
    EntryTooNew,
    /// A continued feed does not send again what the cluster has lost.
    LostRowsPassed,
    /// The producer of a feed continues in a partition that has lost its earlier ticks.
    ContinuesAfterLoss,
    /// A plan is carried out although members or partitions have changed since it was made.
    OutdatedPlanTaken,
    /// A partition changes its owner before the copies were compared.
    SwitchWithoutComparison,
    /// A copy takes earlier ticks that an attempt has sent that was given up.
    LateRowsTaken,
    /// The cut of a snapshot comes from a copy that is behind.
    CutOfLaggingCopy,
    /// A node writes what is beyond the cut, too.
    WritesBeyondCut,
    /// A node writes a partition again because a request comes late.
    PartWrittenTwice,
    /// The manifest of a snapshot lacks the part of a node that did not answer in time.
    ManifestLacksPart,
    /// A node that restarts during a snapshot leaves its earlier files there for good.
    CleansUpOnce,
    /// The cut of a snapshot has ticks that some copies lack.
    CutNotConfirmed,
    /// A node with a thread that hangs goes on sending heartbeats.
    StuckNodeIsHeard,
    /// A node answers readers without asking the copies whether it still is the owner.
    AnswersUnconfirmed,
    /// Files that a full disk has refused count as written.
    RefusedFilesCount,
    /// A manifest that a full disk has refused counts as written.
    RefusedManifestCounts,
    /// A copy keeps old ticks although retention has dropped later ones before they were sent.
    CopyKeepsExpired,
    /// A comparison is repeated with ticks that the next owner has dropped.
    ComparesExpired,
    /// A node whose log a full disk has broken goes on sending heartbeats.
    GoesOnWithoutLog,
    /// A partition that is emptied while its ticks are being restored awaits only those that were
    /// restored already.
    AutoRestoreForgotten,
    /// Files from before a loss are deleted for newer ones, which lack their ticks.
    LossReplacesFiles,
    /// A partition keeps the ticks of one file when they are sent again from another one.
    SourcesAreMixed,
    /// The rows that a feed has stored after its position are not recognised after an automatic
    /// restore.
    FeedNumbersForgotten,
    /// A snapshot that cannot be found or read just now counts as one that does not exist.
    AbsentFileIsLost,
    /// A node deletes what it wrote at an earlier stop as soon as it has written again.
    StopDeletesEarlier,
    /// The file of a stop counts as whole although another node has gone on with the partition.
    EarlierStopIsWhole,
    /// A partition that is open again takes the ticks of a part that is over.
    RetiredPartSends,
    /// Any file counts as whole for a partition that was stopped just as its automatic restore
    /// ended.
    OlderFileIsWhole,
    /// A full replica refuses ticks that its owner has stored.
    FullReplicaRefuses,
    /// An owner goes on taking ticks although a replica is full.
    FullReplicaIgnored,
    /// A copy that may have lost its last ticks leads although a whole one may come.
    ShortCopyLeads,
    /// An owner takes ticks without a holder that the log still counts as eligible.
    OutdatedHolderLeads,
    /// A copy that returns is trusted up to its end, not only up to its settled ticks.
    UnsettledTailKept,
    /// The position of a feed is kept before its rows are synced.
    PositionBeforeSync,
    /// A new copy counts as in sync before it is on its disk.
    AdmittedBeforeSynced,
    /// A subscriber continues at a new owner behind the tick that is due.
    CursorLostInFailover,
    /// A shard sends ticks from its queue of new ones that it has already sent from the store.
    PastAndLiveOverlap,
    /// A promoted replica sends subscribers ticks that other copies lack.
    DeliversUnconfirmed,
    /// A scan reads ticks that came after its cut.
    ScansBeyondCut,
    /// A copy is dropped although it has settled ticks that the owner lacks.
    SurplusDropped,
    /// The copy of a journal counts as whole, although its node went on after it was made.
    BackupIsWhole,
    /// A file that cannot be read just now counts as damaged.
    UnreadableIsDamaged,
    /// A journal counts as whole after its volume has dropped out, because there was no boot.
    RemountIsWhole,
    /// A checkpoint forgets a deletion before all files with its ticks are written again.
    MaskForgotten,
    /// A slice stays although its copy was cut back, and has used its sequences again.
    CutSliceKept,
    /// A checkpoint forgets that a copy lacks the ticks of a damaged chunk.
    HoleForgotten,
    /// The encoder writes a wrong tick with a right checksum, and nothing decodes it.
    EncoderUnchecked,
    /// A copy with holes leads as if it were whole.
    HoledCopyLeads,
    /// A hole counts as repaired from a copy that has a hole there, too.
    OtherHoleIgnored,
    /// A hole is repaired with ticks that have its sequences in another history.
    RepairMixesHistories,
    /// A hole is repaired with deleted ticks.
    RepairRevivesDeleted,
    /// Other copies are cut back before the repaired one is on its disk.
    RepairedBeforeSaved,
    /// A fill that goes on forgets the deletions since its first page.
    FillRevivesDeleted,
    /// A fill keeps the old ticks of a series that retention has removed between two pages.
    PageKeepsRemoved,
    /// A fill goes on with ticks from before its partition began again.
    FillMixesHistories,
    /// Readers of cold ticks do not know of deletions.
    ColdTicksUnmasked,
    /// A scan lists only the series that are in memory.
    ColdSeriesUnlisted,
    /// Evicted ticks count as dropped by retention.
    EvictedIsExpired,
    /// A checkpoint keeps only the ticks that are in memory.
    EvictedIsDead,
    /// Readers get a checkpoint without the deletions since it began.
    DeletionLostInCheckpoint,
    /// A hole in cold ticks is repaired with deleted ticks.
    PatchRevivesDeleted,
    /// A fill cuts off ticks that its owner has on a disk, and has not read.
    CutBeforeRead,
    /// An owner takes ticks in a view from before the first symbol.
    BlankOwnerTakesTicks,
}

impl Defect {
    /// Whether this defect is switched on in this thread.
    #[cfg(feature = "defects")]
    pub fn planted(self) -> bool {
        PLANTED.with(|planted| planted.get() == Some(self))
    }

    /// Always false: this build has no defects.
    #[cfg(not(feature = "defects"))]
    #[inline(always)]
    pub const fn planted(self) -> bool {
        false
    }
}

#[cfg(feature = "defects")]
std::thread_local! {
    static PLANTED: core::cell::Cell<Option<Defect>> = const { core::cell::Cell::new(None) };
}

/// Switches one defect on in this thread, or all off.
#[cfg(feature = "defects")]
pub fn plant(defect: Option<Defect>) {
    PLANTED.with(|planted| planted.set(defect));
}
