/* Layouts and constants that compiled programs depend on: later versions may only add to them.
 * For C11 and C++17, on 64 bits. */
#ifndef ZEPTO_TEST_LAYOUT_H
#define ZEPTO_TEST_LAYOUT_H

#include "zepto.h"

#ifdef __cplusplus
#define HOLDS(condition) static_assert(condition, #condition)
#else
#define HOLDS(condition) _Static_assert(condition, #condition)
#endif
#define AT(type, field, offset) HOLDS(offsetof(type, field) == (offset))

HOLDS(sizeof(zepto_str) == 16);
AT(zepto_str, ptr, 0);
AT(zepto_str, len, 8);

HOLDS(sizeof(zepto_client_options) == 72);
AT(zepto_client_options, struct_size, 0);
AT(zepto_client_options, abi_version, 4);
AT(zepto_client_options, seeds, 8);
AT(zepto_client_options, seeds_len, 16);
AT(zepto_client_options, flags, 20);
AT(zepto_client_options, name, 24);
AT(zepto_client_options, secret_file, 40);
AT(zepto_client_options, connect_timeout_ns, 56);
AT(zepto_client_options, reserved, 64);

HOLDS(sizeof(zepto_producer_options) == 16);
AT(zepto_producer_options, struct_size, 0);
AT(zepto_producer_options, durability, 4);
AT(zepto_producer_options, flags, 8);
AT(zepto_producer_options, window, 12);

HOLDS(sizeof(zepto_tick) == 64);
AT(zepto_tick, sequence, 0);
AT(zepto_tick, event_time_ns, 8);
AT(zepto_tick, receive_time_ns, 16);
AT(zepto_tick, symbol, 24);
AT(zepto_tick, table, 28);
AT(zepto_tick, kind, 30);
AT(zepto_tick, flags, 31);
AT(zepto_tick, price, 32);
AT(zepto_tick, size, 40);
AT(zepto_tick, user, 48);

HOLDS(sizeof(zepto_account) == 248);
AT(zepto_account, struct_size, 0);
AT(zepto_account, parked_for, 4);
AT(zepto_account, accepted, 8);
AT(zepto_account, acknowledged, 16);
AT(zepto_account, refused, 24);
AT(zepto_account, in_flight, 32);
AT(zepto_account, parked, 40);
AT(zepto_account, refused_by, 48);
AT(zepto_account, newly_refused, 240);

HOLDS(sizeof(zepto_member) == 80);
AT(zepto_member, struct_size, 0);
AT(zepto_member, state, 4);
AT(zepto_member, node, 8);
AT(zepto_member, weight, 12);
AT(zepto_member, incarnation, 16);
AT(zepto_member, name, 24);
AT(zepto_member, address, 40);
AT(zepto_member, zone, 56);
AT(zepto_member, partitions, 72);
AT(zepto_member, reserved, 76);

HOLDS(sizeof(zepto_route) == 24);
AT(zepto_route, struct_size, 0);
AT(zepto_route, partition, 4);
AT(zepto_route, epoch, 8);
AT(zepto_route, node, 16);
AT(zepto_route, online, 20);

HOLDS(sizeof(zepto_query) == 112);
AT(zepto_query, struct_size, 0);
AT(zepto_query, table, 4);
AT(zepto_query, symbol, 8);
AT(zepto_query, from_ns, 24);
AT(zepto_query, to_ns, 32);
AT(zepto_query, kinds, 40);
AT(zepto_query, timeout_ns, 72);
AT(zepto_query, limit, 80);
AT(zepto_query, reserved, 84);
AT(zepto_query, venue, 88);
AT(zepto_query, trades, 104);

HOLDS(sizeof(zepto_aggregate) == 96);
AT(zepto_aggregate, struct_size, 0);
AT(zepto_aggregate, has_vwap, 4);
AT(zepto_aggregate, count, 8);
AT(zepto_aggregate, vwap, 16);
AT(zepto_aggregate, open, 24);
AT(zepto_aggregate, high, 32);
AT(zepto_aggregate, low, 40);
AT(zepto_aggregate, close, 48);
AT(zepto_aggregate, first_time_ns, 56);
AT(zepto_aggregate, last_time_ns, 64);
AT(zepto_aggregate, size_low, 72);
AT(zepto_aggregate, size_high, 80);
AT(zepto_aggregate, start_ns, 88);

