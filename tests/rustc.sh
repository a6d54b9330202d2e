#!/usr/bin/env bash
# Wraps the compiler for tests/run.sh. It leaves test programs unoptimised, which saves more time than
# they lose: the libraries and programs that they call stay optimised. Cargo has no such setting.
case ${CARGO_CRATE_NAME:-} in
# These unit tests compute much in their own crates.
zepto_control | zepto_core | zepto_feed | zepto_gossip | zepto_store) ;;
*) [[ " $* " != *' --test '* ]] || set -- "$@" -C opt-level=0 ;;
esac
exec ${ZEPTO_NEXT_WRAPPER:+"$ZEPTO_NEXT_WRAPPER"} "$@"
