#!/bin/sh
# Runs the compiler for cargo, and leaves test programs unoptimised: rustc.sh RUSTC ARGUMENTS...
# Cargo would give a test the level of its package, and most tests then compile longer than they run.
case $CARGO_CRATE_NAME in
# These compute for a long time, or need fast threads to meet a race.
zepto_cluster | zepto_control | zepto_feed | zepto_gossip | zepto_store | rows | store) ;;
*) case " $* " in *' --test '*) set -- "$@" -C opt-level=0 ;; esac ;;
esac
exec "$@"
