//! Unpacks pages within a limit. The library keeps to the size that a page claims with Snappy, zstd
//! and blocks of LZ4, but reads gzip, Brotli and frames of LZ4 to their end.

use std::io::{self, Read};
use std::sync::Arc;

use brotli_decompressor::Decompressor;
use flate2::bufread::MultiGzDecoder;
use lz4_flex::frame::FrameDecoder;
use parquet::basic::Compression;
use parquet::column::page::{Page, PageReader};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::serialized_reader::SerializedPageReader;

use super::budget::Metered;
use super::pages::Pages;

/// A page may have so many bytes whatever is claimed, in case a program has miscounted.
const PAGE_BYTES_GRANTED: u64 = 16 << 20;
const BROTLI_BUFFER_BYTES: usize = 32 << 10;

/// The unpacked pages of a column chunk with so many rows.
pub(super) fn pages(
    file: &Arc<Metered>,
    chunk: &ColumnChunkMetaData,
    rows: usize,
) -> Result<Box<dyn PageReader>> {
    let codec = chunk.compression();
    let read = |file: &Arc<Metered>, codec| {
        let chunk = chunk.clone().into_builder().set_compression(codec).build()?;
        SerializedPageReader::new(Arc::clone(file), &chunk, rows, None)
    };
    let column_bytes = u64::try_from(chunk.uncompressed_size()).unwrap_or(0);
    let metered = Arc::clone(file);
    let limited = read(file, Compression::UNCOMPRESSED)?.map(move |page| {
        unpack(page?, codec, metered.claimed().min(column_bytes).max(PAGE_BYTES_GRANTED))
    });
    let unpacked: Box<dyn Iterator<Item = Result<Page>> + Send> = match codec {
        Compression::GZIP(_) | Compression::BROTLI(_) => Box::new(limited),
        // LZ4 has three framings in Parquet. Check each page's size here, then let the library
        // detect the framing and decompress the page.
        Compression::LZ4 => {
            let mut pages = read(&file.without_charge(), codec)?;
            Box::new(limited.map_while(move |measured| {
                measured.map(drop).and_then(|()| pages.get_next_page()).transpose()
            }))
        }
        _ => Box::new(read(file, codec)?),
    };
    let metered = Arc::clone(file);
    Ok(Pages::checked(unpacked.map(move |page| metered.admit_decoding(page?, rows))))
}

fn unpack(mut page: Page, codec: Compression, limit: u64) -> Result<Page> {
    let (buf, levels) = match &mut page {
        Page::DataPageV2 { is_compressed: false, .. } => return Ok(page),
        Page::DataPageV2 { buf, def_levels_byte_len, rep_levels_byte_len, .. } => {
            (buf, *def_levels_byte_len as usize + *rep_levels_byte_len as usize)
        }
        Page::DataPage { buf, .. } | Page::DictionaryPage { buf, .. } => (buf, 0),
    };
    let short = || ParquetError::General("a page is shorter than it claims".into());
    let (levels, packed) = buf.split_at_checked(levels).ok_or_else(short)?;
    let mut plain = levels.to_vec();
    if limit > PAGE_BYTES_GRANTED {
        // Growth by doubling would exceed the budget.
        plain.reserve_exact(limit as usize + 1);
    }
    let mut append = |from: &mut dyn Read| io::copy(&mut from.take(limit + 1), &mut plain);
    let bytes = match codec {
        _ if packed.is_empty() => 0,
        Compression::GZIP(_) => append(&mut MultiGzDecoder::new(packed))?,
        Compression::BROTLI(_) => append(&mut Decompressor::new(packed, BROTLI_BUFFER_BYTES))?,
        // LZ4 data that is not a frame is in a block format, whose size the library limits.
        _ => append(&mut FrameDecoder::new(packed)).unwrap_or(0),
    };
    if bytes > limit {
        return Err(ParquetError::General("a page is larger than it claims".into()));
    }
    *buf = plain.into();
    Ok(page)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use parquet::basic::Encoding;

    use super::*;

    #[test]
    fn page_beyond_the_limit_is_refused() {
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), Default::default());
        let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
        gzip.write_all(&[0; 3]).and(lz4.write_all(&[0; 3])).unwrap();
        for (codec, packed) in [
            (Compression::GZIP(Default::default()), gzip.finish().unwrap()),
            (Compression::LZ4, lz4.finish().unwrap()),
            (Compression::BROTLI(Default::default()), vec![0x0b, 0x01, 0x80, 0, 0, 0, 0x03]),
        ] {
            let buf = packed.into();
            let encoding = Encoding::PLAIN;
            let page = Page::DictionaryPage { buf, num_values: 1, encoding, is_sorted: false };
            assert_eq!(**unpack(page.clone(), codec, 3).unwrap().buffer(), [0; 3]);
            assert!(unpack(page, codec, 2).unwrap_err().to_string().contains("larger than"));
        }
    }
}
