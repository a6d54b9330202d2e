//! The ticks or rows of a range as the CSV of `export`, block by block.

use crate::Subject;
use zepto_client::query::GapCheck;
use zepto_client::rows::RowScan;
use zepto_client::scan::{Scan, Selection, TimeRange};
use zepto_client::{Client, ClientError};
use zepto_export::{Lines, Text};

/// Characters of a symbol in the name of a file.
const NAME_CHARACTERS_MAX: usize = 100;

/// A file that is being read. It holds a few blocks.
#[derive(Debug)]
pub struct Download {
    /// Plain ASCII: the symbol and the range, and if the cluster is known to have lost such ticks.
    pub file_name: String,
    header: Option<String>,
    source: Source,
    gaps: GapCheck,
}

#[derive(Debug)]
enum Source {
    Ticks(Scan),
    Rows(RowScan),
}

impl Subject {
    /// Begins to read all ticks or rows of the range.
    ///
    /// # Errors
    /// Those of a scan.
    pub async fn download(&self, client: &Client) -> Result<Download, ClientError> {
        let gaps = client.check_gaps(Some(&self.series(None))).await?;
        let selection =
            Selection { table: self.table, times: self.times, ..Selection::of(&*self.symbol) };
        let source = match self.row_table(client).await? {
            Some(_) => Source::Rows(client.rows(selection).await?),
            None => Source::Ticks(client.scan(selection).await?),
        };
        let header = match &source {
            Source::Ticks(_) => Text::Csv.header(),
            Source::Rows(rows) => Text::Csv.row_header(&rows.table().fields),
        };
        let plain = |it: char| if it.is_ascii_alphanumeric() { it } else { '_' };
        let name = String::from_iter(self.symbol.chars().take(NAME_CHARACTERS_MAX).map(plain));
        let lack = if gaps.known.is_some() { "-incomplete" } else { "" };
        let file_name = format!("{name}{}{lack}.csv", range_in_name(self.times));
        Ok(Download { file_name, header: Some(header), source, gaps })
    }
}

/// Such as `-from-20240808T235700Z-to-20240808T235800Z`.
fn range_in_name(TimeRange { from_ns, to_ns }: TimeRange) -> String {
    let ends = [("from", from_ns, 0), ("to", to_ns, TimeRange::NO_END)].into_iter();
    let given = ends.filter(|(_, time_ns, none)| time_ns != none);
    let plain = |time_ns| zepto_core::text::time(time_ns).replace(['-', ':'], "");
    given.map(|(word, time_ns, _)| format!("-{word}-{}", plain(time_ns))).collect()
}

impl Download {
    /// The next lines; `None` once the file is whole.
    ///
    /// # Errors
    /// Those of a scan, and that the cluster has lost ticks meanwhile.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, ClientError> {
        if let Some(header) = self.header.take() {
            return Ok(Some(header.into()));
        }
        let bytes = match &mut self.source {
            Source::Ticks(scan) => scan.next_block().await?.map(|block| {
                let mut lines = Lines::new(Text::Csv);
                lines.block(&block);
                lines.bytes().to_vec()
            }),
            Source::Rows(rows) => rows.next_block().await?.map(|block| {
                let mut bytes = Vec::new();
                Text::Csv.rows(&rows.table().fields, &block, &mut bytes);
                bytes
            }),
        };
        if bytes.is_none()
            && let Some(gap) = self.gaps.end().await
        {
            return Err(ClientError::Failed(gap));
        }
        Ok(bytes)
    }
}