HOLDS(sizeof(zepto_gaps) == 24);
AT(zepto_gaps, struct_size, 0);
AT(zepto_gaps, returning_partitions, 4);
AT(zepto_gaps, lost_at_ns, 8);
AT(zepto_gaps, generation, 16);

HOLDS(sizeof(zepto_deletion) == 88);
AT(zepto_deletion, struct_size, 0);
AT(zepto_deletion, table, 4);
AT(zepto_deletion, symbols, 8);
AT(zepto_deletion, symbols_len, 16);
AT(zepto_deletion, flags, 20);
AT(zepto_deletion, from_ns, 24);
AT(zepto_deletion, to_ns, 32);
AT(zepto_deletion, timeout_ns, 40);
AT(zepto_deletion, kinds, 48);
AT(zepto_deletion, sequence, 80);

HOLDS(sizeof(zepto_selection) == 104);
AT(zepto_selection, struct_size, 0);
AT(zepto_selection, table, 4);
AT(zepto_selection, symbols, 8);
AT(zepto_selection, symbols_len, 16);
AT(zepto_selection, prefix, 24);
AT(zepto_selection, from_ns, 40);
AT(zepto_selection, to_ns, 48);
AT(zepto_selection, kinds, 56);
AT(zepto_selection, timeout_ns, 88);
AT(zepto_selection, flags, 96);
AT(zepto_selection, columns, 100);

HOLDS(sizeof(zepto_subscriber_options) == 48);
AT(zepto_subscriber_options, struct_size, 0);
AT(zepto_subscriber_options, flags, 4);
AT(zepto_subscriber_options, limit, 8);
AT(zepto_subscriber_options, position, 16);
AT(zepto_subscriber_options, venue, 32);
HOLDS(ZEPTO_E_GONE == -17 && ZEPTO_SELECT_COMPLETE == 2 && ZEPTO_EVENT_UNKNOWN_DELETIONS == 9);

HOLDS(sizeof(zepto_event) == 56);
AT(zepto_event, struct_size, 0);
AT(zepto_event, kind, 4);
AT(zepto_event, ticks, 8);
AT(zepto_event, count, 16);
AT(zepto_event, text, 24);
AT(zepto_event, partition, 40);
AT(zepto_event, symbol, 44);
AT(zepto_event, details, 48);

