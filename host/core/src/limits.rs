//! The limits that several crates or nodes must agree on, and those that users can meet. Relations
//! between them are checked at compile time. Other limits are at the top of their module.
//!
//! Users may lower some limits in the configuration; the largest allowed values are here.

/// Maximum number of partitions, as a power of two: a partition's number fits 16 bits.
pub const PARTITION_BITS_MAX: u8 = 16;
/// Default number of partitions, as a power of two: 4,096.
pub const PARTITION_BITS_DEFAULT: u8 = 12;
/// Members of a cluster, including dead ones that are not removed yet.
pub const MEMBERS_MAX: usize = 1024;
/// Shard threads of one node, a power of two.
pub const SHARDS_MAX: u16 = 16;
/// Copies of a partition, including the owner's.
pub const COPIES_MAX: usize = 4;
/// Default number of copies.
pub const COPIES_DEFAULT: u8 = 2;
/// In-sync copies of a partition: one more than declared while a copy moves.
pub const IN_SYNC_MAX: usize = COPIES_MAX + 1;
/// Partitions that one log entry may change. More changes take another entry.
pub const CHANGES_MAX: usize = 4096;
/// Pins of partitions to members.
pub const PINS_MAX: usize = 4096;
/// Partitions of one owner that may move, or have one copy more than declared, at a time.
pub const MOVES_MAX: usize = 1024;
/// Attempts to move a partition before the move has failed.
pub const MOVE_ATTEMPTS: u8 = 3;
/// Characters of a snapshot's label.
pub const SNAPSHOT_LABEL_MAX: usize = 64;
/// Snapshots that the control log remembers. Their files stay longer.
pub const SNAPSHOTS_KEPT_MAX: usize = 100;
/// Characters of a text that says why ticks do not return. It may name a file.
pub const RETURN_TEXT_CHARS_MAX: usize = 1024;
/// Time for which answers warn of a loss. Nobody knows when all ticks were fed again.
pub const LOSS_REPORTED_MS: u64 = 24 * 3_600_000;
/// Feeds, the last ones, whose rows a stop counts in each partition.
pub const FEEDS_COUNTED_MAX: usize = 64;
/// Such counts in a snapshot, and in the control log: one for each feed and partition with rows.
pub const FEED_NUMBERS_MAX: usize = 1 << 17;
/// Restores that the control log remembers, so that no snapshot returns twice.
pub const RESTORES_KEPT_MAX: usize = 100;
/// Starts of a node that its journal remembers. A copy that served before them counts as lost.
pub const JOURNAL_INCARNATIONS_MAX: usize = 4096;
/// Symbols that one deletion names.
pub const DELETED_SYMBOLS_MAX: usize = INTERN_BATCH_MAX;
/// Deletions that the control log remembers.
pub const DELETIONS_KEPT_MAX: usize = 4096;
/// Their partitions and symbols together: 128 deletions of all symbols in 4,096 partitions.
pub const DELETION_WORDS_MAX: usize = 1 << 19;
/// Ended jobs that the control log keeps.
pub const JOBS_KEPT_MAX: usize = 100;
/// Finished moves of all jobs that the control log keeps, so that they can be undone.
pub const JOB_MOVES_MAX: usize = 1 << 17;
/// Bytes of a text of a job: its reason, or the name of the operator or plugin that asked for it.
pub const JOB_TEXT_BYTES_MAX: usize = 256;
/// Ticks from one lane that wait at a replica until the earlier ticks of their partitions have
/// arrived in a backfill: first the unsettled ones, at most two laps of a lane, then new ones.
pub const FILL_WAITING_MAX: usize = 1 << 18;
/// Unsettled ticks of one partition among them. If there are more, a new copy does not count before
/// its backfill is complete.
pub const FILL_RECENT_MAX: u64 = FILL_WAITING_MAX as u64 / 2;
/// First delay before a backfill that found no room is started again. It doubles each time.
pub const FILL_AGAIN_MS: u64 = 1;
/// Longest such delay.
pub const FILL_AGAIN_MS_MAX: u64 = 1_000;
/// Rows that an owner copies into one lane before it continues with the next.
pub const FILL_BATCH: usize = 256;
/// Ticks of a chunk, in files and in pages.
pub const CHUNK_TICKS_MAX: usize = 1024;
/// Ticks of a page that one copy fetches from another.
pub const FETCH_TICKS_MAX: u64 = 1 << 15;
/// Bytes of its chunks.
pub const FETCH_BYTES_MAX: usize = 1 << 20;
/// Time for its request.
pub const FETCH_MS: u64 = 10_000;
/// Virtual nodes on the ring for a node of weight 100.
pub const VNODES: u32 = 128;
/// Default weight of a node. A node of weight 200 gets twice as many partitions.
pub const WEIGHT_DEFAULT: u16 = 100;
/// Largest weight of a node.
pub const WEIGHT_MAX: u16 = 1000;

