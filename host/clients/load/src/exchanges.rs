//! Keeps a feed from adding the ticks of one exchange to a symbol of another one.

use futures_util::future::try_join_all;
use zepto_client::query::{KindSet, Series};
use zepto_client::sending::Sending;
use zepto_feed::Exchanges;

use crate::pump::PumpError;

/// Symbols whose last ticks are asked for at the same time.
const AT_ONCE: usize = 16;

/// Compares the exchange of each name from `from` on with that of its last tick in the cluster.
pub(crate) fn check(
    sending: &mut Sending<'_>,
    table: u16,
    exchanges: &Exchanges,
    names: &[String],
    from: usize,
) -> Result<(), PumpError> {
    let named: Vec<_> =
        (from..names.len()).filter_map(|at| Some((at, exchanges.of(at)?))).collect();
    for some in named.chunks(AT_ONCE) {
        let kinds = Some(KindSet::ALL);
        let series = some.iter().map(|(at, _)| Series { table, symbol: names[*at].clone(), kinds });
        let series: Vec<_> = series.collect();
        let last = sending.ask(|client| async move {
            try_join_all(series.into_iter().map(|one| client.last(one, ..))).await
        });
        for ((at, exchange), last) in some.iter().zip(last.map_err(PumpError::LastTicks)?) {
            if last.is_some_and(|tick| exchanges.contradicts(*at, &tick)) {
                let conflict = exchanges.conflict(&names[*at], exchange, None);
                return Err(PumpError::Exchange(Box::new(conflict)));
            }
        }
    }
    Ok(())
}
