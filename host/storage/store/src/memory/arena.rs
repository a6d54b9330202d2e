//! Memory for columns: regions of 2 MiB, on huge pages where the system has them, split into blocks
//! of powers of two.
//!
//! Consecutive ticks usually belong to different series, and each series writes to a few cache
//! lines. With small pages, nearly every write would also miss the TLB, and each new page would
//! cost a fault for a hundred rows. Blocks are halved until they fit and joined again when both
//! halves are free (the buddy system; Knuth, The Art of Computer Programming, 2.5). The arena keeps
//! its regions until it is dropped: memory that retention frees is reused, and the system need not
//! clear it again.
//!
//! Regions are cut from large mappings. A process may have only 65,530 mappings, and the allocator
//! would need two for each region. It would also touch the padding before each region, which then
//! takes a huge page of its own where these are always on.
//!
//! The writer takes blocks, and the last holder of a segment returns them, possibly on another
//! thread. Hence the lock. A block is taken at most once in sixteen rows.
//!
//! Another thread may prepare regions: it takes one that was never used, writes to each page, and
//! adds it to the free blocks. It holds the lock neither for a fault nor for a system call. A fault
//! is also the shortest time for which the system can lock the address space.

use std::collections::BTreeSet;
use std::ops::Range;
use std::ptr::{self, NonNull};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread::Thread;

use rustix::mm::{Advice, MapFlags, ProtFlags, madvise, mmap_anonymous, munmap};
use zepto_core::lock::Lock;

/// Bytes of a region: a huge page, and the largest block.
const REGION_BYTES: usize = 2 << 20;
/// Bytes of a mapping. Its regions take no memory before they are used.
const MAPPING_BYTES: usize = 64 << 20;
/// The most regions that are prepared ahead of the writer.
const AHEAD_REGIONS_MAX: usize = 8;
/// Bytes of the smallest page.
const PAGE_BYTES: usize = 4 << 10;
/// Bytes of the smallest block: a cache line.
const BLOCK_BYTES_MIN: usize = 64;
/// Number of block sizes.
const ORDERS: usize = (REGION_BYTES / BLOCK_BYTES_MIN).ilog2() as usize + 1;

/// Memory for the exclusive use of its holder, until it is returned to its arena. It begins on a
/// cache line and is not initialised.
#[derive(Debug)]
pub(crate) struct Block {
    start: NonNull<u8>,
    order: u8,
}

impl Block {
    /// Size of the block for at least `bytes`.
    pub(crate) const fn bytes_for(bytes: usize) -> usize {
        BLOCK_BYTES_MIN << order_of(bytes)
    }

    /// The block that had this start and size.
    ///
    /// # Safety
    /// It must have been dropped without being returned, and not been made again since.
    pub(crate) unsafe fn at(start: NonNull<u8>, bytes: usize) -> Self {
        Self { start, order: order_of(bytes) as u8 }
    }

    pub(crate) fn start(&self) -> NonNull<u8> {
        self.start
    }

    pub(crate) fn bytes(&self) -> usize {
        BLOCK_BYTES_MIN << self.order
    }
}

const fn order_of(bytes: usize) -> usize {
    bytes.div_ceil(BLOCK_BYTES_MIN).next_power_of_two().ilog2() as usize
}

#[derive(Debug, Default)]
pub(crate) struct Arena {
    free: Mutex<Free>,
    /// The thread that prepares regions.
    preparer: OnceLock<Thread>,
}

/// The memory of an arena that nobody holds.
#[derive(Debug, Default)]
struct Free {
    /// Blocks by order, as addresses. The addresses of two buddies differ in one bit.
    blocks: [BTreeSet<usize>; ORDERS],
    /// The regions of the newest mapping that were never used. They are taken last.
    unused: Range<usize>,
    /// Number of regions that were ever used or prepared.
    regions: usize,
}

impl Free {
    /// The address of a region that was never used.
    fn new_region(&mut self) -> Option<usize> {
        if self.unused.is_empty() {
            // Under a limit of the address space, a single region may still fit.
            self.unused = map(MAPPING_BYTES).or_else(|| map(REGION_BYTES))?;
        }
        let address = self.unused.start;
        self.unused.start += REGION_BYTES;
        self.regions += 1;
        Some(address)
    }

    /// Whether too few whole regions are ready. A small arena wants only as many as it uses.
    fn is_short(&self) -> bool {
        let ready = self.blocks[ORDERS - 1].len();
        ready < (self.regions - ready).min(AHEAD_REGIONS_MAX)
    }

