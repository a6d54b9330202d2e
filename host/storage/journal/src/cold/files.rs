//! Reads pages and chunks for the readers of a store, on their threads.

use crate::disk::{Disk, unreadable};
use crate::format::names::{Kind, Stream, stored};
use crate::slices::catalog::FiledSlice;
use crate::slices::slice::{Part, Slice};
use crate::slices::unindexed::Unindexed;
use core::cell::RefCell;
use core::fmt;
use quick_cache::Weighter;
use quick_cache::unsync::{Cache, DefaultLifecycle};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::io::ErrorKind::NotFound;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use zepto_chunk::Chunk;
use zepto_core::PartitionId;
use zepto_core::kinds::KindSet;
use zepto_core::lock::Lock;
use zepto_store::ReadError;
use zepto_store::cold::{Bounds, Entry, Need, Opened, Outline, Reuse, SliceBounds, Slices};
use zepto_store::reading::ColumnSet;

/// The last slices of a copy that are not [`Earlier`] ones, because merges may still change them;
/// and how many there may be before more are shared.
const LATER_MIN: usize = 32;
const LATER_MAX: usize = 64;

std::thread_local! {
static CHUNK: RefCell<Chunk> = RefCell::default();
}

/// Pages and chunks by address. An address includes the checksum, so the key needs no file name.
type Cached = Cache<[u64; 2], Opened, ByBytes, BuildHasherDefault<DefaultHasher>>;

struct ByBytes;

impl Weighter<[u64; 2], Opened> for ByBytes {
    fn weight(&self, _: &[u64; 2], opened: &Opened) -> u64 {
        128 + match opened {
            Opened::Page(entries) => size_of_val(&**entries) as u64,
            Opened::Chunk(chunk) => chunk.bytes() as u64,
        }
    }
}

/// The files with the saved ticks of one store.
pub(crate) struct ColdFiles {
    disk: Arc<dyn Disk>,
    /// Index pages, and with all their columns the chunks that contain several series, or that a
    /// reader is [likely](Reuse::Likely) to continue. Other chunks are left to the kernel's page
    /// cache.
    cache: Mutex<Cached>,
    /// The files that the store or a reader may hold, by stream and number.
    held: Mutex<BTreeMap<(Stream, u64), Weak<File>>>,
    /// What the last list of each copy's slices began with.
    earlier: Mutex<BTreeMap<(Stream, PartitionId), Weak<Earlier>>>,
    /// The files in which a reader has found damage.
    pub damaged: Mutex<BTreeSet<String>>,
    /// The keys of the files that have lost their last holder.
    released: Mutex<Vec<(Stream, u64)>>,
    /// See [`Found::salvaged`](crate::Found). During a salvage, readers skip damaged chunks, which
    /// the salvage has already reported.
    salvaged: Option<BTreeSet<String>>,
    /// Wakes the checkpointer.
    pub wake: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// A file that is neither removed nor renamed by a checkpoint while this value lives. It is open
/// only during a read: a node may have 100,000.
struct File {
    /// Its key in [`ColdFiles::held`].
    key: (Stream, u64),
    name: String,
    all: Arc<ColdFiles>,
}

struct CopySlices {
    bounds: SliceBounds,
    earlier: Arc<Earlier>,
    later: Vec<HeldSlice>,
    live_bytes: u64,
}

/// The first slices of a copy, which its lists from several checkpoints share.
struct Earlier {
    bounds: SliceBounds,
    slices: Vec<HeldSlice>,
    live_bytes: u64,
}

struct HeldSlice {
    file: Arc<File>,
    slice: Slice,
}

impl ColdFiles {
    pub fn new(
        disk: Arc<dyn Disk>,
        cache_bytes: u64,
        salvaged: Option<BTreeSet<String>>,
    ) -> Arc<Self> {
        let cache = Cached::with(cache_bytes, ByBytes, <_>::default(), DefaultLifecycle::default());
        Arc::new(Self {
            disk,
            cache: cache.into(),
            held: Mutex::default(),
            earlier: Mutex::default(),
            damaged: Mutex::default(),
            released: Mutex::default(),
            salvaged,
            wake: OnceLock::new(),
        })
    }

