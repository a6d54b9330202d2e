//! The same rows in every form in which people and vendors save them.

use std::io::Write;

use zepto_abi::Kind;
use zepto_feed::{self as feed, Clock, Column, Found, Options, Role, Unit, Vendor};
use zepto_store::query::NO_PRICE;

use super::{TIME_NS, UNIT, error_with, open, rows, seen, seen_with, trade};

#[test]
fn spreadsheets_and_editors_change_nothing() {
    let expected = [
        trade("ABC", 77_610_000_000, 1_500_000_000, TIME_NS),
        ("ABC".into(), Kind::BID, 77 * UNIT, 0, TIME_NS + 1),
    ];
    let header = "ts_ns,symbol,kind,price,size";
    let first = format!("{TIME_NS}");
    let second = format!("{}", TIME_NS + 1);
    let plain = format!("{header}\n{first},ABC,trade,77.61,1.5\n{second},ABC,bid,77,0\n");
    let utf_16 = |text: &str, little: bool| {
        let units = text.encode_utf16();
        let bytes = |unit: u16| if little { unit.to_le_bytes() } else { unit.to_be_bytes() };
        units.flat_map(bytes).collect::<Vec<u8>>()
    };
    let marked = format!("\u{feff}{plain}");
    let variants: Vec<Vec<u8>> = vec![
        plain.clone().into(),
        marked.clone().into(),
        utf_16(&marked, true),
        utf_16(&marked, false),
        plain.replace('\n', "\r\n").into(),
        plain.replace('\n', "\n\n").into(),
        format!("{plain},,,,\n , ,\n\n").into(),
        plain.replace(',', "\t").into(),
        plain.replace(',', "|").into(),
        plain.replace(',', ", ").into(),
        plain.replace(',', ";").into(),
        plain.replace(',', ";").replace('.', ",").into(),
        plain.replace(',', "\t").replace('.', ",").into(),
        // Two files that were joined.
        plain.replace(&second, &format!("{header}\n{second}")).into(),
        plain.replace(&second, &format!("\u{feff}{header}\n{second}")).into(),
        format!("sep=;\n{}", plain.replace(',', ";").replace('.', ",")).into(),
        plain.replace(header, "TS_NS,Symbol,KIND,Price,SIZE").into(),
        plain.replace(header, "\"ts_ns\",\"symbol\",\"kind\",\"price\",\"size\"").into(),
        plain.replace("ABC", "\"ABC\"").replace("77.61", "\"77.61\"").into(),
        format!(
            "size,venue,kind,price,symbol,ts_ns\n1.5,\"X,Y\",trade,77.61,ABC,{first}\n\
             0,,bid,77,ABC,{second}\n"
        )
        .into(),
        plain.replace("77.61", "7.761e+01").replace("1.5", "1.5E0").into(),
    ];
    let titled = [
        plain.replace('\n', "\r"),
        format!("Trades of ABC, 2024\n\nDesk:,7\n{plain}"),
        format!("# time, symbol and price of each row, in UTC\n// 2 rows\n{plain}"),
        format!("\u{feff}Trades;;;;\r\n;;;;\r\n{}", plain.replace(',', ";")),
        format!("# {plain}"),
    ];
    for (number, variant) in variants.iter().chain(&titled.map(Vec::from)).enumerate() {
        assert_eq!(seen(variant), expected, "variant {number}");
    }
}

