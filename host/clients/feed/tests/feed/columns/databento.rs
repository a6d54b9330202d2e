//! Databento's records give the same ticks in each of its formats.

use std::path::Path;

use dbn::decode::{DbnDecoder, DbnMetadata, DecodeRecordRef};
use dbn::encode::{CsvEncoder, EncodeRecordTextExt, JsonEncoder};
use dbn::{Encoding, Record};
use zepto_feed::{Direction, Options, Row};

use super::parquet::written;
use super::{open, rows};

/// The records of a file as the vendor's own library writes them.
fn encoded(dbn: &[u8], encoding: Encoding, is_pretty: bool) -> String {
    fn write(dbn: &[u8], mut encoder: impl EncodeRecordTextExt) {
        let mut decoder = DbnDecoder::new(dbn).expect("DBN");
        let names = decoder.metadata().symbol_map().expect("symbols");
        while let Some(record) = decoder.decode_record_ref().expect("a record") {
            let id = record.header().instrument_id;
            let name = names.get_for_ts(record.raw_index_ts(), id).cloned();
            encoder
                .encode_ref_with_sym(record, Some(&name.unwrap_or(id.to_string())))
                .expect("a line");
        }
    }
    let mut text = Vec::new();
    if encoding == Encoding::Csv {
        let builder = CsvEncoder::builder(&mut text).with_symbol(true);
        write(
            dbn,
            builder.use_pretty_px(is_pretty).use_pretty_ts(is_pretty).build().expect("an encoder"),
        );
    } else {
        write(dbn, JsonEncoder::new(&mut text, false, is_pretty, is_pretty));
    }
    String::from_utf8(text).expect("text")
}

/// A pretty CSV file with the types of the vendor's Parquet.
fn parquet(csv: &str) -> Vec<u8> {
    let mut lines = csv.lines().map(|line| Vec::from_iter(line.split(',').map(str::to_owned)));
    let field = |name: &String| match &**name {
        "ts_recv" | "ts_event" | "action" | "side" | "symbol" => format!("binary {name} (STRING)"),
        _ if name == "price" || name.contains("_px_") => format!("double {name}"),
        _ => format!("int64 {name}"),
    };
    let fields = Vec::from_iter(lines.next().expect("a header").iter().map(field));
    written(&Vec::from_iter(fields.iter().map(String::as_str)), &Vec::from_iter(lines), 0)
}

#[test]
fn all_formats_give_the_ticks_of_dbn() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../../shared/data");
    let folders = [folder.read_dir(), folder.join("dbn-samples").read_dir()];
    let [Ok(real), Ok(samples)] = folders else {
        return eprintln!("SKIPPED Databento's formats: there is no {}", folder.display());
    };
    let mut compared = 0;
    for path in real.chain(samples).map(|entry| entry.expect("a file").path()) {
        let name = path.file_name().expect("a name").to_string_lossy();
        if !["mbo", "mbp", "bbo", "trades"].iter().any(|schema| name.contains(schema)) {
            continue;
        }
        let dbn = zstd::decode_all(&std::fs::read(&path).expect("a file")[..]).expect("zstd");
        let forms = [Encoding::Csv, Encoding::Json].map(|it| [(it, true), (it, false)]).concat();
        let mut others = Vec::from_iter(forms.iter().map(|it| encoded(&dbn, it.0, it.1).into()));
        others.push(parquet(&encoded(&dbn, Encoding::Csv, true)));
        for depth in [false, true] {
            let read = |input: &[u8]| -> Vec<Row> {
                let options =
                    Options { depth, direction: Some(Direction::Forward), ..Options::default() };
                let read = open(input, &options).and_then(|mut feed| rows(&mut *feed));
                read.unwrap_or_else(|error| panic!("{name}: {error}"))
            };
            let expected = read(&dbn);
            for (form, found) in others.iter().map(|other| read(other)).enumerate() {
                let other = found.iter().zip(&expected).find(|(a, b)| a != b);
                assert_eq!((other, found.len()), (None, expected.len()), "{name} in form {form}");
                compared += 1;
            }
        }
    }
    assert!(compared >= 150, "{compared}");
}
