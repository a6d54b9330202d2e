//! Sorts more records than memory holds: sorted runs go to one temporary file, and are merged.

use core::cmp::Reverse;
use core::ops::Range;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{BufWriter, Result, Write as _};
use std::os::unix::fs::FileExt as _;

/// Bytes of a run.
const RUN_BYTES: usize = if cfg!(test) { 4 << 10 } else { 8 << 20 };
/// Records that are read from a run at a time.
const READ_RECORDS: usize = 64;

/// Takes records of `N` words.
#[derive(Debug, Default)]
pub(super) struct Sorter<const N: usize> {
    records: Vec<[u64; N]>,
    file: Option<File>,
    runs: Vec<Run<N>>,
}

#[derive(Debug)]
struct Run<const N: usize> {
    /// Its next records, the last one first.
    buffered: Vec<[u64; N]>,
    /// The bytes of the others in the file.
    unread: Range<u64>,
}

impl<const N: usize> Sorter<N> {
    pub fn push(&mut self, record: [u64; N]) -> Result<()> {
        if size_of_val(&self.records[..]) >= RUN_BYTES {
            self.write_run()?;
        }
        self.records.push(record);
        Ok(())
    }

    fn write_run(&mut self) -> Result<()> {
        let file = self.file.take().map_or_else(tempfile::tempfile, Ok)?;
        let mut writer = BufWriter::with_capacity(RUN_BYTES / 32, self.file.insert(file));
        let start = self.runs.last().map_or(0, |run| run.unread.end);
        let unread = start..start + size_of_val(&self.records[..]) as u64;
        self.runs.push(Run { buffered: Vec::new(), unread });
        self.records.sort_unstable();
        for record in self.records.drain(..) {
            writer.write_all(record.map(u64::to_ne_bytes).as_flattened())?;
        }
        writer.flush()
    }

    pub fn finish(self) -> Result<Sorted<N>> {
        let Self { mut records, file, mut runs } = self;
        records.sort_unstable_by(|a, b| b.cmp(a));
        runs.push(Run { buffered: records, unread: 0..0 });
        let mut heads = BinaryHeap::new();
        for (index, run) in runs.iter_mut().enumerate() {
            heads.extend(run.pop(file.as_ref())?.map(|record| Reverse((record, index))));
        }
        Ok(Sorted { file, runs, heads })
    }
}

impl<const N: usize> Run<N> {
    fn pop(&mut self, file: Option<&File>) -> Result<Option<[u64; N]>> {
        if let Some(file) = file.filter(|_| self.buffered.is_empty()) {
            let left = (self.unread.end - self.unread.start) as usize / size_of::<[u64; N]>();
            let records = &mut [[[0; 8]; N]; READ_RECORDS][..left.min(READ_RECORDS)];
            file.read_exact_at(records.as_flattened_mut().as_flattened_mut(), self.unread.start)?;
            self.unread.start += size_of_val(records) as u64;
            self.buffered.extend(records.iter().rev().map(|words| words.map(u64::from_ne_bytes)));
        }
        Ok(self.buffered.pop())
    }
}

/// Gives the records, the lowest first.
#[derive(Debug)]
pub(super) struct Sorted<const N: usize> {
    file: Option<File>,
    runs: Vec<Run<N>>,
    /// The next record of each run.
    heads: BinaryHeap<Reverse<([u64; N], usize)>>,
}

impl<const N: usize> Sorted<N> {
    pub fn pop(&mut self) -> Result<Option<[u64; N]>> {
        self.pop_if(|_| true)
    }

    pub fn pop_if(&mut self, accepts: impl Fn(&[u64; N]) -> bool) -> Result<Option<[u64; N]>> {
        let Some(mut head) = self.heads.peek_mut().filter(|head| accepts(&head.0.0)) else {
            return Ok(None);
        };
        let Reverse((record, index)) = *head;
        match self.runs[index].pop(self.file.as_ref())? {
            Some(next) => *head = Reverse((next, index)),
            None => drop(std::collections::binary_heap::PeekMut::pop(head)),
        }
        Ok(Some(record))
    }
}