#[test]
fn gzip_and_zip_are_read() {
    let plain = format!("time,sym,price,size\n{TIME_NS},A,1,1\n").repeat(1);
    let expected = [trade("A", UNIT, UNIT as u64, TIME_NS)];
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(plain.as_bytes()).unwrap();
    let gzip = gzip.finish().unwrap();
    assert_eq!(seen(&gzip), expected);
    assert_eq!(seen([&gzip, &[0; 512][..], &gzip, &[0; 3]].concat()).len(), 2, "zeros are padding");
    let mut long = zstd::Encoder::new(Vec::new(), 1).unwrap();
    long.write_all(plain.as_bytes()).unwrap();
    let mut long = long.finish().unwrap();
    // The window of `zstd --long=31`.
    long[5] = (31 - 10) << 3;
    assert_eq!(seen(long), expected);
    let error = open(&gzip[..gzip.len() - 9], &Options::default())
        .and_then(|mut feed| rows(&mut *feed))
        .unwrap_err();
    assert!(error.to_string().contains("gzip data is cut off"), "{error}");

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("day.zip");
    let archive = |files: &[&str]| {
        let mut archive = zip::ZipWriter::new(std::fs::File::create(&path).unwrap());
        for name in files {
            archive.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
            archive.write_all(plain.as_bytes()).unwrap();
        }
        archive.finish().unwrap();
        feed::open(&path, &Options::default())
    };
    let mut feed =
        archive(&["BTCUSDT-trades-2025-01-01.csv", "__MACOSX/x", "a/.DS_Store"]).unwrap();
    assert_eq!(rows(&mut *feed).unwrap().len(), 1);
    let error = archive(&["a.csv", "b.csv"]).err().unwrap().to_string();
    assert!(error.contains("it has 2 files (a.csv, b.csv...): unpack it"), "{error}");
    let mut bytes = std::fs::read(&path).unwrap();
    while let Some(at) = bytes.windows(5).position(|name| name == b"b.csv") {
        bytes[at] = b'a';
    }
    std::fs::write(&path, bytes).unwrap();
    let error = feed::open(&path, &Options::default()).err().unwrap().to_string();
    assert!(error.contains("several files in it have the same name"), "{error}");
    assert!(archive(&[]).is_err());
}

#[test]
fn vendor_files_are_recognised() {
    let of = |symbol: &str| Options { symbol: Some(symbol.into()), ..Options::default() };
    let tardis = "exchange,symbol,timestamp,local_timestamp,id,side,price,amount\n\
                  binance,BTCUSDT,1640995200000000,1640995200100000,t1,buy,50000.0,1.0\n";
    let time = 1_640_995_200_000_000_000;
    assert_eq!(seen(tardis), [trade("BTCUSDT", 50_000 * UNIT, UNIT as u64, time)]);
    let book = "exchange,symbol,timestamp,local_timestamp,is_snapshot,side,price,amount\n\
                binance,BTCUSDT,1640995200000000,1640995200100000,false,ask,50000.0,0\n";
    assert_eq!(seen(book), [("BTCUSDT".into(), Kind::ASK, 50_000 * UNIT, 0, time)]);

    // Binance changed from milliseconds to microseconds with 2025.
    let binance = "id,price,qty,quote_qty,time,is_buyer_maker\n1,4.5,12,48.0,1735689599999,true\n\
                   2,4.5,12,48.0,1735689600010866,true\n";
    let times = [1_735_689_599_999_000_000, 1_735_689_600_010_866_000];
    let expected = times.map(|time| trade("B", 4_500_000_000, 12 * UNIT as u64, time));
    assert_eq!(seen_with(binance, &of("B")), expected);
    let spot = "1,4.5,12,54,1735689599999,True,True\n2,4.5,12,54,1735689600010866,True,True\n";
    let options = Options { vendor: Some(Vendor::Binance), ..of("B") };
    assert_eq!(seen_with(spot, &options), expected);

    let kraken = "1559347203,8552.90000,0.03190270\n1559347203.5,8552.9,1\n";
    let options = Options { vendor: Some(Vendor::Kraken), ..of("XBTUSD") };
    let found = seen_with(kraken, &options);
    assert_eq!(
        found[0],
        trade("XBTUSD", 8_552_900_000_000, 31_902_700, 1_559_347_203 * 10u64.pow(9))
    );
    assert_eq!(found[1].4, 1_559_347_203_500_000_000);

    let coinbase = "trade_id,side,size,price,time,product_id\n\
                    1,buy,0.5,61000.01,2024-08-08T23:54:13.937085768Z,BTC-USD\n";
    assert_eq!(seen(coinbase), [trade("BTC-USD", 61_000_010_000_000, 500_000_000, TIME_NS)]);

    let massive = "ticker,conditions,correction,exchange,id,participant_timestamp,price,\
                   sequence_number,sip_timestamp,size,tape,trf_id,trf_timestamp\n\
                   A,\"12,37\",0,8,5,1770810300032981000,129.79,6,1770810300033243132,100,1,0,0\n\
                   A,,8,8,5,1770810300032981000,1,6,1770810300033243132,1,1,0,0\n";
    let found = seen(massive);
    assert_eq!(found[0], trade("A", 129_790_000_000, 100 * UNIT as u64, 1_770_810_300_032_981_000));
    assert_eq!(found[1].1, Kind::OTHER, "a cancelled trade is none");

    // Trades that Binance has aggregated have two more columns.
    let aggregated = "7,4.5,12,1,3,1735689600010866,True,True\n";
    let options = Options { vendor: Some(Vendor::Binance), ..of("B") };
    assert_eq!(seen_with(aggregated, &options), expected[1..]);
}

