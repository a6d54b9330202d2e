//! The images in files: `TABLE-SYMBOL/EPOCH-KIND-VENUE-FIRST/TO-INDEX` in one folder.
//!
//! Any of them may be missing, torn or outdated, so nothing is synced, and a reader checks each.

use super::chain::{Image, Witness};
use super::latest_valid;
use super::series::{Choice, Unread};
use super::source::{Key, Source};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64_with_seed;
use zepto_cluster::topology::deletions::Deletion;
use zepto_cluster::view::View;
use zepto_core::fetch::SeriesKey;
use zepto_core::{Epoch, NodeId};
use zepto_market::{BookKind, IMAGE_FORMAT};

/// The ticks between two files: at least so many, and so many for each byte of the earlier one.
/// A tick takes about four bytes on the disk, so the files add a sixteenth at most.
pub const STORED_APART_TICKS_MIN: u64 = 1 << 18;
const STORED_APART_TICKS_PER_BYTE: u64 = 4;
/// No image is written to a disk with less room. The control log needs it more.
const FREE_BYTES_MIN: u64 = 1 << 30;
/// Raise it with every change of [`Image`]. The checksum of a file depends on both formats.
const FILE_FORMAT: u8 = 1;
const SEED: u64 = u16::from_be_bytes([FILE_FORMAT, IMAGE_FORMAT]) as u64;

/// The ticks that a book has when its next file is due, after that of an image.
pub fn due_ticks(after: Option<&Image>) -> u64 {
    let Some(image) = after else { return STORED_APART_TICKS_MIN };
    let bytes = image.book.bytes.len() as u64;
    image.ticks + STORED_APART_TICKS_MIN.max(bytes * STORED_APART_TICKS_PER_BYTE)
}

/// The folder of a node's images.
pub struct Files {
    pub folder: PathBuf,
    pub cluster: u128,
}

/// A file of a book.
struct Stored {
    path: PathBuf,
    /// Its image has the ticks before this time.
    to_ns: u64,
    /// The index of the log at its cut.
    index: u64,
}

impl Files {
    /// A late image of a book that ends after a time, and fits the ticks of its reader.
    pub fn latest(&self, source: &Source<'_>, after_ns: u64) -> Result<Option<Image>, Unread> {
        let mut all = stored_in(&self.of_book(&source.key)).unwrap_or_else(|error| {
            tracing::debug!(%error, "cannot list the images of a book");
            Vec::new()
        });
        all.retain(|it| after_ns < it.to_ns && it.to_ns <= source.to_ns);
        all.sort_unstable_by_key(|it| it.to_ns);
        latest_valid(&all, |stored| {
            let bytes = fs::read(&stored.path)
                .inspect_err(|error| tracing::debug!(%error, "cannot read the image of a book"));
            let image = bytes.ok().and_then(|bytes| self.decode(&source.key, &bytes));
            let Some(image) = image.filter(|it| it.book.to_ns == stored.to_ns) else {
                return Ok(None);
            };
            let is_valid = source.has_ticks_of(&image)?
                && source.series.tick_at(image.newest.position)?.as_ref().map(Witness::of)
                    == Some(image.newest);
            Ok(is_valid.then_some(image))
        })
    }

    /// Fails unless the disk has room for images.
    pub fn check_room(&self) -> io::Result<()> {
        let disk = rustix::fs::statvfs(self.folder.parent().unwrap_or(&self.folder))?;
        if disk.f_bavail.saturating_mul(disk.f_frsize) < FREE_BYTES_MIN {
            return Err(io::Error::new(
                ErrorKind::StorageFull,
                "the disk has less than 1 GiB free",
            ));
        }
        Ok(())
    }

    pub fn write(&self, source: &Source<'_>, image: &Image) -> io::Result<()> {
        self.check_room()?;
        let folder = self.of_book(&source.key);
        zepto_private::folder(&folder)?;
        let name = format!("{}-{}", image.book.to_ns, source.series.index);
        zepto_private::write(folder.join(name), self.encode(&source.key, image)?)
    }

    /// Removes the files of a book that end after a time, and up to that of its source.
    pub fn remove_after(&self, source: &Source<'_>, after_ns: u64) -> io::Result<()> {
        let all = stored_in(&self.of_book(&source.key))?;
        let mut outdated = all.iter().filter(|it| after_ns < it.to_ns && it.to_ns <= source.to_ns);
        outdated.try_for_each(|it| fs::remove_file(&it.path))
    }

    /// The choices for which a series has files.
    pub fn choices(&self, series: SeriesKey) -> io::Result<Vec<Choice>> {
        let books = entries(&self.of_series(series))?;
        Ok(books.iter().filter_map(|path| Some(key_of(series, path)?.choice)).collect())
    }

    /// Removes the files of the partitions that a node does not hold, and those that have ticks
    /// of a deletion after the index `since`.
    pub fn tidy(&self, view: &View, me: NodeId, since: u64) -> io::Result<()> {
        for of_series in entries(&self.folder)? {
            let Some([table, symbol]) = numbers(&of_series) else { continue };
            let series = (table as u16, symbol as u32);
            let held = view.placement().assignment(view.partition(series.0, series.1));
            let base_epoch = held.filter(|it| it.holds(me)).map(|it| it.base_epoch);
            for of_book in entries(&of_series)? {
                match key_of(series, &of_book) {
                    Some(key) if Some(key.base_epoch) == base_epoch => {
                        remove_deleted(view, &key, &of_book, since)?;
                    }
                    Some(_) => fs::remove_dir_all(&of_book)?,
                    None => {}
                }
            }
            remove_if_empty(&of_series)?;
        }
        Ok(())
    }