    /// Bytes of the free blocks.
    fn bytes(&self) -> usize {
        (0..ORDERS).map(|order| self.blocks[order].len() * (BLOCK_BYTES_MIN << order)).sum()
    }
}

impl Arena {
    /// Takes a block of at least `bytes`. `None` if that is more than a region, or if the system is
    /// out of memory.
    pub(crate) fn take(&self, bytes: usize) -> Option<Block> {
        let order = order_of(bytes);
        if order >= ORDERS {
            return None;
        }
        let mut free = self.free.locked();
        let found = (order..ORDERS).find_map(|from| Some((from, free.blocks[from].pop_first()?)));
        let (mut from, address) = match found {
            Some(found) => found,
            None => (ORDERS - 1, free.new_region()?),
        };
        let is_short = from == ORDERS - 1 && free.is_short();
        while from > order {
            from -= 1;
            free.blocks[from].insert(address + (BLOCK_BYTES_MIN << from));
        }
        drop(free);
        if is_short && let Some(preparer) = self.preparer.get() {
            preparer.unpark();
        }
        let start = NonNull::new(ptr::with_exposed_provenance_mut(address))?;
        Some(Block { start, order: order as u8 })
    }

    /// Returns a block to the arena.
    pub(crate) fn give_back(&self, block: Block) {
        let mut free = self.free.locked();
        let mut address = block.start.as_ptr().addr();
        let mut order = usize::from(block.order);
        while order < ORDERS - 1
            && free.blocks[order].remove(&(address ^ (BLOCK_BYTES_MIN << order)))
        {
            address &= !(BLOCK_BYTES_MIN << order);
            order += 1;
        }
        free.blocks[order].insert(address);
    }

    /// Unparks this thread whenever the writer begins a region and too few others are ready.
    pub(crate) fn wake_when_short(&self, preparer: Thread) {
        self.preparer.get_or_init(|| preparer);
    }

    /// Makes one more region ready, if one is wanted and the free blocks stay within `room` bytes.
    /// Returns whether it got any further.
    pub(crate) fn prepare_region(&self, room: u64) -> bool {
        let mut free = self.free.locked();
        // The writer may begin another region meanwhile.
        if !free.is_short() || (free.bytes() + 2 * REGION_BYTES) as u64 > room {
            return false;
        }
        if free.unused.is_empty() {
            drop(free);
            return self.map_ahead();
        }
        let Some(region) = free.new_region() else { return false };
        drop(free);
        self.touch(region);
        true
    }

    /// Writes to each page of a region that was never used, and adds it to the free blocks.
    fn touch(&self, region: usize) {
        for page in (region..region + REGION_BYTES).step_by(PAGE_BYTES) {
            // SAFETY: the region is mapped, and no other thread has it before it is a free block.
            unsafe { ptr::with_exposed_provenance_mut::<u8>(page).write_volatile(0) };
        }
        self.free.locked().blocks[ORDERS - 1].insert(region);
    }

    /// An arena with so many bytes ready. `None` if the system refuses them.
    pub(crate) fn prefaulted(bytes: u64) -> Option<Self> {
        let arena = Self::default();
        for _ in 0..bytes / REGION_BYTES as u64 {
            let region = arena.free.locked().new_region()?;
            arena.touch(region);
        }
        Some(arena)
    }

    /// Takes over the ready regions of another arena.
    pub(crate) fn adopt(&self, other: &Self) {
        let mut free = self.free.locked();
        let ready = &mut other.free.locked().blocks[ORDERS - 1];
        free.regions += ready.len();
        free.blocks[ORDERS - 1].append(ready);
    }

    /// Returns a ready region to the system, if the free blocks exceed `room` bytes by that much.
    pub(crate) fn release_region(&self, room: u64) -> bool {
        let mut free = self.free.locked();
        if (free.bytes() as u64).saturating_sub(room) < REGION_BYTES as u64 {
            return false;
        }
        let Some(region) = free.blocks[ORDERS - 1].pop_last() else { return false };
        free.regions -= 1;
        drop(free);
        // SAFETY: the region was free, and is in no list any more.
        unsafe { unmap(region..region + REGION_BYTES) };
        true
    }

    /// Maps further regions, unless the writer does so first. False if the system refuses.
    fn map_ahead(&self) -> bool {
        let Some(mut mapping) = map(MAPPING_BYTES) else { return false };
        let mut free = self.free.locked();
        if free.unused.is_empty() {
            std::mem::swap(&mut free.unused, &mut mapping);
        }
        drop(free);
        // SAFETY: the range is empty, or it was just mapped and went nowhere else.
        unsafe { unmap(mapping) };
        true
    }
}