/// The best bid and ask of quotes: kind, price, size, and whether the side is empty.
#[test]
fn vendor_quotes_are_recognised() {
    let tardis = "exchange,symbol,timestamp,local_timestamp,ask_amount,ask_price,bid_price,\
                  bid_amount\nbinance,A,1640995200000000,1640995200100000,2,11,10,1\n";
    let massive = "ticker,ask_exchange,ask_price,ask_size,bid_exchange,bid_price,bid_size,\
                   conditions,indicators,participant_timestamp,sequence_number,sip_timestamp,tape\n\
                   A,1,11,2,1,10,1,,,1640995200000000000,6,1640995200100000000,1\n\
                   A,1,0,0,1,10,1,,,1640995200000000000,7,1640995200100000000,1\n";
    let binance = "update_id,best_bid_price,best_bid_qty,best_ask_price,best_ask_qty,\
                   transaction_time,event_time\n1,10,1,11,2,1640995199999,1640995200000\n";
    let databento = "ts_recv,ts_event,rtype,publisher_id,instrument_id,action,side,depth,price,size,\
                     flags,ts_in_delta,sequence,bid_px_00,ask_px_00,bid_sz_00,ask_sz_00,bid_ct_00,\
                     ask_ct_00,symbol\n1640995200100000000,1640995200000000000,1,1,7,A,B,0,\
                     9000000000,100,0,1,5,10000000000,11000000000,1,2,1,1,A\n";
    let sampled = "ts_recv,ts_event,rtype,publisher_id,instrument_id,side,price,size,flags,sequence,\
                   bid_px_00,ask_px_00,bid_sz_00,ask_sz_00,bid_ct_00,ask_ct_00,symbol\n\
                   1640995200000000000,1640995100000000000,195,1,7,N,9000000000,100,0,5,10000000000,\
                   11000000000,1,2,1,1,A\n";
    let one = UNIT as u64;
    let expected = [(Kind::BID, 10 * UNIT, one, 0), (Kind::ASK, 11 * UNIT, 2 * one, 0)];
    let options = Options { symbol: Some("A".into()), ..Options::default() };
    for input in [tardis, massive, binance, databento, sampled] {
        let options = if input == binance { &options } else { &Options::default() };
        let mut feed = open(input, options).unwrap_or_else(|error| panic!("{error}"));
        let rows = rows(&mut *feed).unwrap_or_else(|error| panic!("{error}"));
        let seen: Vec<_> =
            rows.iter().map(|row| (row.kind, row.price, row.size, row.flags)).collect();
        assert_eq!(seen[..2], expected, "{input}");
        let time_ns = 1_640_995_200_000_000_000 - u64::from(input == sampled);
        assert_eq!(rows[0].event_time_ns, time_ns, "{input}");
        assert_eq!(seen.len(), if input == massive { 3 } else { 2 }, "{input}");
        assert!(seen.iter().skip(2).all(|row| *row == (Kind::ASK, 0, 0, NO_PRICE)), "{input}");
    }
}

/// Not every row with the price of a trade is a trade, and not every row has a quote.
#[test]
fn columns_decide_what_a_row_is() {
    let kinds = |lines: &str| {
        let found = seen(lines.replace('@', &TIME_NS.to_string()));
        found.iter().map(|row| (row.1, row.2 / UNIT)).collect::<Vec<_>>()
    };
    let mixed = "time,symbol,type,price,size\n@,A,trade,7,1\n@,A,bid,6,1\n@,A,Clear,,0\n";
    assert_eq!(kinds(mixed), [(Kind::TRADE, 7), (Kind::BID, 6), (Kind::CLEAR, 0)]);
    let exported =
        "timestamp,symbol,type,side,price,amount\n@,A,limit,buy,7,1\n@,A,market,sell,8,1\n";
    assert_eq!(kinds(exported), [(Kind::TRADE, 7), (Kind::TRADE, 8)]);
    let error = error_with(
        &format!("time,symbol,action,price,size\n{TIME_NS},A,cancel,7,1\n"),
        &Options::default(),
    );
    assert!(error.contains("--kind trade") && error.ends_with("`cancel`"), "{error}");
    let both = "time,symbol,price,size,bid,bid_size,ask,ask_size\n@,A,7,1,,,,\n@,A,,,5,1,9,1\n";
    assert_eq!(kinds(both), [(Kind::TRADE, 7), (Kind::BID, 5), (Kind::ASK, 9)]);
    let empty = format!("{}{TIME_NS},A,,,,,,\n", both.replace('@', &TIME_NS.to_string()));
    assert!(error_with(&empty, &Options::default()).contains("in.csv:4: price is empty"));
}

