//! The files `symbols-N`: the names of the symbols, in case the control log is lost or older than
//! the journal. They may lack the newest ones.
//!
//! File N is a sealed list of the names from id N × [`FILE_NAMES`] on.

use crate::disk::{Disk, Stamp};
use crate::error::{JournalError, Result};
use crate::format::sealed::{is_intact, seal, unseal, unseal_with};
use core::ops::Range;
use zepto_core::decoding;

/// Names in a file. The last file has fewer, and is replaced when there are more.
pub(crate) const FILE_NAMES: u32 = 1 << 14;
/// The format in the seal of these files, whose bytes have never changed.
const FORMAT: u32 = 1;

/// The names of a control log.
pub trait LoggedNames {
    /// The name of an id.
    fn name(&self, id: u32) -> String;

    /// Whether the ids from `first` on have these names. It must be fast for many.
    fn are(&self, first: u32, names: &[&str]) -> bool;
}

/// For each file that this incarnation has written or compared: the end of its ids.
#[derive(Default)]
pub(crate) struct SymbolFiles(Vec<Option<(u32, Stamp)>>);

fn file_name(number: u32) -> String {
    format!("symbols-{number}")
}

impl SymbolFiles {
    /// Writes the files that lack some of the first `count` names, or are gone.
    pub fn save(
        &mut self,
        disk: &(dyn Disk + 'static),
        count: u32,
        name_of: &dyn Fn(u32) -> String,
    ) -> Result<()> {
        self.0.resize(count.div_ceil(FILE_NAMES) as usize, None);
        for (number, saved) in (0..).zip(&mut self.0) {
            let name = file_name(number);
            let first = number * FILE_NAMES;
            let end = count.min(first + FILE_NAMES);
            if let Some((_, stamp)) = saved.filter(|(saved, _)| *saved == end)
                && disk.find(&name, stamp)?.is_some()
            {
                continue;
            }
            let bytes = seal(&name, FORMAT, &Vec::from_iter((first..end).map(name_of)))?;
            let is_same = saved.is_none() && disk.read(&name).is_ok_and(|found| found == bytes);
            let stamp = if is_same { disk.stamp(&name) } else { disk.replace(&name, &bytes) };
            *saved = Some((end, stamp?));
        }
        Ok(())
    }

    /// See [`Found::later_symbols`](crate::Found::later_symbols). [`Self::save`] need not read the
    /// files again that are full and right.
    pub fn compare(
        &mut self,
        disk: &(dyn Disk + 'static),
        known: u32,
        logged: &dyn LoggedNames,
    ) -> Result<Vec<String>> {
        self.0.clear();
        let mut later = Vec::new();
        for number in 0.. {
            let end = (number + 1) * FILE_NAMES;
            let stamp = if end <= known { stamp_if_right(disk, number, logged) } else { None };
            self.0.push(stamp.map(|stamp| (end, stamp)));
            if stamp.is_some() {
                continue;
            }
            let names = read_intact(disk, number)?;
            let is_last = names.len() != FILE_NAMES as usize && end > known;
            for (id, own) in (number * FILE_NAMES..).zip(names) {
                match (id < known).then(|| logged.name(id)) {
                    None => later.push(own),
                    Some(other) if other != own => {
                        return Err(JournalError::Renamed { own, other });
                    }
                    Some(_) => {}
                }
            }
            if is_last {
                break;
            }
        }
        Ok(later)
    }

    /// Reads the files, and returns those that are damaged. The next save writes them again.
    pub fn scrub(&mut self, disk: &(dyn Disk + 'static)) -> Result<Vec<String>> {
        let mut damaged = Vec::new();
        for (number, saved) in (0..).zip(&mut self.0).filter(|(_, saved)| saved.is_some()) {
            let name = file_name(number);
            if !disk.is_sound(&name, is_intact)? {
                *saved = None;
                damaged.push(name);
            }
        }
        Ok(damaged)
    }
}

/// The stamp of a file that is full and intact, and has the names of the log. The caller reads any
/// other file again, and so finds what is wrong with it.
fn stamp_if_right(
    disk: &(dyn Disk + 'static),
    number: u32,
    logged: &dyn LoggedNames,
) -> Option<Stamp> {
    let name = file_name(number);
    let stamp = disk.stamp(&name).ok()?;
    let compared = unseal_with(&name, &disk.read(&name).ok()?, |_, body| {
        let names: Vec<&str> = decoding::first(body)?;
        Ok(names.len() == FILE_NAMES as usize && logged.are(number * FILE_NAMES, &names))
    });
    compared.is_ok_and(|it| it.value && it.flaw.is_none()).then_some(stamp)
}

/// The names in a file.
pub(crate) fn read(disk: &(dyn Disk + 'static), number: u32) -> Result<Vec<String>> {
    let name = file_name(number);
    Ok(unseal(&name, &disk.read(&name)?)?.value)
}

/// Like [`read`], but returns no names if the file is missing or damaged.
pub(crate) fn read_intact(disk: &(dyn Disk + 'static), number: u32) -> Result<Vec<String>> {
    match read(disk, number) {
        Err(JournalError::Damaged { .. }) => Ok(Vec::new()),
        read => read,
    }
}

/// What a symbol is called whose name is lost.
pub fn placeholder_name(id: u32) -> String {
    format!("#{id}")
}

/// Writes a placeholder name for each id in `ids` that has no name in the files. `name_of` knows
/// all lower ids. Returns the first id with a placeholder. No name in a file changes.
pub(crate) fn add_placeholders(
    disk: &(dyn Disk + 'static),
    ids: Range<u32>,
    name_of: &dyn Fn(u32) -> String,
) -> Result<Option<u32>> {
    let files = (0..ids.end.div_ceil(FILE_NAMES)).map(|number| read_intact(disk, number));
    let files = files.collect::<Result<Vec<_>>>()?;
    let saved = |id: u32| files.get((id / FILE_NAMES) as usize)?.get((id % FILE_NAMES) as usize);
    let Some(first) = ids.clone().find(|id| saved(*id).is_none()) else { return Ok(None) };
    // The last file is written as a whole, and may have later names.
    let later = (ids.end..).map_while(saved).count() as u32;
    SymbolFiles::default().save(disk, ids.end + later, &|id| match saved(id) {
        Some(name) => name.clone(),
        None if id < ids.start => name_of(id),
        None => placeholder_name(id),
    })?;
    Ok(Some(first))
}
