//! The message to a snapshot hook, and what may come with its veto.

use crate::read::{Malformed, Message};
use crate::write::Writer;
use alloc::vec::Vec;
use core::mem::offset_of;
use zepto_abi::plugin::{self as abi, MSG_BYTES, MSG_VETO};

/// The snapshot that a hook is called for: the body of `EV_SNAP_BEGIN` and similar events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Snap<'a> {
    /// Id of the snapshot.
    pub snapshot_id: u64,
    /// Index of the topology at the cut.
    pub index: u64,
    /// Ticks in the snapshot; 0 if not known yet.
    pub ticks: u64,
    /// Bytes in the snapshot; 0 if not known yet.
    pub bytes: u64,
    /// Location of the snapshot.
    pub uri: &'a str,
    /// Name of the snapshot.
    pub label: &'a str,
}

/// What hosts since ABI 1.2 tell about the same snapshot. From older ones, everything is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapDetails<'a> {
    /// Time of the cut, or of the beginning while there is no cut, in nanoseconds since 1970.
    pub cut_ns: u64,
    /// The operator who asked for it; empty if the cluster makes it by itself.
    pub asked_by: &'a str,
    /// Why it was given up.
    pub why: &'a str,
}

/// What hosts since ABI 1.3 tell about the files that their node has written, once it has. At other
/// times, and if the node has none, everything is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapFiles<'a> {
    /// The directory that has the files now. It is renamed when the snapshot is complete.
    pub directory: &'a str,
    /// Path of the manifest below that directory.
    pub manifest: &'a str,
    /// The files.
    pub files: Vec<SnapFile<'a>>,
    /// Number of files that the node has written. If it is above that of `files`, the list is cut,
    /// and only the manifest names the others.
    pub count: u32,
}

/// What hosts since ABI 1.4 tell about a complete snapshot that their node keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapKept<'a> {
    /// Name of the snapshot, such as `20261220T081500Z-close`.
    pub name: &'a str,
    /// Names the directory among those of the snapshot. Nodes that share one have the same name.
    pub folder: &'a str,
    /// Size of the manifest.
    pub manifest_bytes: u64,
}

/// A file of a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapFile<'a> {
    /// Its path below the directory of the snapshot.
    pub path: &'a str,
    /// Its XXH3 checksum of 64 bits, in hexadecimal.
    pub checksum: &'a str,
    /// Its size.
    pub bytes: u64,
}

/// What a plugin may send with its veto, since ABI 1.3. Older hosts ignore it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VetoAnswer {
    /// When the host may ask again, in nanoseconds since 1970; 0 if the plugin does not know.
    pub again_ns: u64,
}

impl<'a> Snap<'a> {
    /// Reads the message.
    ///
    /// # Errors
    /// The bytes are not such a message.
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_BYTES)?;
        Ok(Self {
            snapshot_id: fields.u64(offset_of!(abi::Snap, snapshot_id)),
            index: fields.u64(offset_of!(abi::Snap, index)),
            ticks: fields.u64(offset_of!(abi::Snap, ticks)),
            bytes: fields.u64(offset_of!(abi::Snap, bytes)),
            uri: fields.text(offset_of!(abi::Snap, uri))?,
            label: fields.text(offset_of!(abi::Snap, label))?,
        })
    }

    /// Writes the message without details.
    pub fn write(&self) -> Vec<u8> {
        self.write_with(&SnapDetails::default())
    }

    /// Writes the message without files.
    pub fn write_with(&self, details: &SnapDetails<'_>) -> Vec<u8> {
        self.write_all(details, &SnapFiles::default())
    }

    /// Writes the message.
    pub fn write_all(&self, details: &SnapDetails<'_>, files: &SnapFiles<'_>) -> Vec<u8> {
        self.write_kept(details, files, &SnapKept::default())
    }

    /// Writes the message about a snapshot that the node keeps.
    pub fn write_kept(
        &self,
        details: &SnapDetails<'_>,
        files: &SnapFiles<'_>,
        kept: &SnapKept<'_>,
    ) -> Vec<u8> {
        let mut writer = Writer::new(MSG_BYTES, size_of::<abi::Snap>());
        writer.bytes(offset_of!(abi::Snap, name), kept.name.as_bytes());
        writer.bytes(offset_of!(abi::Snap, folder), kept.folder.as_bytes());
        writer.u64(offset_of!(abi::Snap, manifest_bytes), kept.manifest_bytes);
        writer.u64(offset_of!(abi::Snap, snapshot_id), self.snapshot_id);
        writer.u64(offset_of!(abi::Snap, index), self.index);
        writer.u64(offset_of!(abi::Snap, ticks), self.ticks);
        writer.u64(offset_of!(abi::Snap, bytes), self.bytes);
        writer.bytes(offset_of!(abi::Snap, uri), self.uri.as_bytes());
        writer.bytes(offset_of!(abi::Snap, label), self.label.as_bytes());
        writer.u64(offset_of!(abi::Snap, cut_ns), details.cut_ns);
        writer.bytes(offset_of!(abi::Snap, asked_by), details.asked_by.as_bytes());
        writer.bytes(offset_of!(abi::Snap, why), details.why.as_bytes());
        files.write(&mut writer);
        writer.finish()
    }
}