#[test]
fn databento_prices_have_their_scale() {
    let header = "ts_recv,ts_event,rtype,publisher_id,instrument_id,action,side,depth,price,size,\
                  flags,ts_in_delta,sequence,symbol\n";
    for (price, units) in [
        ("3702750000000", 3_702_750_000_000),
        ("1105500000", 1_105_500_000),
        ("3702.750000000", 3_702_750_000_000),
    ] {
        let line = format!("{},{TIME_NS},0,1,5482,T,B,0,{price},1,0,18,14,ESH1\n", TIME_NS + 9);
        let input = format!("{header}{line}");
        assert_eq!(seen(&input), [trade("ESH1", units, UNIT as u64, TIME_NS)]);
        let options = Options { clock: Clock::Receive, ..Options::default() };
        assert_eq!(seen_with(&input, &options)[0].4, TIME_NS + 9);
    }
    // A spreadsheet has dropped the decimals of a whole price.
    let line =
        |time: &str, price: &str| format!("{time},{time},0,1,5482,T,B,0,{price},1,0,18,14,A\n");
    let date = "2020-12-28T00:00:00.246821748Z";
    for prices in [["3702.75", "3703"], ["3703", "3702.75"]] {
        let input = format!("{header}{}{}", line(date, prices[0]), line(date, prices[1]));
        let mut found: Vec<i64> = seen(&input).iter().map(|row| row.2).collect();
        found.sort_unstable();
        assert_eq!(found, [3_702_750_000_000, 3_703_000_000_000]);
    }
    let time = TIME_NS.to_string();
    let input = format!("{header}{}{}", line(&time, "3703000000000"), line(&time, "3702.75"));
    let error = error_with(&input, &Options::default());
    assert!(error.contains("in.csv:3: price has a decimal point, but"), "{error}");
}

#[test]
fn databento_orders_begin_with_clear() {
    let header = "ts_recv,ts_event,rtype,publisher_id,instrument_id,action,side,price,size,\
                  channel_id,order_id,flags,ts_in_delta,sequence,symbol\n";
    let date = "2020-12-28T00:00:00.246821748Z";
    for (time, undefined, price) in
        [(&*TIME_NS.to_string(), "9223372036854775807", "7000000000"), (date, "", "7.000000000")]
    {
        let line = |action: char, price: &str| {
            format!("{time},{time},160,1,5482,{action},N,{price},1,0,5,8,0,0,A\n")
        };
        let input = format!("{header}{}{}", line('R', undefined), line('T', price));
        let mut feed = open(&input, &Options::default()).unwrap();
        let rows = rows(&mut *feed).unwrap();
        let found: Vec<_> = rows.iter().map(|row| (row.kind, row.price, row.flags)).collect();
        assert_eq!(found, [(Kind::CLEAR, 0, 8 | NO_PRICE), (Kind::TRADE, 7 * UNIT, 8)]);
    }
}

#[test]
fn quotes_become_ticks_when_they_change() {
    let input = format!(
        "time,symbol,bid_price,bid_size,ask_price,ask_size\n{TIME_NS},A,10,1,11,2\n\
         {TIME_NS},A,10,1,11,3\n{TIME_NS},A,,0,11,3\n"
    );
    let mut feed = open(&input, &Options::default()).unwrap();
    let rows = rows(&mut *feed).unwrap();
    let found: Vec<_> = rows.iter().map(|row| (row.kind, row.price, row.size, row.flags)).collect();
    let ten = 10 * UNIT;
    let eleven = 11 * UNIT;
    let one = UNIT as u64;
    let expected = [
        (Kind::BID, ten, one, 0),
        (Kind::ASK, eleven, 2 * one, 0),
        (Kind::ASK, eleven, 3 * one, 0),
        (Kind::BID, 0, 0, NO_PRICE),
    ];
    assert_eq!(found, expected);
}