/// Maps whole regions, each aligned to its size, and returns their addresses.
fn map(bytes: usize) -> Option<Range<usize>> {
    let access = ProtFlags::READ | ProtFlags::WRITE;
    let padded = bytes + REGION_BYTES;
    // SAFETY: the system chooses addresses that nothing uses.
    let mapped = unsafe { mmap_anonymous(ptr::null_mut(), padded, access, MapFlags::PRIVATE) };
    let first = mapped.ok()?.expose_provenance();
    // New mappings lie below earlier ones. Without a gap above, the system joins them.
    let start = (first + REGION_BYTES) & !(REGION_BYTES - 1);
    for padding in [first..start, start + bytes..first + padded] {
        // SAFETY: the padding was just mapped, and its addresses go nowhere else.
        unsafe { unmap(padding) };
    }
    // SAFETY: the advice concerns whole pages that were just mapped and are not used yet, and it
    // changes no contents. Systems without huge pages refuse it; small pages work too.
    unsafe { madvise(ptr::with_exposed_provenance_mut(start), bytes, Advice::LinuxHugepage) }.ok();
    Some(start..start + bytes)
}

/// Returns memory to the system. If the system refuses, the memory stays mapped and unused.
///
/// # Safety
/// The addresses must be whole pages from [`map`] that nothing uses any more.
unsafe fn unmap(addresses: Range<usize>) {
    if !addresses.is_empty() {
        // SAFETY: guaranteed by the caller.
        unsafe { munmap(ptr::with_exposed_provenance_mut(addresses.start), addresses.len()) }.ok();
    }
}

impl Drop for Arena {
    fn drop(&mut self) {
        // Every holder of a block also holds the arena, so all blocks are back and joined to whole
        // regions. (A leaked block would keep its region.)
        let free = self.free.get_mut().unwrap_or_else(PoisonError::into_inner);
        let regions = free.blocks[ORDERS - 1].iter().map(|start| *start..start + REGION_BYTES);
        for addresses in regions.chain([free.unused.clone()]) {
            // SAFETY: the addresses come from `map`: regions are aligned to their size, so only two
            // halves of the same region are ever joined. Each is free, and in the list once.
            unsafe { unmap(addresses) };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn block_size_is_power_of_two() {
        let sizes = [1, 64, 65, 29 * 16, 29 * 1024, REGION_BYTES].map(Block::bytes_for);
        assert_eq!(sizes, [64, 64, 128, 512, 32 << 10, REGION_BYTES]);
        let arena = Arena::default();
        assert!(arena.take(REGION_BYTES + 1).is_none());
        let whole = arena.take(REGION_BYTES).unwrap();
        assert_eq!(whole.bytes(), REGION_BYTES);
        arena.give_back(whole);
    }

    #[test]
    fn used_region_is_taken_before_an_unused_one() {
        let arena = Arena::default();
        let take = |_| arena.take(REGION_BYTES).unwrap();
        let mut held: Vec<Block> = (0..=MAPPING_BYTES / REGION_BYTES).map(take).collect();
        let first = held[0].start();
        arena.give_back(held.swap_remove(0));
        held.push(take(0));
        assert_eq!(held.last().unwrap().start(), first);
        held.into_iter().for_each(|block| arena.give_back(block));
    }

    proptest! {
        /// Free blocks join to whole regions again.
        #[test]
        fn blocks_never_overlap(
            steps in prop::collection::vec((0usize..64, 1usize..40_000), 1..200)
        ) {
            let arena = Arena::default();
            let mut held: Vec<Block> = Vec::new();
            for (pick, bytes) in steps {
                if pick % 3 == 0 && !held.is_empty() {
                    arena.give_back(held.swap_remove(pick % held.len()));
                    continue;
                }
                let block = arena.take(bytes).unwrap();
                prop_assert!(block.bytes() >= bytes && block.bytes() < 2 * bytes.max(64));
                let range = |b: &Block| {
                    let start = b.start().as_ptr().addr();
                    start..start + b.bytes()
                };
                prop_assert_eq!(range(&block).start % BLOCK_BYTES_MIN, 0);
                for other in &held {
                    let (a, b) = (range(&block), range(other));
                    prop_assert!(a.end <= b.start || b.end <= a.start);
                }
                held.push(block);
            }
            held.into_iter().for_each(|block| arena.give_back(block));
            let free = arena.free.lock().unwrap();
            prop_assert!(free.blocks[..ORDERS - 1].iter().all(BTreeSet::is_empty));
        }
    }
}