impl<'a> SnapFiles<'a> {
    /// Reads the files of a message with at most `most` of them.
    ///
    /// # Errors
    /// As for [`Snap::read`], or there are more.
    pub fn read(bytes: &'a [u8], most: u32) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_BYTES)?;
        let files = fields.list(offset_of!(abi::Snap, files), most)?;
        let files = files.iter().map(|fields| {
            Ok(SnapFile {
                path: fields.text(offset_of!(abi::SnapFile, path))?,
                checksum: fields.text(offset_of!(abi::SnapFile, checksum))?,
                bytes: fields.u64(offset_of!(abi::SnapFile, bytes)),
            })
        });
        Ok(Self {
            directory: fields.text(offset_of!(abi::Snap, directory))?,
            manifest: fields.text(offset_of!(abi::Snap, manifest))?,
            files: files.collect::<Result<_, _>>()?,
            count: fields.u32(offset_of!(abi::Snap, file_count)),
        })
    }

    fn write(&self, writer: &mut Writer) {
        writer.bytes(offset_of!(abi::Snap, directory), self.directory.as_bytes());
        writer.bytes(offset_of!(abi::Snap, manifest), self.manifest.as_bytes());
        writer.u32(offset_of!(abi::Snap, file_count), self.count);
        let stride = size_of::<abi::SnapFile>();
        let first = writer.list(offset_of!(abi::Snap, files), self.files.len(), stride);
        for (i, file) in self.files.iter().enumerate() {
            let at = first + i * stride;
            writer.bytes(at + offset_of!(abi::SnapFile, path), file.path.as_bytes());
            writer.bytes(at + offset_of!(abi::SnapFile, checksum), file.checksum.as_bytes());
            writer.u64(at + offset_of!(abi::SnapFile, bytes), file.bytes);
        }
    }
}

impl<'a> SnapKept<'a> {
    /// Reads these fields of a message.
    ///
    /// # Errors
    /// As for [`Snap::read`].
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_BYTES)?;
        Ok(Self {
            name: fields.text(offset_of!(abi::Snap, name))?,
            folder: fields.text(offset_of!(abi::Snap, folder))?,
            manifest_bytes: fields.u64(offset_of!(abi::Snap, manifest_bytes)),
        })
    }
}

impl VetoAnswer {
    /// Reads the message.
    ///
    /// # Errors
    /// The bytes are not such a message.
    pub fn read(bytes: &[u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_VETO)?;
        Ok(Self { again_ns: fields.u64(offset_of!(abi::Veto, again_ns)) })
    }

    /// Writes the message.
    pub fn write(&self) -> Vec<u8> {
        let mut writer = Writer::new(MSG_VETO, size_of::<abi::Veto>());
        writer.u64(offset_of!(abi::Veto, again_ns), self.again_ns);
        writer.finish()
    }
}

impl<'a> SnapDetails<'a> {
    /// Reads the details of a message.
    ///
    /// # Errors
    /// As for [`Snap::read`].
    pub fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let fields = Message::expect(bytes, MSG_BYTES)?;
        Ok(Self {
            cut_ns: fields.u64(offset_of!(abi::Snap, cut_ns)),
            asked_by: fields.text(offset_of!(abi::Snap, asked_by))?,
            why: fields.text(offset_of!(abi::Snap, why))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_survives_round_trip() {
        let snap =
            Snap { snapshot_id: 1, index: 2, ticks: 3, bytes: 4, uri: "file:///x", label: "l" };
        assert_eq!(Snap::read(&snap.write()), Ok(snap));
        let details = SnapDetails { cut_ns: 5, asked_by: "o", why: "w" };
        let file = |path| SnapFile { path, checksum: "0f", bytes: 6 };
        let files = alloc::vec![file("ticks/x"), file("symbols/x")];
        let files = SnapFiles { directory: "/x", manifest: "m", files, count: 7 };
        let bytes = snap.write_all(&details, &files);
        assert_eq!((Snap::read(&bytes), SnapDetails::read(&bytes)), (Ok(snap), Ok(details)));
        assert_eq!(SnapFiles::read(&bytes, 2), Ok(files));
        assert_eq!(SnapFiles::read(&bytes, 1), Err(Malformed::TooMany { count: 2, most: 1 }));
        let kept = SnapKept { name: "n", folder: "f", manifest_bytes: 9 };
        let bytes = snap.write_kept(&details, &SnapFiles::default(), &kept);
        assert_eq!(SnapKept::read(&bytes), Ok(kept));
        let veto = VetoAnswer { again_ns: 8 };
        assert_eq!(VetoAnswer::read(&veto.write()), Ok(veto));
    }
}