/// Symbols of a cluster, over all tables: ten times those of all US options on one day.
pub const SYMBOLS_MAX: u32 = 1 << 24;
/// Bytes of one symbol name: those of the longest one that a Databento file has room for.
pub const SYMBOL_NAME_BYTES_MAX: usize = 70;
/// Names in one request for symbol ids.
pub const INTERN_BATCH_MAX: usize = 4096;
/// Tables (namespaces of symbols).
pub const TABLES_MAX: u16 = 256;
/// Bytes of the name of a table.
pub const TABLE_NAME_BYTES_MAX: usize = 63;
/// Fields of a table. Their names have the limit of a table's name.
pub const FIELDS_MAX: usize = 256;
/// Decimals of a field: the most with which 64 bits hold the number 1.
pub const FIELD_DECIMALS_MAX: u8 = 18;
/// Feeds whose last position the control log keeps.
pub const FEED_POSITIONS_MAX: usize = 4096;
/// Mixed books that the control log keeps.
pub const MIXTURES_MAX: usize = 16_384;
/// Bytes of a node's text id or of a zone.
pub const NODE_NAME_BYTES_MAX: usize = 64;
/// Bytes of an advertised address.
pub const ADDRESS_BYTES_MAX: usize = 256;

/// Slots of a lane in shared memory: 64 K carry 13 M ticks/s if ticks are settled after 5 ms.
pub const LANE_SLOTS: usize = 1 << 16;
/// Slots of a lane over RPC. They also bound the memory of one connection.
pub const RPC_LANE_SLOTS: usize = 1 << 14;
/// Slots of the largest lane that a peer may request.
pub const LANE_SLOTS_MAX: usize = 1 << 20;
/// Slots of the smallest lane, for tests. A busy lane has more than `PUBLISH_EVERY`.
pub const LANE_SLOTS_MIN: usize = 2;
/// Lines of 64 bytes in one shared region: the largest lane and its header.
pub const REGION_LINES_MAX: usize = LANE_SLOTS_MAX + 64;
/// Ticks that a busy sender writes between two publications.
pub const PUBLISH_EVERY: u64 = 64;
/// Slots that a shard takes from one lane before it continues with the next.
pub const LANE_BATCH: usize = 256;
/// Refusals that a lane holds until its sender has read them. If it is full, the receiver waits.
pub const LANE_REFUSALS: usize = 1024;
/// Inbound lanes of one shard.
pub const LANES_PER_SHARD_MAX: usize = 1024;
/// Time to open a lane. Then the sender uses another transport or tries again. A replica waits
/// twice as long for the lane of an owner.
pub const LANE_OPEN_TIMEOUT_MS: u64 = 5_000;
/// Bytes that describe one end of a UCX region to the other: the location of its memory, and the
/// address of a worker, which is longer the more devices there are.
pub const UCX_ADDRESS_BYTES_MAX: usize = 2 << 10;
/// Regions that one UCX worker reads: one for every lane.
pub const UCX_REGIONS_MAX: usize = 4 * LANES_PER_SHARD_MAX;
/// Channels of one UCX worker: two for every lane, and those of closed lanes that still send.
pub const UCX_CHANNELS_MAX: usize = 2 * UCX_REGIONS_MAX + LANES_PER_SHARD_MAX;
/// Lines of one UCX message: with its header, it fits the 8 KiB that UCX sends at once over TCP.
pub const UCX_MESSAGE_LINES_MAX: usize = 112;
/// Messages that wait for a slow peer. With more, the peer counts as gone. Waiting slots take one
/// or two places, waiting acknowledgements two for each batch.
pub const UCX_QUEUE_MAX: usize = 1 << 16;
/// Time for a peer to take the last message of a closed lane. Then its endpoint is closed, with all
/// its lanes. Longer than the time after which any profile declares a silent node dead.
pub const UCX_LAST_WORD_TIMEOUT_MS: u64 = 30_000;
/// UCX endpoints that are kept open without a lane.
pub const UCX_IDLE_PEERS_MAX: usize = 64;
/// Bytes of a request, or of an answer, in a handshake between two processes of one machine.
pub const SHM_HANDSHAKE_BYTES_MAX: usize = 1 << 10;
/// Time for a process to send its request after it has connected.
pub const SHM_HANDSHAKE_TIMEOUT_MS: u64 = 300;
/// Connected processes that have not sent a request yet. More wait in the kernel's backlog.
pub const SHM_HANDSHAKES_MAX: usize = 16;
/// Commands that wait for one shard.
pub const SHARD_COMMANDS_MAX: usize = 1024;
/// Producers that one lane may carry.
pub const PRODUCERS_PER_LANE_MAX: u32 = 256;
/// Producers that send to one shard, or have left it lately without closing.
pub const PRODUCERS_PER_SHARD_MAX: usize = 1024;
/// Producers whose sequences one shard remembers. A replica has those of all its owners.
pub const REMEMBERED_PRODUCERS_MAX: usize = 64 * PRODUCERS_PER_SHARD_MAX;
/// Names of producers. Shards never forget these producers.
pub const PRODUCER_NAMES_MAX: usize = PRODUCERS_PER_SHARD_MAX / 2;
/// Bytes of such a name.
pub const PRODUCER_NAME_BYTES_MAX: usize = 128;
/// Sequences in the positions of all named producers: one for each partition with ticks of each.
pub const POSITION_NUMBERS_MAX: usize = PRODUCER_NAMES_MAX << PARTITION_BITS_DEFAULT;
/// Ticks that one producer holds back for partitions without an owner.
pub const PARKED_TICKS_MAX: usize = 1 << 16;
/// Ticks whose outcomes one producer remembers if asked to, a power of two.
pub const TICKETS_KEPT: usize = 1 << 20;