#[test]
fn options_name_columns_and_values() {
    let column = |role, name: &str| (role, Column::from(name));
    let columns =
        vec![column(Role::Time, "When"), column(Role::Price, "3"), column(Role::Size, "n")];
    let options = Options {
        columns,
        symbol: Some("X Y".into()),
        kind: Some(Kind::FILL),
        time_unit: Some(Unit::Since1970(zepto_core::time_unit::TimeUnit::Seconds)),
        price_exponent: Some(-4),
        ..Options::default()
    };
    let found = seen_with("when,price,p,n\n1735689600,9,118600,7\n", &options);
    let time = 1_735_689_600_000_000_000;
    assert_eq!(found, [("X Y".into(), Kind::FILL, 11_860_000_000, 7 * UNIT as u64, time)]);
    let rounded = Options { round: true, ..Options::default() };
    let input = format!("ts_ns,symbol,kind,price,size\n{TIME_NS},A,trade,0.30000000000000004,1\n");
    assert_eq!(seen_with(input, &rounded)[0].2, 300_000_000);
}

#[test]
fn unclear_headers_name_the_flag() {
    let plain = Options::default();
    let cases = [
        ("time,symbol,size\n", "no column has the price: name it with --columns price=NAME"),
        ("time,price,size\n", "no column has the symbol: add --symbol NAME, or name it with"),
        ("time,symbol,price,qty,amount\n", "both `qty` and `amount` can be the size"),
        ("date,time,open\n", "no column has the symbol"),
        ("1735689600,1,2\n", "the first line has numbers and is no header: name the columns by"),
        ("time,symbol,bid,ask,ask_size\n", "a quote has no bid-size"),
        ("time,symbol,price,shares\n", "no column has the size: add --columns size=none if"),
        ("Title\ntime,symbol,cost,size\n1735689600,A,1,2\n", "no column has the price"),
        ("date,symbol,open,high,low,close,volume\n", "has bars, not ticks"),
    ];
    for (input, expected) in cases {
        let error = error_with(input, &plain);
        assert!(error.contains(expected), "{error}");
    }
    let absent = Options { columns: vec![(Role::Price, "px".into())], ..Options::default() };
    let error = error_with("time,symbol,price,size\n", &absent);
    assert!(error.contains("there is no column `px`"), "{error}");
    let mixed =
        format!("ts_ns;symbol;kind;price;size\n{TIME_NS};A;bid;1,5;1\n{TIME_NS};A;bid;1.5;1\n");
    assert!(error_with(&mixed, &plain).contains("in.csv:3: the decimal mark"));
}

#[test]
fn last_line_without_end_is_noted() {
    let input = format!("ts_ns,symbol,kind,price,size\n{TIME_NS},A,bid,1,1\n{TIME_NS},A,bid,1,1");
    let mut feed = open(input, &Options::default()).unwrap();
    assert_eq!(rows(&mut *feed).unwrap().len(), 2);
    let notes = feed.notes().to_string();
    assert!(notes.contains("line 3, the last one, has no end"), "{notes}");
}

#[test]
fn position_fits_input_with_same_beginning() {
    let lines: Vec<String> = (0..9).map(|i| format!("{},A,bid,{i},1\n", TIME_NS + i)).collect();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ticks.csv");
    let write = |lines: &[String]| {
        std::fs::write(&path, format!("ts_ns,symbol,kind,price,size\n{}", lines.concat())).unwrap();
        feed::open(&path, &Options::default()).unwrap()
    };
    let mut first = write(&lines[..4]);
    rows(&mut *first).unwrap();
    let position = first.position().unwrap();
    drop(write(&lines));
    let found = feed::Origin::furthest(&path, &Options::default(), &[position]).unwrap();
    assert_eq!(
        found,
        [Found { position, is_inside_line: false, rules: zepto_feed::Rules::Current }]
    );
    drop(write(&lines[1..]));
    assert_eq!(feed::Origin::furthest(&path, &Options::default(), &[position]).unwrap(), []);
}