HOLDS(ZEPTO_OK == 0);
HOLDS(ZEPTO_E_INVALID == -1);
HOLDS(ZEPTO_E_UNSUPPORTED == -2);
HOLDS(ZEPTO_E_DENIED == -3);
HOLDS(ZEPTO_E_NOT_FOUND == -4);
HOLDS(ZEPTO_E_TOO_BIG == -5);
HOLDS(ZEPTO_E_NO_MEMORY == -6);
HOLDS(ZEPTO_E_BUSY == -7);
HOLDS(ZEPTO_E_TIMEOUT == -8);
HOLDS(ZEPTO_E_CANCELED == -9);
HOLDS(ZEPTO_E_BAD_STATE == -10);
HOLDS(ZEPTO_E_REENTRANT == -11);
HOLDS(ZEPTO_E_REFUSED == -12);
HOLDS(ZEPTO_E_IO == -13);
HOLDS(ZEPTO_E_INTERNAL == -14);
HOLDS(ZEPTO_E_PANIC == -15);
HOLDS(ZEPTO_E_VERSION == -16);
HOLDS(ZEPTO_KIND_OTHER == 0);
HOLDS(ZEPTO_KIND_TRADE == 1);
HOLDS(ZEPTO_KIND_BID == 2);
HOLDS(ZEPTO_KIND_ASK == 3);
HOLDS(ZEPTO_KIND_FILL == 4);
HOLDS(ZEPTO_KIND_CLEAR == 5);
HOLDS(ZEPTO_KIND_USER_FIRST == 128);
HOLDS(ZEPTO_CLIENT_NO_SHARED_MEMORY == 1);
HOLDS(ZEPTO_DURABILITY_REPLICATED == 0);
HOLDS(ZEPTO_DURABILITY_MEMORY == 1);
HOLDS(ZEPTO_DURABILITY_SYNCED == 2);
HOLDS(ZEPTO_DELETION_ALL_SYMBOLS == 1);
HOLDS(ZEPTO_PRODUCER_TICKETS == 1);
HOLDS(ZEPTO_REFUSALS == 24);
HOLDS(ZEPTO_MEMBER_JOINING == 1);
HOLDS(ZEPTO_MEMBER_ACTIVE == 2);
HOLDS(ZEPTO_MEMBER_LEAVING == 3);
HOLDS(ZEPTO_MEMBER_DEAD == 4);
HOLDS(ZEPTO_LOG_ERROR == 1);
HOLDS(ZEPTO_LOG_WARN == 2);
HOLDS(ZEPTO_LOG_INFO == 3);
HOLDS(ZEPTO_LOG_DEBUG == 4);
HOLDS(ZEPTO_PRODUCER_KEEP_REFUSED == 2);
HOLDS(ZEPTO_NODE_JOINED == 1);
HOLDS(ZEPTO_NODE_LEFT == 2);
HOLDS(ZEPTO_NODE_LOST == 3);
HOLDS(ZEPTO_SELECT_ALL_SYMBOLS == 1);
HOLDS(ZEPTO_COLUMN_SEQUENCE == 1);
HOLDS(ZEPTO_COLUMN_TIME == 2);
HOLDS(ZEPTO_COLUMN_KIND == 4);
HOLDS(ZEPTO_COLUMN_PRICE == 8);
HOLDS(ZEPTO_COLUMN_SIZE == 16);
HOLDS(ZEPTO_COLUMN_FLAGS == 32);
HOLDS(ZEPTO_COLUMN_RECEIVE_TIME == 64);
HOLDS(ZEPTO_COLUMN_USER == 128);
HOLDS(ZEPTO_SUBSCRIBE_PAST == 1);
HOLDS(ZEPTO_SUBSCRIBE_ISSUE == 2);
HOLDS(ZEPTO_EVENT_TICKS == 1);
HOLDS(ZEPTO_EVENT_CAUGHT_UP == 2);
HOLDS(ZEPTO_EVENT_DROPPED == 3);
HOLDS(ZEPTO_EVENT_LOST == 4);
HOLDS(ZEPTO_EVENT_INTERRUPTED == 5);
HOLDS(ZEPTO_EVENT_RESUMED == 6);
HOLDS(ZEPTO_EVENT_ENDED == 7);
HOLDS(ZEPTO_EVENT_FAILED == 10);
HOLDS(ZEPTO_EVENT_DENIED == 11 && ZEPTO_REFUSAL_MISMATCH == 18);
HOLDS(ZEPTO_EVENT_REBUILT == 12 && ZEPTO_SUBSCRIBE_REPLAY == 16);
HOLDS(ZEPTO_SUBSCRIBE_BOOKS == 32 && ZEPTO_SUBSCRIBE_BOOK_SHIFT == 8);
HOLDS(ZEPTO_LIVE_COMPLETE == 1 && ZEPTO_LIVE_LACKS_BEGINNING == 2 && ZEPTO_LIVE_REBUILDING == 3);
HOLDS(ZEPTO_LIVE_INTERRUPTED == 4 && ZEPTO_LIVE_INVALID == 5);
HOLDS(ZEPTO_BOOK_TOP == 1 && ZEPTO_BOOK_LEVELS == 2 && ZEPTO_BOOK_ORDERS == 3);
HOLDS(ZEPTO_MARK_BEST == 'Q' && ZEPTO_MARK_LEVEL == 'L' && ZEPTO_MARK_ADD == 'A');
HOLDS(ZEPTO_SIDE_BUY == 'B' && ZEPTO_SIDE_SELL == 'A' && ZEPTO_SIDE_UNKNOWN == 'N');
HOLDS(ZEPTO_PRICE_BID == 1 && ZEPTO_PRICE_ASK == 2 && ZEPTO_PRICE_MID == 3);
HOLDS(ZEPTO_FILL_PREVIOUS == 1 && ZEPTO_FILL_EMPTY == 2);

#endif