/// Connections of clients to one RPC server.
pub const CLIENTS_MAX: usize = 1024;
/// All connections of an RPC server. Each member has two, however many clients there are.
pub const CONNECTIONS_MAX: usize = CLIENTS_MAX + 2 * MEMBERS_MAX;
/// Payload bytes of one frame, checked before memory is allocated.
pub const PAYLOAD_BYTES_MAX: u32 = 64 << 20;
/// Payload bytes of one HELLO: the most memory that an unknown peer can occupy.
pub const HELLO_BYTES_MAX: u32 = 4 << 10;
/// Sealed bytes of one record in a secure session: the most that its length field can express.
pub const RECORD_BYTES_MAX: usize = (1 << 16) - 1;
/// Bytes of the file with the cluster secret.
pub const SECRET_FILE_BYTES_MAX: u64 = 4 << 10;
/// Bytes of a file with certificates.
pub const PEM_FILE_BYTES_MAX: u64 = 1 << 20;
/// Bytes of a file with revocation lists: about 300,000 certificates.
pub const CRL_FILE_BYTES_MAX: u64 = 16 << 20;
/// Bytes of an access file: over 20,000 identities.
pub const ACCESS_FILE_BYTES_MAX: u64 = 4 << 20;
/// Bytes of the name of an identity.
pub const IDENTITY_NAME_BYTES_MAX: usize = 64;
/// Names and prefixes of symbols that one identity lists.
pub const IDENTITY_SYMBOLS_MAX: usize = 1024;
/// Keys in that file: the current one, and a second one during a rotation.
pub const SECRET_KEYS_MAX: usize = 2;
/// Fewest characters of a key. Shorter ones could be guessed.
pub const SECRET_KEY_CHARACTERS_MIN: usize = 32;
/// Most characters of a key.
pub const SECRET_KEY_CHARACTERS_MAX: usize = 256;
/// Time after which a node reads the file with the cluster secret again.
pub const SECRET_REREAD_MS: u64 = 5_000;
/// Shortest time between two reads of that file, whatever the reason.
pub const SECRET_REREAD_PAUSE_MS: u64 = 1_000;
/// Requests in flight on one connection.
pub const REQUESTS_PER_CONNECTION_MAX: usize = 256;
/// Bytes of all requests in flight in one server.
pub const REQUEST_BYTES_MAX: usize = 256 << 20;
/// Bytes that wait to be written on one connection.
pub const CONNECTION_QUEUE_BYTES_MAX: usize = 128 << 20;
/// Connections of a node for direct queries. Further clients send requests.
pub const DIRECT_CONNECTIONS_MAX: usize = 256;
/// Time for the HELLO after a connection is made.
pub const HELLO_TIMEOUT_MS: u64 = 5_000;
/// Time for a frame's payload after its header.
pub const BODY_TIMEOUT_MS: u64 = 30_000;
/// Time to connect to a peer.
pub const CONNECT_TIMEOUT_MS: u64 = 2_000;
/// Silence after which a connection is tested with a ping.
pub const PING_AFTER_MS: u64 = 1_000;
/// Silence after which a connection counts as dead.
pub const PING_DEAD_MS: u64 = 3_000;
/// Time for requests in flight to finish when a server stops.
pub const DRAIN_MS: u64 = 30_000;
/// Longest deadline of a request.
pub const REQUEST_DEADLINE_MS_MAX: u32 = 600_000;
/// Bytes of answers that wait in one server until their peers have taken them.
pub const ANSWER_BYTES_MAX: usize = 256 << 20;
/// Frames that wait on one connection. With more, a server stops reading from the peer.
pub const CONNECTION_QUEUE_FRAMES_MAX: usize = 1024;
/// Bytes of the reason in a frame: its code and its text.
pub const REASON_BYTES_MAX: u32 = 1 << 10;
/// Bytes of the part of a HELLO, or of its reply, that `zepto-rpc` does not read.
pub const HELLO_EXTRA_BYTES_MAX: usize = 2 << 10;
/// Bytes that identify the machine of a process.
pub const HOST_IDENTITY_BYTES_MAX: usize = 256;
/// Bytes of the request that opens a lane.
pub const LANE_OPEN_BYTES_MAX: u32 = 4 << 10;
/// Slots in one frame of a lane over RPC.
pub const LANE_FRAME_SLOTS_MAX: usize = 1024;
/// Connections that are being refused, with a reason, at the same time.
pub const REFUSING_MAX: usize = 64;
/// Peers in one pool of connections.
pub const PEERS_MAX: usize = MEMBERS_MAX + SEEDS_MAX;
/// Time for the rest of a frame's header after its first byte.
pub const HEADER_TIMEOUT_MS: u64 = 5_000;
/// Time for a peer to close a connection after this side has announced its end.
pub const LINGER_MS: u64 = 2_000;
/// First delay after a failed attempt to connect, before jitter.
pub const RECONNECT_MIN_MS: u64 = 50;
/// Longest delay after failed attempts. A peer that returns is used again within this time.
pub const RECONNECT_MAX_MS: u64 = 1_000;