    fn encode(&self, key: &Key, image: &Image) -> io::Result<Vec<u8>> {
        let mut bytes = postcard::to_vec(image).map_err(io::Error::other)?;
        bytes.extend(self.checksum(key, &bytes));
        Ok(bytes)
    }

    fn decode(&self, key: &Key, file: &[u8]) -> Option<Image> {
        let (bytes, sum) = file.split_last_chunk()?;
        (self.checksum(key, bytes) == *sum).then(|| postcard::from_bytes(bytes).ok())?
    }

    /// It covers the cluster and the key, so that the file of another book is none of this one.
    fn checksum(&self, key: &Key, bytes: &[u8]) -> [u8; 8] {
        let name = format!("{}/{}-{}/{}", self.cluster, key.series.0, key.series.1, name_of(key));
        xxh3_64_with_seed(bytes, xxh3_64_with_seed(name.as_bytes(), SEED)).to_le_bytes()
    }

    fn of_series(&self, (table, symbol): SeriesKey) -> PathBuf {
        self.folder.join(format!("{table}-{symbol}"))
    }

    fn of_book(&self, key: &Key) -> PathBuf {
        self.of_series(key.series).join(name_of(key))
    }
}

fn remove_deleted(view: &View, key: &Key, folder: &Path, since: u64) -> io::Result<()> {
    let deletions = &view.placement().deletions;
    let concerns = |Deletion { selector, .. }: &Deletion| {
        selector.has_series(key.series.0, key.series.1)
            && selector.kinds.intersects(BookKind::needs(None))
            && selector.last_ns >= key.first_ns
    };
    let new = Vec::from_iter(deletions.after(since).filter(|(_, deletion)| concerns(deletion)));
    if new.is_empty() {
        return Ok(());
    }
    for Stored { path, to_ns, index } in stored_in(folder)? {
        if new.iter().any(|(at, deletion)| *at > index && deletion.selector.first_ns < to_ns) {
            fs::remove_file(path)?;
        }
    }
    remove_if_empty(folder)
}

fn name_of(Key { base_epoch, choice, first_ns, .. }: &Key) -> String {
    let venue = choice.venue.map(|it| it.to_string()).unwrap_or_default();
    format!("{}-{}-{venue}-{first_ns}", base_epoch.0, BookKind::code(choice.kind))
}

/// The reverse of [`name_of`].
fn key_of(series: SeriesKey, folder: &Path) -> Option<Key> {
    let [base_epoch, kind, venue, first_ns] = fields(folder)?;
    let kind = *BookKind::CHOICES.get(kind.parse::<usize>().ok()?)?;
    let venue = if venue.is_empty() { None } else { Some(venue.parse().ok()?) };
    let (base_epoch, first_ns) = (Epoch(base_epoch.parse().ok()?), first_ns.parse().ok()?);
    Some(Key { series, base_epoch, choice: Choice { kind, venue }, first_ns })
}

fn stored_in(folder: &Path) -> io::Result<Vec<Stored>> {
    let stored = |path: PathBuf| numbers(&path).map(|[to_ns, index]| Stored { path, to_ns, index });
    Ok(entries(folder)?.into_iter().filter_map(stored).collect())
}

fn fields<const N: usize>(path: &Path) -> Option<[&str; N]> {
    Vec::from_iter(path.file_name()?.to_str()?.split('-')).try_into().ok()
}

fn numbers(path: &Path) -> Option<[u64; 2]> {
    let [first, second] = fields(path)?;
    Some([first.parse().ok()?, second.parse().ok()?])
}

/// What a folder has; nothing if it does not exist.
fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(folder) {
        Ok(all) => all.map(|entry| Ok(entry?.path())).collect(),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

fn remove_if_empty(folder: &Path) -> io::Result<()> {
    match fs::remove_dir(folder) {
        Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zepto_core::Tick;
    use zepto_market::Venue;
    use zepto_store::reading::BookImage;

    fn files(cluster: u128) -> Files {
        Files { folder: "/".into(), cluster }
    }

    fn key(venue: Option<Venue>) -> Key {
        let choice = Choice { kind: Some(BookKind::Levels), venue };
        Key { series: (1, 2), base_epoch: Epoch(3), choice, first_ns: u64::MAX }
    }

    #[test]
    fn folder_names_its_book() {
        for key in [None, Venue::numbered(7), Venue::of_code(b"q")].map(key) {
            assert_eq!(key_of(key.series, &files(1).of_book(&key)), Some(key));
        }
    }

    #[test]
    fn torn_changed_or_misplaced_file_is_no_image() {
        let (book, newest) = (BookImage { to_ns: 5, bytes: vec![6; 9] }, Tick::default());
        let newest = Witness::of(&newest);
        let image = Image { book, entries: 1, ticks: 2, end: 3, holes: Vec::new(), newest };
        let own = key(None);
        let file = files(1).encode(&own, &image).unwrap();
        assert_eq!(files(1).decode(&own, &file).map(|it| it.book), Some(image.book));
        assert!(files(1).decode(&key(Venue::numbered(1)), &file).is_none());
        assert!(files(2).decode(&own, &file).is_none());
        for place in 0..file.len() {
            let mut changed = file.clone();
            changed[place] ^= 1;
            assert!(
                files(1).decode(&own, &changed).is_none()
                    && files(1).decode(&own, &file[..place]).is_none()
            );
        }
    }
}
