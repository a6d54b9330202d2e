//! Where an export goes, and in which format.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use zepto_console::failure::Failure;
use zepto_export::{ExportError, Extras, Format, Output, Text};

/// The file of an export.
#[derive(Args, Clone, Debug)]
pub struct OutputArgs {
    /// The file; - is standard output [default: -]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// The format [default: by the ending of the file; csv for a stream]
    #[arg(long, value_enum)]
    pub format: Option<FormatName>,
    /// More columns, for trades and orders
    #[arg(long, value_enum, value_name = "COLUMN,...", value_delimiter = ',')]
    pub with: Vec<ExtraName>,
}

/// The columns that come on request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ExtraName {
    /// buy or sell: what the taker of a trade did, or what an order does
    Side,
    /// The id that the source has given
    Id,
}

/// The formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FormatName {
    Csv,
    #[value(alias = "ndjson")]
    Jsonl,
    Parquet,
}

fn usage(text: &str) -> Failure {
    Failure::Usage(format!("export: {text}"))
}

impl OutputArgs {
    /// The path, unless the ticks go to standard output.
    pub(super) fn path(&self) -> Option<&Path> {
        self.output.as_deref().filter(|path| !["-", "/dev/stdout"].map(Path::new).contains(path))
    }

    pub(super) fn extras(&self) -> Extras {
        Extras {
            side: self.with.contains(&ExtraName::Side),
            id: self.with.contains(&ExtraName::Id),
        }
    }

    pub(super) fn format(&self, output: &Output, json: bool) -> Result<Format, Failure> {
        let ending = self.path().and_then(Path::extension).and_then(|ending| ending.to_str());
        let by_ending = ending.and_then(|ending| FormatName::from_str(ending, true).ok());
        let by_json = (json && self.path().is_none()).then_some(FormatName::Jsonl);
        if self.format.zip(by_json).is_some_and(|(asked, json)| asked != json) {
            return Err(usage(
                "without a file, --json means --format jsonl; leave one of them out",
            ));
        }
        let default = output.is_stream().then_some(FormatName::Csv);
        match self.format.or(by_ending).or(by_json).or(default) {
            Some(FormatName::Csv) => Ok(Format::Text(Text::Csv)),
            Some(FormatName::Jsonl) => Ok(Format::Text(Text::Json)),
            Some(FormatName::Parquet) if output.is_terminal() => {
                Err(usage("Parquet is not for a terminal; add -o FILE.parquet"))
            }
            // A stream cannot start again when the first long number appears.
            Some(FormatName::Parquet) => Ok(Format::Parquet { is_long: output.is_stream() }),
            None => Err(usage(
                "the file does not end with .csv, .jsonl or .parquet; rename it, or add --format. \
                 To compress text, pipe standard output through zstd or gzip",
            )),
        }
    }

    pub(super) async fn open(&self) -> Result<Output, Failure> {
        let path = self.path().map(Path::to_owned);
        let open = move || path.map_or_else(Output::standard, |path| Output::open(&path));
        self.on_output(open).await
    }

    /// Writes all ticks with `write`. If a number does not fit the short decimals of Parquet, it
    /// begins the file again with long ones. The outer error of `write` is one of reading.
    pub(super) async fn write<T>(
        &self,
        output: &mut Output,
        format: Format,
        write: impl AsyncFn(&Output, Format) -> Result<Result<T, ExportError>, Failure>,
    ) -> Result<T, Failure> {
        let mut written = write(output, format).await?;
        if matches!(written, Err(ExportError::LongNumber)) {
            *output = self.open().await?;
            written = write(output, Format::Parquet { is_long: true }).await?;
        }
        written.map_err(|error| self.failure(error))
    }

    /// Runs a blocking operation of the output on another thread, so that a signal ends the wait.
    pub(super) async fn on_output<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> std::io::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let done = tokio::task::spawn_blocking(work).await.unwrap_or_else(|e| Err(e.into()));
        done.map_err(|error| self.failure(error.into()))
    }

    pub(super) fn failure(&self, error: ExportError) -> Failure {
        match (error, self.path()) {
            (ExportError::Write(error), Some(path))
                if error.kind() != std::io::ErrorKind::BrokenPipe =>
            {
                Failure::failed(&format!("export: cannot write {}", path.display()), error)
            }
            (ExportError::Write(error), _) => error.into(),
            (error, _) => Failure::failed("export", error),
        }
    }
}