/// Bytes of one log entry.
pub const LOG_ENTRY_BYTES_MAX: usize = 4 << 20;
/// Time for the log to accept a proposal.
pub const PROPOSE_MS: u64 = 5_000;
/// Proposals that wait for the log.
pub const PROPOSALS_MAX: usize = 1024;
/// Bytes of the proposals that wait for the log or are being written.
pub const PROPOSAL_BYTES_MAX: usize = 64 << 20;
/// Bytes of the log on disk that are cached in memory.
pub const LOG_CACHE_BYTES: usize = 16 << 20;

/// Voters of the control log.
pub const VOTERS_MAX: usize = 5;
/// Peers of the control log: its voters, and all other members as learners.
pub const LOG_PEERS_MAX: usize = MEMBERS_MAX;
/// Entries after which the control log is compacted into a snapshot.
pub const LOG_SNAPSHOT_ENTRIES: u64 = 4096;
/// Entries that are kept behind a snapshot, for peers that are only a little behind.
pub const LOG_KEEP_ENTRIES: u64 = 1024;
/// Entries in one message from the leader of the control log.
pub const APPEND_ENTRIES_MAX: usize = 1024;
/// Bytes of the entries in one message from the leader, unless the first entry alone is larger.
pub const APPEND_BYTES_MAX: usize = 8 << 20;
/// Bytes of one message between peers of the control log.
pub const LOG_MESSAGE_BYTES_MAX: usize = 16 << 20;
/// Bytes of a snapshot of the topology: enough for the most symbols with the longest names.
pub const SNAPSHOT_BYTES_MAX: usize = 1280 << 20;
/// Bytes of one chunk of a snapshot.
pub const SNAPSHOT_CHUNK_BYTES: usize = 2 << 20;
/// Time to send one chunk of a snapshot, and for the last one also to install the snapshot.
pub const SNAPSHOT_CHUNK_MS: u64 = 30_000;
/// Time for each MiB of log entries in a message, in addition to the shortest election timeout.
pub const APPEND_MIB_MS: u64 = 250;
/// Writes of the control log that wait for the disk.
pub const DISK_QUEUE_MAX: usize = 1024;
/// Messages that wait for the core of the control log.
pub const CONSENSUS_QUEUE_MAX: u64 = 4096;
/// Entries that are applied before the new state is published.
pub const APPLY_BATCH_MAX: usize = 256;

/// Connections of the admin HTTP server. Others wait until one is closed.
pub const ADMIN_CONNECTIONS_MAX: usize = 32;
/// Time for the head of a request to arrive.
pub const ADMIN_HEADER_TIMEOUT_MS: u64 = 2_000;
/// Time for one connection of the admin HTTP server, which serves one request.
pub const ADMIN_CONNECTION_MS: u64 = 10_000;
/// Bytes of a request's head.
pub const ADMIN_HEAD_BYTES_MAX: usize = 8 << 10;
/// Bytes of an answer of the admin HTTP server.
pub const ADMIN_ANSWER_BYTES_MAX: usize = 8 << 20;
/// Time without progress after which an agent counts as stuck.
pub const AGENT_STUCK_MS: u64 = 5_000;