    /// The slices of a copy in the catalog of a stream. So many of them are `unchanged` since the
    /// last call for this copy.
    pub fn slices(
        self: &Arc<Self>,
        stream: Stream,
        partition: PartitionId,
        all: &[FiledSlice],
        unchanged: usize,
    ) -> Arc<dyn Slices> {
        let mut known = self.earlier.locked();
        let known = known.entry((stream, partition)).or_default();
        let shareable = all.len().saturating_sub(LATER_MAX)..=unchanged;
        let earlier = known.upgrade().filter(|it| shareable.contains(&it.slices.len()));
        let earlier = earlier.unwrap_or_else(|| {
            let first = &all[..all.len().saturating_sub(LATER_MIN)];
            Arc::new(Earlier {
                bounds: SliceBounds::new(first.iter().map(|it| it.slice.bounds)),
                slices: self.hold(stream, first),
                live_bytes: live_bytes(first),
            })
        });
        *known = Arc::downgrade(&earlier);
        let (first, later) = all.split_at(earlier.slices.len());
        debug_assert!(first.iter().zip(&earlier.slices).all(|(it, held)| it.slice == held.slice));
        Arc::new(CopySlices {
            bounds: earlier.bounds.followed_by(later.iter().map(|it| it.slice.bounds)),
            later: self.hold(stream, later),
            live_bytes: earlier.live_bytes.saturating_add(live_bytes(later)),
            earlier,
        })
    }

    fn hold(self: &Arc<Self>, stream: Stream, all: &[FiledSlice]) -> Vec<HeldSlice> {
        let mut held = self.held.locked();
        let slices = all.iter().map(|&FiledSlice { file: number, slice, .. }| {
            let known = held.entry((stream, number)).or_default();
            let file = known.upgrade().unwrap_or_else(|| {
                let name = stream.name(Kind::Rows(number));
                let name = stored(self.salvaged.as_ref(), name);
                let file = Arc::new(File { key: (stream, number), name, all: self.clone() });
                *known = Arc::downgrade(&file);
                file
            });
            HeldSlice { file, slice }
        });
        slices.collect()
    }

    pub fn is_held(&self, stream: Stream, number: u64) -> bool {
        self.held.locked().get(&(stream, number)).is_some_and(|file| file.strong_count() > 0)
    }

    /// Whether a file has lost its last holder since the last call.
    pub fn take_released(&self) -> bool {
        let released = core::mem::take(&mut *self.released.locked());
        let mut held = self.held.locked();
        for key in &released {
            if held.get(key).is_some_and(|file| file.strong_count() == 0) {
                held.remove(key);
            }
        }
        !released.is_empty()
    }

    fn wake(&self) {
        self.wake.get().into_iter().for_each(|wake| wake());
    }
}

impl Drop for File {
    fn drop(&mut self) {
        self.all.released.locked().push(self.key);
        self.all.wake();
    }
}

impl File {
    /// Reads the bytes of `part` unchecked; fewer if the file is truncated.
    fn bytes(&self, slice: &Slice, part: Part) -> Result<Vec<u8>, ReadError> {
        let offset = slice.offset.saturating_add(part.offset.into());
        let mut bytes = Vec::new();
        self.all
            .disk
            .read_part(&self.name, offset, part.length.into(), &mut bytes)
            .map(|()| bytes)
            .or_else(|error| match error.kind() {
                NotFound => Ok(Vec::new()),
                _ => Err(match unreadable(&self.name, error) {
                    error if error.lacks_descriptor() => ReadError::NoDescriptor(error.to_string()),
                    error => ReadError::Unreadable(error.to_string()),
                }),
            })
    }

    /// The bytes of a part, if they are intact.
    fn read(&self, slice: &Slice, part: Part) -> Result<Option<Vec<u8>>, ReadError> {
        let bytes = Some(self.bytes(slice, part)?).filter(|bytes| part.matches(bytes));
        if bytes.is_none() {
            self.all.damaged.locked().insert(self.name.clone());
            self.all.wake();
        }
        Ok(bytes)
    }

