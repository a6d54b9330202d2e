//! The catalog of a manifest of format 4, as a log of edits.
//!
//! A history has millions of slices, and a checkpoint changes few of them. So it writes only its
//! edits. The latest ones are in the manifest, and the earlier ones in sealed files `*.catalog`
//! that the manifest names. Applying all of them in order to an empty catalog gives the files,
//! slices and masks. The fields never change.

use crate::error::{JournalError, Result};
use crate::format::manifest::SavedFile;
use crate::format::sealed::{Unsealed, flaw_of, unseal};
use crate::slices::catalog::{Catalog, FiledSlice};
use crate::slices::window::Outside;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use zepto_core::PartitionId;
use zepto_store::Mask;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CatalogLog {
    /// The files with the earlier edits, the oldest first. Their `rows` are edits.
    pub files: Vec<SavedFile>,
    /// The latest edits.
    pub tail: Vec<Edit>,
}

/// A change of a catalog. A slice is named by its first sequence, and a mask by its place among
/// those of its copy. No edit removes a file: it goes with its last slice.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Edit {
    AddFile(SavedFile),
    AddSlice { partition: PartitionId, slice: FiledSlice },
    RemoveSlice { partition: PartitionId, first: u64 },
    SetHidden { partition: PartitionId, first: u64, hidden: u64 },
    AddMask { partition: PartitionId, mask: Mask },
    RemoveMask { partition: PartitionId, place: usize },
}

impl CatalogLog {
    /// A log of a whole catalog that needs no file.
    pub fn of(catalog: &Catalog) -> Self {
        let tail = Edit::between(&Catalog::default(), catalog, &Outside::default()).collect();
        Self { files: Vec::new(), tail }
    }

    /// The number of its edits.
    pub fn edits(&self) -> u64 {
        self.files.iter().map(|file| file.rows).fold(self.tail.len() as u64, u64::saturating_add)
    }
}

impl Edit {
    /// The edits that turn `old` into `new`, which lacks what is `outside` of it.
    pub fn between<'a>(
        old: &'a Catalog,
        new: &'a Catalog,
        outside: &'a Outside,
    ) -> impl Iterator<Item = Self> + 'a {
        let partitions = BTreeSet::from_iter(old.slices.keys().chain(new.slices.keys()).copied());
        let of_copies = partitions.into_iter().flat_map(|id| {
            let inside = &old.slices_of(id)[outside.slices_of(id)..];
            let slices = Self::of_slices(id, inside, new.slices_of(id));
            slices.into_iter().chain(Self::of_masks(id, old.masks_of(id), new.masks_of(id)))
        });
        new.files_after(old).iter().copied().map(Self::AddFile).chain(of_copies)
    }

    fn of_masks(partition: PartitionId, old: &[Mask], new: &[Mask]) -> Vec<Self> {
        let mut edits = Vec::new();
        let mut kept = 0;
        for mask in old {
            if new.get(kept) == Some(mask) {
                kept += 1;
            } else {
                edits.push(Self::RemoveMask { partition, place: kept });
            }
        }
        edits.extend(new[kept..].iter().map(|it| Self::AddMask { partition, mask: it.clone() }));
        edits
    }

    fn of_slices(partition: PartitionId, old: &[FiledSlice], new: &[FiledSlice]) -> Vec<Self> {
        let same = old.iter().zip(new).take_while(|(old, new)| old == new).count();
        let old = &old[same..];
        let new = &new[same..];
        let find = |all: &[FiledSlice], one: &FiledSlice| {
            let found = all[place_of(all, first_of(one)).ok()?];
            ((found.file, found.slice) == (one.file, one.slice)).then_some(found)
        };
        // The last one goes first, so that a reader need not shift the others.
        let removed = old.iter().rev().filter(|one| find(new, one).is_none());
        let mut edits =
            Vec::from_iter(removed.map(|it| Self::RemoveSlice { partition, first: first_of(it) }));
        for slice in new {
            let known = find(old, slice);
            edits.extend(known.is_none().then_some(Self::AddSlice { partition, slice: *slice }));
            if known.map_or(0, |known| known.hidden) != slice.hidden {
                let first = first_of(slice);
                edits.push(Self::SetHidden { partition, first, hidden: slice.hidden });
            }
        }
        edits
    }

    /// Reads the edits of a file, from either of its copies that has the checksum in the manifest.
    pub fn read_all(name: &str, file: &SavedFile, bytes: &[u8]) -> Result<Unsealed<Vec<Self>>> {
        if file.matches(bytes) {
            return unseal(name, bytes);
        }
        let (first, second) = bytes.split_at(bytes.len().min(file.bytes as usize / 2));
        let intact = [first, second].map(|it| it.repeat(2)).into_iter().find(|it| file.matches(it));
        let intact = intact.ok_or_else(|| JournalError::damaged(name, "its checksum is wrong"))?;
        Ok(Unsealed { flaw: Some(flaw_of(name)), ..unseal(name, &intact)? })
    }

    /// Applies edits from the file `name`. [Prune](Catalog::prune) the catalog after the last file.
    pub fn apply_all(name: &str, edits: &[Self], catalog: &mut Catalog) -> Result<()> {
        let applied = edits.iter().try_for_each(|edit| edit.apply(catalog));
        applied.ok_or_else(|| JournalError::damaged(name, "its edits do not fit the catalog"))
    }

    fn apply(&self, Catalog { files, slices, masks, .. }: &mut Catalog) -> Option<()> {
        match *self {
            Self::AddFile(file) if files.last().is_some_and(|it| it.number >= file.number) => {
                return None;
            }
            Self::AddFile(file) => files.push(file),
            Self::AddSlice { partition, slice } => {
                let all = slices.entry(partition).or_default();
                all.insert(place_of(all, first_of(&slice)).err()?, slice);
            }
            Self::RemoveSlice { partition, first } => {
                let all = slices.get_mut(&partition)?;
                all.remove(place_of(all, first).ok()?);
            }
            Self::SetHidden { partition, first, hidden } => {
                let all = slices.get_mut(&partition)?;
                let place = place_of(all, first).ok()?;
                all[place].hidden = hidden;
            }
            Self::AddMask { partition, ref mask } => {
                masks.entry(partition).or_default().push(mask.clone());
            }
            Self::RemoveMask { partition, place } => {
                masks.get_mut(&partition).filter(|all| place < all.len())?.remove(place);
            }
        }
        Some(())
    }
}

fn first_of(filed: &FiledSlice) -> u64 {
    filed.slice.sequences().start
}

fn place_of(all: &[FiledSlice], first: u64) -> core::result::Result<usize, usize> {
    all.binary_search_by_key(&first, first_of)
}