/// Rows in one answer to a range query. Further rows take further pages.
pub const RANGE_ROWS_MAX: usize = 1 << 16;
/// Bars in one answer.
pub const BARS_MAX: usize = 1 << 16;
/// Most ticks in a block of a scan.
pub const BLOCK_ROWS_MAX: usize = 1 << 16;
/// Most symbols in one request or answer of a scan, and in one page of a list of symbols.
pub const SCAN_SYMBOLS_MAX: usize = 1 << 14;
/// Questions in one bundle of a small read.
pub const BUNDLE_QUESTIONS_MAX: usize = 8;
/// Ticks in each page of a bundle.
pub const BUNDLE_ROWS_MAX: u32 = 1 << 13;
/// Most subscribers of one shard.
pub const SUBSCRIBERS_PER_SHARD_MAX: usize = 1024;
/// Queries that run at the same time in one node. As many more may ask for the newest ticks.
pub const QUERIES_MAX: usize = 64;

/// Rows in the first segment of a new series.
pub const SEGMENT_ROWS_MIN: usize = 16;
/// Rows in a segment of a busy series.
pub const SEGMENT_ROWS_MAX: usize = 1024;
/// Newest rows of a series that are stored row by row, one cache line each, before they are
/// transposed into columns: eight 64-bit cells fill one line of a column.
pub const STAGED_ROWS: usize = 8;
/// Segments in one group of a series' directory.
pub const GROUP_SEGMENTS_MAX: usize = 64;
/// Segments that one call of the store's expiry may drop by count or age.
pub const EXPIRE_SEGMENTS_MAX: usize = 64;
/// Series that one call of the store's expiry may visit.
pub const EXPIRE_SERIES_MAX: usize = 64;
/// Largest first sequence of a partition, so far from the end of 64 bits that no append gets there.
pub const FIRST_SEQUENCE_MAX: u64 = 1 << 62;

/// Bytes of one line in a CSV feed.
pub const CSV_LINE_BYTES_MAX: usize = 32 << 10;
/// Bytes that a CSV feed buffers, mostly whole lines.
pub const CSV_BUFFER_BYTES: usize = 256 << 10;
/// Lines of text above the header of a CSV feed.
pub const CSV_TITLE_LINES_MAX: usize = 1000;
/// Bytes of one line in a feed of JSON Lines.
pub const JSON_LINE_BYTES_MAX: usize = 1 << 20;
/// Bytes at the start of such a feed whose keys are its columns.
pub const JSON_SAMPLE_BYTES: usize = 256 << 10;
/// Different keys that such a feed tells apart. Later ones are ignored.
pub const JSON_KEYS_MAX: usize = 4096;
/// Objects and lists around a value of such a feed. Deeper ones count as text.
pub const JSON_DEPTH_MAX: usize = 16;
/// Bytes of the keys that lead to such a value. Values with more are ignored.
pub const JSON_PATH_BYTES_MAX: usize = 256;
/// Records at the start of a file that are read before the first one is sent.
pub const FEED_SAMPLE_ROWS: usize = 16_384;
/// Bytes of the longest record of a decoder.
pub const DECODER_RECORD_BYTES_MAX: usize = 1 << 20;
/// Different notes of a decoder about one input.
pub const DECODER_NOTES_MAX: usize = 64;
/// Bytes of a decoder's note, and of its reason to refuse a record.
pub const DECODER_TEXT_BYTES_MAX: usize = 256;
/// Bytes that a DBN feed buffers after its metadata.
pub const DBN_BUFFER_BYTES: usize = 64 << 10;
/// Bytes of a DBN feed's metadata: enough for almost a million instruments and days.
pub const DBN_METADATA_BYTES_MAX: usize = 128 << 20;
/// Base-2 logarithm of the largest window in a .zst feed: 2 GiB, the most that zstd writes.
pub const ZSTD_WINDOW_LOG_MAX: u32 = 31;
/// Bytes of a bad field or line that an error about a feed repeats.
pub const FEED_FIELD_CLIP_BYTES: usize = 48;
/// Skipped lines that the report on a feed shows. All of them are counted.
pub const FEED_SKIPPED_KEPT_MAX: usize = 10;
/// Rows of one feed that are tracked to prove that none was lost: 512 MiB of bits.
pub const FEED_ROWS_MAX: u64 = 1 << 32;
/// Bytes of a configuration file.
pub const CONFIG_BYTES_MAX: u64 = 1 << 20;
/// Seeds in a configuration.
pub const SEEDS_MAX: usize = 64;

