//! An ordered set of prices that keeps its memory, so that a warm book allocates nothing.

/// The most prices in a run. An insertion moves at most so many.
const RUN_PRICES_MAX: usize = 128;

/// Ascending prices in short runs. No run is empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Prices {
    runs: Vec<Vec<i64>>,
    /// Runs that became empty, for reuse.
    spare: Vec<Vec<i64>>,
}

impl Prices {
    /// The lowest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &i64> {
        self.runs.iter().flatten()
    }

    #[inline]
    pub fn first(&self) -> Option<&i64> {
        self.runs.first()?.first()
    }

    #[inline]
    pub fn last(&self) -> Option<&i64> {
        self.runs.last()?.last()
    }

    /// The highest price below one.
    pub fn below(&self, price: i64) -> Option<i64> {
        let run = self.runs[..self.runs.partition_point(|run| run[0] < price)].last()?;
        run[..run.partition_point(|other| *other < price)].last().copied()
    }

    /// The lowest price above one.
    pub fn above(&self, price: i64) -> Option<i64> {
        let run = self.runs.get(self.runs.partition_point(|run| run.last() <= Some(&price)))?;
        run.get(run.partition_point(|other| *other <= price)).copied()
    }

    /// Adds a price that the set lacks.
    pub fn insert(&mut self, price: i64) {
        let index = self.run_of(price);
        if self.runs.is_empty() {
            self.runs.push(self.spare.pop().unwrap_or_default());
        }
        let run = &mut self.runs[index];
        run.insert(run.partition_point(|other| *other < price), price);
        if run.len() == RUN_PRICES_MAX {
            let mut upper = self.spare.pop().unwrap_or_default();
            upper.reserve_exact(RUN_PRICES_MAX);
            upper.extend(run.drain(RUN_PRICES_MAX / 2..));
            self.runs.insert(index + 1, upper);
        }
    }

    pub fn remove(&mut self, price: i64) {
        let index = self.run_of(price);
        let Some(run) = self.runs.get_mut(index) else { return };
        let Ok(at) = run.binary_search(&price) else { return };
        run.remove(at);
        if run.is_empty() {
            self.spare.push(self.runs.remove(index));
        }
    }

    pub fn clear(&mut self) {
        self.runs.iter_mut().for_each(Vec::clear);
        self.spare.append(&mut self.runs);
    }

    /// The index of the run in which a price belongs.
    fn run_of(&self, price: i64) -> usize {
        self.runs.partition_point(|run| run[0] <= price).saturating_sub(1)
    }
}
