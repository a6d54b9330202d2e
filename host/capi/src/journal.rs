//! The journal, which keeps ticks on the disks of the nodes.

use crate::client::{with_client, zepto_client};
use crate::error::{Failure, zepto_error};
use crate::status::*;
use core::time::Duration;

/// Makes all nodes of the cluster keep a journal, for good, and waits until those that run have
/// written their ticks. It does no harm if they have one. A cluster has none at first if it was
/// founded by a node inside a program, or by an older version. After `ZEPTO_E_TIMEOUT`, call it
/// again to wait longer. Since 1.7. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_journal_on(
    client: *const zepto_client,
    timeout_ns: u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        let within = Duration::from_nanos(timeout_ns);
        let switch = async {
            shared.client.within(within).switch_journal_on().await?;
            shared.client.wait_for_journals(|_| {}).await
        };
        let late = |_| Failure::new(ZEPTO_E_TIMEOUT, "not all nodes have a journal yet; try again");
        Ok(shared
            .block_on(async { tokio::time::timeout(within, switch).await })?
            .map_err(late)??)
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}

/// Waits until all ticks that were acknowledged before, to any producer, are on the disks of their
/// copies, so that they survive a power cut. Call `zepto_flush` first. Fails with
/// `ZEPTO_E_UNSUPPORTED` if the cluster has no journal, and once with `ZEPTO_E_REFUSED` if
/// producers of this client may have lost acknowledged ticks since its last sync.
/// Since 1.7. [any thread] [not callback-safe]
///
/// # Safety
/// `client` must be a valid handle, `error` NULL or writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn zepto_sync(
    client: *const zepto_client,
    timeout_ns: u64,
    error: *mut *mut zepto_error,
) -> zepto_status {
    let body = |zepto_client { shared, .. }: &zepto_client| {
        if shared.block_on(shared.client.within(Duration::from_nanos(timeout_ns)).sync())?? {
            return Ok(());
        }
        let text = "the cluster has no journal, so no tick is on a disk; switch it on with \
                    `zepto-host journal on` or zepto_journal_on";
        Err(Failure::new(ZEPTO_E_UNSUPPORTED, text))
    };
    // SAFETY: guaranteed by the caller.
    unsafe { with_client(client, error, body) }
}