/// Plugins of one node.
pub const PLUGINS_MAX: usize = 16;
/// Bytes of a plugin's name.
pub const PLUGIN_NAME_BYTES_MAX: usize = 32;
/// Bytes of a plugin's file.
pub const PLUGIN_FILE_BYTES_MAX: u64 = 32 << 20;
/// Bytes of a plugin's configuration.
pub const PLUGIN_CONFIG_BYTES_MAX: usize = 1 << 20;
/// Grants of one plugin.
pub const PLUGIN_GRANTS_MAX: usize = 64;
/// Default memory of one instance.
pub const PLUGIN_MEMORY_DEFAULT: u64 = 8 << 20;
/// Largest memory that can be configured for an instance.
pub const PLUGIN_MEMORY_MAX: u64 = 1 << 30;
/// Smallest memory that can be configured: the inbox for one message must fit beside the stack.
pub const PLUGIN_MEMORY_MIN: u64 = 128 << 10;
/// Default time for one event.
pub const PLUGIN_EVENT_MS_DEFAULT: u64 = 50;
/// Longest time that can be configured for one event.
pub const PLUGIN_EVENT_MS_MAX: u64 = 10_000;
/// Time to open an instance, or to import the state of another one.
pub const PLUGIN_OPEN_MS: u64 = 500;
/// Time for the reply that an event requires, such as a plan or a veto.
pub const PLUGIN_REPLY_MS: u64 = 2_000;
/// Time for an instance to finish its work when it is stopped.
pub const PLUGIN_STOP_MS: u64 = 5_000;
/// Extra time after which a call that cannot be interrupted counts as hung.
pub const PLUGIN_HUNG_AFTER_MS: u64 = 500;
/// Default limit for the bytes of a message, in either direction.
pub const PLUGIN_MESSAGE_BYTES_DEFAULT: u64 = 4 << 20;
/// Largest limit that can be configured for the bytes of a message.
pub const PLUGIN_MESSAGE_BYTES_MAX: u64 = 64 << 20;
/// Default limit for the nodes in one answer.
pub const PLUGIN_NODES_DEFAULT: u32 = 10_000;
/// Largest limit that can be configured for the nodes in one answer.
pub const PLUGIN_NODES_MAX: u32 = 1 << 20;
/// Bytes of one log line of a plugin.
pub const PLUGIN_LOG_BYTES_MAX: usize = 4 << 10;
/// Log lines of a plugin in a second. Further lines are only counted.
pub const PLUGIN_LOG_LINES_PER_S: u32 = 100;
/// Bytes of a plugin's last error.
pub const PLUGIN_ERROR_BYTES_MAX: usize = 1 << 10;
/// Random bytes that one call may request.
pub const PLUGIN_RANDOM_BYTES_MAX: usize = 64 << 10;
/// Timers of one instance.
pub const PLUGIN_TIMERS_MAX: usize = 64;
/// Shortest period of a repeating timer.
pub const PLUGIN_TIMER_PERIOD_MS_MIN: u64 = 10;
/// Shortest delay of a plugin's timer. Shorter ones are extended to this.
pub const PLUGIN_TIMER_DELAY_MS_MIN: u64 = 1;
/// Effects that one call may request. Further ones are refused as busy.
pub const PLUGIN_EFFECTS_MAX: usize = 1024;
/// Questions of the host that wait for a reply of one instance.
pub const PLUGIN_QUESTIONS_MAX: usize = 64;
/// HTTP requests of one instance in flight.
pub const PLUGIN_HTTP_MAX: usize = 16;
/// Largest limit for the body of an HTTP answer.
pub const PLUGIN_HTTP_BODY_BYTES_MAX: usize = 8 << 20;
/// Default limit for the body of an HTTP answer.
pub const PLUGIN_HTTP_BODY_BYTES_DEFAULT: usize = 1 << 20;
/// Bytes of all header names and values of a request.
pub const PLUGIN_HTTP_HEADER_BYTES_MAX: usize = 64 << 10;
/// Answers to HTTP requests that wait for a plugin. If there are more, their senders wait.
pub const PLUGIN_HTTP_QUEUE_MAX: usize = 4;
/// Bytes of one part of a streamed answer.
pub const PLUGIN_HTTP_PART_BYTES_MAX: usize = 64 << 10;
/// Headers of an HTTP request or answer.
pub const PLUGIN_HTTP_HEADERS_MAX: usize = 64;
/// Default time for an HTTP request.
pub const PLUGIN_HTTP_TIMEOUT_MS: u64 = 30_000;
/// Longest time that an HTTP request may take, also for a stream.
pub const PLUGIN_HTTP_TIMEOUT_MS_MAX: u64 = 3_600_000;
/// Time to connect to a server, including TLS.
pub const PLUGIN_HTTP_CONNECT_MS: u64 = 5_000;
/// Bytes of a secret that the host inserts.
pub const PLUGIN_SECRET_BYTES_MAX: u64 = 16 << 10;
/// UDP sockets of one instance.
pub const PLUGIN_UDP_SOCKETS_MAX: usize = 4;
/// Bytes of a datagram.
pub const PLUGIN_UDP_BYTES_MAX: usize = 1_400;
/// Datagrams that one instance may send in a second.
pub const PLUGIN_UDP_PER_S_MAX: u32 = 10_000;
/// Datagrams that wait for one instance. Further ones are dropped.
pub const PLUGIN_QUEUE_MAX: usize = 256;
/// Default limit for the bytes of the keys and values that a plugin stores.
pub const PLUGIN_KV_BYTES_DEFAULT: u64 = 1 << 20;
/// Largest limit that a grant can give for these bytes.
pub const PLUGIN_KV_BYTES_MAX: u64 = 64 << 20;
/// Bytes of a key.
pub const PLUGIN_KV_KEY_BYTES_MAX: usize = 256;
/// Metrics of one plugin.
pub const PLUGIN_METRICS_MAX: usize = 256;
/// Bytes of a metric's name.
pub const PLUGIN_METRIC_NAME_BYTES_MAX: usize = 64;
/// Bytes of the state that an instance exports to its successor.
pub const PLUGIN_STATE_BYTES_MAX: usize = 1 << 20;
/// Ticks that a transform may emit for one batch of its input.
pub const TRANSFORM_OUTPUT_TICKS_MAX: usize = 1 << 22;
/// Ticks that wait to be sorted for a transform. Above it, the oldest go on before their time.
pub const TRANSFORM_HELD_TICKS_MAX: usize = 1 << 21;
/// Ticks of the file with which a transform is tried. They are sorted in memory.
pub const TRANSFORM_TRIAL_TICKS_MAX: usize = 1 << 24;
/// Percentage of the known nodes that one answer may remove without being repeated.
pub const PLUGIN_REMOVE_PERCENT_MAX: usize = 30;
/// Time after which a larger removal is accepted if the plugin repeats it.
pub const PLUGIN_HOLD_MS: u64 = 30_000;
/// First delay before a failed plugin is restarted. It doubles each time.
pub const PLUGIN_RESTART_MS_MIN: u64 = 1_000;
/// Longest such delay.
pub const PLUGIN_RESTART_MS_MAX: u64 = 60_000;
/// Restarts within [`PLUGIN_RESTART_WINDOW_MS`], after which the plugin stays down.
pub const PLUGIN_RESTARTS_MAX: usize = 5;
/// See [`PLUGIN_RESTARTS_MAX`].
pub const PLUGIN_RESTART_WINDOW_MS: u64 = 600_000;
/// Time during which the previous version of a plugin stays open, as a fallback.
pub const PLUGIN_PROBATION_MS: u64 = 600_000;
/// Time during which a plugin's file that failed is not tried again.
pub const PLUGIN_QUARANTINE_MS: u64 = 600_000;
/// Files in quarantine. If there are more, the oldest one may be tried again.
pub const PLUGIN_QUARANTINE_MAX: usize = 64;
/// Plugins of which the log keeps a deploy.
pub const DEPLOYS_MAX: usize = 64;
/// Bytes of the reason why a node has refused a deploy.
pub const DEPLOY_WHY_BYTES_MAX: usize = 2 << 10;
/// Bytes of a module in one message.
pub const MODULE_PART_BYTES_MAX: usize = 1 << 20;

