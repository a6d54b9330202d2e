//! Reads rows that are bars, for longer bars that are made of them.

use super::{RowBlock, RowScan, Value};
use crate::connection::ask::impossible;
use crate::query::{Aggregate, Edge, Series};
use crate::scan::{Selection, TimeRange};
use crate::tables::{FieldType, Table};
use crate::{Client, ClientError};

const PRICES: [&str; 4] = ["open", "high", "low", "close"];
const VOLUMES: [&str; 2] = ["volume", "vol"];
/// Units of a bar's prices and volume in 1.
const UNITS: f64 = 1e9;
/// Rounding to these units moves a smaller float by more than a basis point.
const ROUNDED_FROM: f64 = 1e-5;

/// A row as a bar.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredBar {
    pub time_ns: u64,
    /// In the order of [`PRICES`].
    prices: [Option<i64>; 4],
    volume: Option<u128>,
}

impl StoredBar {
    /// Its close.
    pub fn close(&self) -> Option<Edge> {
        self.edge(self.prices[3])
    }

    fn edge(&self, price: Option<i64>) -> Option<Edge> {
        price.map(|price| Edge { time_ns: self.time_ns, sequence: 0, price })
    }

    /// Adds it to the sums of the bars before it.
    pub fn add_to(&self, sums: &mut Aggregate) {
        let [open, high, low, _] = self.prices;
        let has_volume = self.volume.is_some() || sums.count > 0 && sums.volume().is_some();
        sums.count += 1;
        sums.size = sums.size.saturating_add(self.volume.unwrap_or(0));
        sums.first = sums.first.or(self.edge(open));
        sums.last = self.close().or(sums.last);
        sums.high = sums.high.max(high);
        sums.low = sums.low.into_iter().chain(low).min();
        // Bars do not tell the prices of their volume. With a carry, the sums have no vwap.
        sums.notional_carry = i64::from(sums.size > 0 || !has_volume);
    }
}

/// Reads the bars of one series.
#[derive(Debug)]
pub(crate) struct StoredBars {
    rows: RowScan,
    /// The indexes of the fields.
    prices: [usize; 4],
    volume: Option<usize>,
}

impl StoredBars {
    /// Begins to read.
    ///
    /// # Errors
    /// Those of a scan, and a refusal if the table lacks a price.
    pub async fn begin(
        client: &Client,
        table: &Table,
        series: &Series,
        times: TimeRange,
    ) -> Result<Self, ClientError> {
        let mut prices = [0; 4];
        for (index, name) in prices.iter_mut().zip(PRICES) {
            *index = table.fields.index_of(name).ok_or_else(|| {
                impossible(format!(
                    "table {} has no field {name}, so its rows are no bars; read them as rows",
                    table.name
                ))
            })?;
        }
        let all = Selection { table: table.number, times, ..Selection::of(&*series.symbol) };
        let rows = RowScan::new(client.scan(all.of_rows()).await?, table.clone());
        let volume = VOLUMES.into_iter().find_map(|name| table.fields.index_of(name));
        Ok(Self { rows, prices, volume })
    }

    /// The next bars; `None` after the last ones.
    pub async fn next_page(&mut self) -> Result<Option<Vec<StoredBar>>, ClientError> {
        let Some(block) = self.rows.next_block().await? else { return Ok(None) };
        (0..block.len()).map(|row| self.bar(&block, row)).collect::<Result<_, _>>().map(Some)
    }

    fn bar(&self, block: &RowBlock, row: usize) -> Result<StoredBar, ClientError> {
        let mut prices = [None; 4];
        for (price, index) in prices.iter_mut().zip(self.prices) {
            *price = self.units(block, row, index)?;
        }
        let volume = self.volume.map(|index| self.units(block, row, index)).transpose()?;
        Ok(StoredBar { time_ns: block.times_ns[row], prices, volume: volume.flatten() })
    }

    /// A value in the units of bars.
    fn units<T: TryFrom<i128>>(
        &self,
        block: &RowBlock,
        row: usize,
        index: usize,
    ) -> Result<Option<T>, ClientError> {
        let field = &self.rows.table().fields[index];
        let value = block.fields[index].value(row, field.holds);
        let exact = || Some(value.word(FieldType::USUAL).ok()??.cast_signed().into());
        let units = match value {
            Value::Empty => return Ok(None),
            Value::Float(float) if float.is_nan() => return Ok(None),
            Value::Float(float) if float.is_finite() && float.abs() >= ROUNDED_FROM => {
                // The whole part is kept apart, so that a large volume stays exact.
                let whole = (float.trunc() as i128).checked_mul(UNITS as i128);
                let rounded = || whole?.checked_add((float.fract() * UNITS).round() as i128);
                exact().or_else(rounded)
            }
            Value::Decimal { units, decimals: decimals @ ..=9 } => {
                Some(i128::from(units) * 10i128.pow(9 - u32::from(decimals)))
            }
            _ => exact(),
        };
        units.and_then(|units| units.try_into().ok()).map(Some).ok_or_else(|| {
            impossible(format!(
                "the {} {value} of {} does not fit a bar, which has nine decimals, prices below \
                 9.2 billion and no negative volume; read the rows instead",
                field.name, block.series[0].name
            ))
        })
    }
}
