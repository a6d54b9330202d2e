//! What UCX tells only as text: its devices, and the transports of an endpoint.

use core::ptr::null_mut;
use std::collections::BTreeSet;

/// The first UCX whose weak fence orders the puts of `*_mlx5`. These transports let a card place
/// puts out of order, and earlier versions set no flag against that.
const FENCES_MLX5: (u32, u32) = (1, 22);

/// Returns what a function prints to a stream; nothing if there is no memory for it.
pub fn text(print: impl FnOnce(*mut libc::FILE)) -> String {
    let mut start = null_mut();
    let mut bytes = 0;
    // SAFETY: both variables are writable and live until the stream is closed.
    let stream = unsafe { libc::open_memstream(&raw mut start, &raw mut bytes) };
    if stream.is_null() {
        return String::new();
    }
    print(stream);
    // SAFETY: the stream is open, and not used after this.
    unsafe { libc::fclose(stream) };
    if start.is_null() {
        return String::new();
    }
    // SAFETY: closing the stream has set both variables.
    let printed = unsafe { core::slice::from_raw_parts(start.cast::<u8>(), bytes) };
    let text = String::from_utf8_lossy(printed).into_owned();
    // SAFETY: the stream has allocated the text, and nothing refers to it any more.
    unsafe { libc::free(start.cast()) };
    text
}

/// Whether a transport runs on an RDMA device.
pub fn is_rdma(transport: &str) -> bool {
    ["rc_", "dc_", "ud_", "srd"].iter().any(|start| transport.starts_with(start))
}

/// The RDMA devices in lines such as `#  resource 3  :  md 2  dev 2  flags -- rc_verbs/rxe0:1`.
pub fn rdma_devices(context: &str) -> BTreeSet<String> {
    let resources = context.lines().filter(|line| line.contains(" resource "));
    let named = resources.filter_map(|line| line.split_whitespace().last()?.split_once('/'));
    named.filter(|(transport, _)| is_rdma(transport)).map(|(_, device)| device.into()).collect()
}

/// The transport and the uses in lines such as
/// `#  lane[0]:  1:tcp/lo.0 md[1]  -> addr[0].md[1]/tcp/sysdev[255] am am_bw#0`.
fn connections(endpoint: &str) -> impl Iterator<Item = (&str, Vec<&str>)> {
    endpoint.lines().filter_map(|line| {
        let (number, rest) = line.split_once("lane[")?.1.split_once("]:")?;
        // UCX 1.13 names this use in a line of its own.
        let puts = endpoint.contains(&format!(" put[{number}]:")).then_some("rma");
        let mut words = rest.split_whitespace().chain(puts);
        let transport = words.next()?.split('/').next()?.rsplit(':').next()?;
        Some((transport, words.filter_map(|word| word.split('#').next()).collect()))
    })
}

/// The transports of an endpoint.
pub fn transports(endpoint: &str) -> BTreeSet<String> {
    connections(endpoint).map(|(transport, _)| transport.into()).collect()
}

/// Whether an endpoint is still setting up its RDMA connection, with the help of a second
/// transport.
pub fn is_connecting(endpoint: &str) -> bool {
    endpoint.contains("wireup{")
}

/// Whether hardware does the puts of an endpoint, in order with each other and with its messages.
/// That needs a single reliable connection for all of them. `release` is UCX's major and minor
/// version.
pub fn has_ordered_puts(endpoint: &str, release: (u32, u32)) -> bool {
    let is_put = |usage: &&str| ["rma", "rma_bw"].contains(usage);
    let mut used =
        connections(endpoint).filter(|(_, uses)| uses.contains(&"am") || uses.iter().any(is_put));
    let Some((transport, uses)) = used.next() else { return false };
    if used.next().is_some() {
        return false;
    }
    let is_ordered = match transport {
        "rc_verbs" => true,
        "rc_mlx5" | "dc_mlx5" => release >= FENCES_MLX5,
        _ => false,
    };
    is_ordered && uses.iter().any(is_put)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoint(lanes: &[(&str, &str)]) -> String {
        let line = |(transport, uses): &(&str, &str)| {
            format!("#   lane[0]:  4:{transport}/dev:1.0 md[3]  -> md[3]/ib/sysdev[255] {uses}\n")
        };
        format!("#\n#   peer: uuid\n{}", lanes.iter().map(line).collect::<String>())
    }

    #[test]
    fn transports_and_devices_are_parsed() {
        let printed = endpoint(&[("tcp", "am am_bw#0"), ("sysv", "rma_bw#0")]);
        assert_eq!(Vec::from_iter(transports(&printed)), ["sysv", "tcp"]);
        let context = "#  resource 0  :  md 0  dev 0  flags -- tcp/lo\n\
                       #  resource 1  :  md 1  dev 1  flags -- rc_verbs/rxe0:1\n\
                       #  resource 2  :  md 1  dev 1  flags -a ud_verbs/rxe0:1\n";
        assert_eq!(Vec::from_iter(rdma_devices(context)), ["rxe0:1"]);
    }

    #[test]
    fn puts_need_one_reliable_connection() {
        let has = |lanes| has_ordered_puts(&endpoint(lanes), FENCES_MLX5);
        assert!(has(&[("rc_verbs", "rma#0 rma_bw#0 am am_bw#0"), ("ud_verbs", "wireup")]));
        assert!(!has(&[("rc_mlx5", "rma#0 am"), ("rc_mlx5", "rma_bw#0")]));
        assert!(!has(&[("rc_verbs", "rma#0"), ("ud_verbs", "am")]));
        assert!(!has(&[("rc_verbs", "am")]));
        assert!(!has(&[("tcp", "rma_bw#0 am")]));
        assert!(!has(&[]));
        let apart = "# lane[0]: 0:rc_verbs/a:1 rma_bw#0 am\n# lane[1]: 1:rc_verbs/b:1\n# put[1]: 0";
        assert!(!has_ordered_puts(apart, FENCES_MLX5));
    }

    #[test]
    fn cards_that_may_reorder_get_puts_only_with_a_fence_against_that() {
        let has =
            |transport, minor| has_ordered_puts(&endpoint(&[(transport, "rma#0 am")]), (1, minor));
        for minor in 12..=23 {
            assert!(has("rc_verbs", minor) && !has("rc_other", minor));
            assert_eq!([has("rc_mlx5", minor), has("dc_mlx5", minor)], [minor >= 22; 2]);
        }
    }
}