    fn page(&self, slice: &Slice, part: Part) -> Result<Option<Vec<Entry>>, ReadError> {
        let entries = |part| {
            Ok::<_, ReadError>(self.read(slice, part)?.and_then(|bytes| Slice::entries(&bytes)))
        };
        if let intact @ Some(_) = entries(part)? {
            return Ok(intact);
        }
        let (pages, place) = if part == slice.index {
            (vec![slice.bounds], Some(0))
        } else {
            let root = entries(slice.index)?.unwrap_or_default();
            (
                root.iter().map(|it| it.outline.bounds).collect(),
                root.iter().position(|it| it.address == part.address()),
            )
        };
        let unindexed = Unindexed::find(slice, &self.bytes(slice, slice.chunks)?);
        let found = place
            .map(|place| unindexed.of_page(&pages, place))
            .filter(|(chunks, _)| !chunks.is_empty());
        Ok(found.map(|(chunks, hole)| chunks.into_iter().chain(hole.map(entry_of_hole)).collect()))
    }

    fn chunk(
        &self,
        slice: &Slice,
        part: Part,
        columns: ColumnSet,
    ) -> Result<Option<Opened>, ReadError> {
        let decode = |bytes: Vec<u8>| {
            CHUNK.with_borrow_mut(|it| {
                it.decode_some(&mut &bytes[..], columns).and_then(|()| it.decoded()).ok()
            })
        };
        Ok(self.read(slice, part)?.and_then(decode).map(|chunk| Opened::Chunk(chunk.into())))
    }
}

/// An entry that may have any ticks within some bounds, and cannot be opened.
fn entry_of_hole(bounds: Bounds) -> Entry {
    let outline = Outline {
        bounds,
        kinds: KindSet::ALL,
        flags: u8::MAX,
        number_bits: u8::MAX,
        summary: None,
    };
    Entry { outline, is_chunk: true, is_hole: true, address: [0; 2] }
}

fn live_bytes(slices: &[FiledSlice]) -> u64 {
    slices.iter().map(|it| it.bytes_of(it.live())).fold(0, u64::saturating_add)
}

impl CopySlices {
    fn at(&self, place: usize) -> &HeldSlice {
        let earlier = &self.earlier.slices;
        earlier.get(place).unwrap_or_else(|| &self.later[place - earlier.len()])
    }
}

impl Slices for CopySlices {
    fn bounds(&self) -> &SliceBounds {
        &self.bounds
    }

    fn bytes(&self) -> u64 {
        self.live_bytes
    }

    fn stored(&self, slice: usize, chunk: &Entry) -> Option<Vec<u8>> {
        let HeldSlice { file, slice } = self.at(slice);
        file.read(slice, Part::at(chunk.address)).ok()?
    }

    fn open(&self, slice: usize, entry: Option<&Entry>, need: Need) -> Result<Opened, ReadError> {
        let HeldSlice { file, slice } = self.at(slice);
        let (part, bounds) = entry
            .map_or((slice.index, slice.bounds), |it| (Part::at(it.address), it.outline.bounds));
        let is_chunk = entry.is_some_and(|entry| entry.is_chunk);
        let is_shared = !is_chunk || bounds.series.0 < bounds.series.1;
        let cache = &file.all.cache;
        let cached = if need.reuse == Reuse::Over && !is_shared {
            cache.locked().remove(&part.address()).map(|(_, opened)| opened)
        } else {
            cache.locked().get(&part.address()).cloned()
        };
        if let Some(opened) = cached {
            return Ok(opened);
        }
        let is_kept = is_shared || need.reuse == Reuse::Likely;
        let opened = if is_chunk {
            file.chunk(slice, part, if is_kept { ColumnSet::ALL } else { need.columns })
        } else {
            file.page(slice, part).map(|entries| Some(Opened::Page(entries?.into())))
        };
        let opened = match opened {
            Ok(None) | Err(_) if file.all.salvaged.is_some() => return Ok(Opened::Page([].into())),
            opened => opened?.ok_or(ReadError::Damaged(bounds))?,
        };
        // A page with a hole is not cached: the repaired slice has the same addresses again.
        let has_hole =
            matches!(&opened, Opened::Page(entries) if entries.iter().any(|it| it.is_hole));
        if is_kept && !has_hole {
            cache.locked().insert(part.address(), opened.clone());
        }
        Ok(opened)
    }
}

impl fmt::Debug for CopySlices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.bounds.fmt(f)
    }
}