const _: () = {
    assert!(
        PLUGIN_MEMORY_MIN < PLUGIN_MEMORY_DEFAULT && PLUGIN_MEMORY_DEFAULT <= PLUGIN_MEMORY_MAX
    );
    assert!(PLUGIN_STATE_BYTES_MAX as u64 <= PLUGIN_MESSAGE_BYTES_DEFAULT);
    assert!(PLUGIN_EVENT_MS_DEFAULT < PLUGIN_OPEN_MS && PLUGIN_OPEN_MS < PLUGIN_REPLY_MS);
    assert!(PLUGIN_RESTART_MS_MIN < PLUGIN_RESTART_MS_MAX);
    assert!(PLUGIN_HTTP_PART_BYTES_MAX < PLUGIN_HTTP_BODY_BYTES_DEFAULT);
    assert!(PLUGIN_HTTP_BODY_BYTES_DEFAULT < PLUGIN_HTTP_BODY_BYTES_MAX);
    assert!(TICKETS_KEPT.is_power_of_two());
    assert!(LANE_SLOTS.is_power_of_two() && RPC_LANE_SLOTS.is_power_of_two());
    assert!(LANE_SLOTS_MAX >= LANE_SLOTS && LANE_SLOTS >= RPC_LANE_SLOTS);
    assert!((PUBLISH_EVERY as usize) < RPC_LANE_SLOTS && LANE_BATCH < RPC_LANE_SLOTS);
    assert!(LANE_REFUSALS.is_power_of_two());
    assert!(FILL_WAITING_MAX >= 3 * LANE_SLOTS && FILL_BATCH <= LANE_BATCH);
    assert!(IN_SYNC_MAX + COPIES_MAX <= u8::MAX as usize);
    assert!(SHARDS_MAX.is_power_of_two());
    assert!(MEMBERS_MAX * SHARDS_MAX as usize <= u16::MAX as usize);
    assert!(1 << PARTITION_BITS_MAX <= u16::MAX as usize + 1);
    assert!(PARTITION_BITS_DEFAULT <= PARTITION_BITS_MAX);
    assert!((LOG_ENTRY_BYTES_MAX as u32) < PAYLOAD_BYTES_MAX);
    assert!(APPEND_BYTES_MAX + LOG_ENTRY_BYTES_MAX < LOG_MESSAGE_BYTES_MAX);
    assert!(LOG_MESSAGE_BYTES_MAX < PAYLOAD_BYTES_MAX as usize);
    assert!(FEED_NUMBERS_MAX * 16 + FEED_POSITIONS_MAX * 64 < LOG_ENTRY_BYTES_MAX);
    assert!((1 << PARTITION_BITS_MAX) * 33 + JOURNAL_INCARNATIONS_MAX * 11 < LOG_ENTRY_BYTES_MAX);
    assert!(4 * ((1 << PARTITION_BITS_MAX) + DELETED_SYMBOLS_MAX) < DELETION_WORDS_MAX);
    assert!(MIXTURES_MAX * 30 < LOG_ENTRY_BYTES_MAX);
    assert!(SNAPSHOT_CHUNK_BYTES < LOG_ENTRY_BYTES_MAX);
    assert!(SYMBOLS_MAX as usize * SYMBOL_NAME_BYTES_MAX <= u32::MAX as usize);
    // Room for all names with their lengths, all assignments, members and feed positions.
    assert!(
        SYMBOLS_MAX as usize * (SYMBOL_NAME_BYTES_MAX + 1)
            + FEED_POSITIONS_MAX * 64
            + MIXTURES_MAX * 40
            + TABLES_MAX as usize * (1 + FIELDS_MAX) * (TABLE_NAME_BYTES_MAX + 5)
            + (1 << PARTITION_BITS_MAX) * (10 + 5 * COPIES_MAX + 256)
            + (FEED_NUMBERS_MAX + POSITION_NUMBERS_MAX) * 16
            + DELETION_WORDS_MAX * 16
            + MEMBERS_MAX * 1024
            + DEPLOYS_MAX * (MEMBERS_MAX * 6 + 2 * DEPLOY_WHY_BYTES_MAX)
            < SNAPSHOT_BYTES_MAX
    );
    assert!(PROPOSAL_BYTES_MAX >= 2 * LOG_ENTRY_BYTES_MAX);
    assert!(RANGE_ROWS_MAX * 64 < PAYLOAD_BYTES_MAX as usize);
    assert!((RPC_LANE_SLOTS * 64) < PAYLOAD_BYTES_MAX as usize);
    assert!(CONNECTION_QUEUE_BYTES_MAX > PAYLOAD_BYTES_MAX as usize);
    assert!(INTERN_BATCH_MAX * SYMBOL_NAME_BYTES_MAX < LOG_ENTRY_BYTES_MAX);
    assert!(SEGMENT_ROWS_MIN.is_power_of_two() && SEGMENT_ROWS_MAX.is_power_of_two());
    assert!(SEGMENT_ROWS_MIN >= STAGED_ROWS && SEGMENT_ROWS_MIN <= SEGMENT_ROWS_MAX);
    assert!(CSV_BUFFER_BYTES >= 2 * CSV_LINE_BYTES_MAX);
    assert!((2 + FIELDS_MAX) * (TABLE_NAME_BYTES_MAX + 3) < CSV_LINE_BYTES_MAX);
    // A record has its length in one byte, in units of four bytes.
    assert!(DBN_BUFFER_BYTES >= 2 * 4 * u8::MAX as usize);
    assert!(SYMBOL_NAME_BYTES_MAX + FEED_FIELD_CLIP_BYTES < CSV_LINE_BYTES_MAX);
    assert!(PING_AFTER_MS * 3 <= PING_DEAD_MS);
    assert!(ADMIN_HEADER_TIMEOUT_MS < ADMIN_CONNECTION_MS);
    assert!(CONNECT_TIMEOUT_MS < HELLO_TIMEOUT_MS);
    assert!(SECRET_REREAD_PAUSE_MS * 2 < HELLO_TIMEOUT_MS);
    assert!(SECRET_KEYS_MAX * SECRET_KEY_CHARACTERS_MAX < SECRET_FILE_BYTES_MAX as usize);
    assert!(HELLO_EXTRA_BYTES_MAX + HOST_IDENTITY_BYTES_MAX + 512 < HELLO_BYTES_MAX as usize);
    assert!(LANE_FRAME_SLOTS_MAX <= RPC_LANE_SLOTS && LANE_FRAME_SLOTS_MAX.is_power_of_two());
    assert!(CONNECTION_QUEUE_FRAMES_MAX > REQUESTS_PER_CONNECTION_MAX);
    assert!(ANSWER_BYTES_MAX > PAYLOAD_BYTES_MAX as usize);
    assert!(RECONNECT_MIN_MS <= RECONNECT_MAX_MS && RECONNECT_MAX_MS <= PING_DEAD_MS);
};
