//! The files of each vendor, with their headers and made-up rows.

use zepto_feed::{Options, Vendor};

use super::{error_with, lines, named, of_vendor, refused};

#[test]
fn taq_has_days_suffixes_corrections_and_the_zone_of_new_york() {
    let trades = "DATE,TIME_M,EX,SYM_ROOT,SYM_SUFFIX,TR_SCOND,SIZE,PRICE,TR_CORR\n\
                  2024-08-09,9:31:00.25,Q,BRK,B,@,10,431.5,00\n\
                  20240109,15:00:00.000000007,P,BRK,B,@,20,362,01\n\
                  2024/01/09,15:00:01,P,BRK,,@,30,1,08\n";
    let expected = [
        "2024-08-09T13:31:00.25Z BRK.B trade 431.5 10",
        "2024-01-09T20:00:00.000000007Z BRK.B trade 362 20",
        "2024-01-09T20:00:01Z BRK other 1 30",
    ];
    for columns in ["", "symbol=SYM_ROOT", "time=DATE+TIME_M"] {
        assert_eq!(lines(trades, &named(columns, "")), expected);
    }
    let best = "date,time_m,time_m_nano,ex,sym_root,best_bid,best_ask,best_bidsizeshares,\
                best_asksizeshares\n2024-08-09,09:30:00.000001,5,Q,A,1,2,3,4\n\
                2024-08-09,09:30:01,0,P,A,1,2,3,4\n";
    let expected = ["00.000001005Z A bid 1 3", "00.000001005Z A ask 2 4", "01Z A bid 1 3"];
    let expected = expected.map(|rest| format!("2024-08-09T13:30:{rest}"));
    assert_eq!(lines(best, &Options::default()), expected);
}

#[test]
fn quotes_of_named_exchanges_are_not_one_book() {
    let quotes = "DATE,TIME_M,EX,BID,BIDSIZ,ASK,ASKSIZ,QU_CANCEL,SYM_ROOT\n\
                  2024-08-09,9:30:00,K,5,1,0,0,,A\n2024-08-09,9:30:01,P,7,1,8,1,B,A\n";
    let of_names = quotes.replace(",K,", ",EDGX,").replace(",P,", ",ARCA,");
    refused(of_names, &Options::default(), "--columns symbol=EX+SYM_ROOT");
    let expected = ["2024-08-09T13:30:00Z K:A bid 5 1", "2024-08-09T13:30:00Z K:A ask none"];
    assert_eq!(lines(quotes, &named("symbol=EX+SYM_ROOT", "")), expected);
}

#[test]
fn daily_taq_needs_its_date() {
    let trades = "Time|Exchange|Symbol|Sale Condition|Trade Volume|Trade Price\n\
                  143000000000042|T|SPY|@|7|530.25\nEND|20240809|1|||\n";
    assert!(error_with(trades, &Options::default()).contains("--date 2024-08-08"));
    let options = Options { date: "2024-08-09".parse().ok(), ..Options::default() };
    assert_eq!(lines(trades, &options), ["2024-08-09T18:30:00.000000042Z SPY trade 530.25 7"]);
}

#[test]
fn metatrader_leaves_unchanged_sides_empty() {
    let export = "<DATE>\t<TIME>\t<BID>\t<ASK>\t<LAST>\t<VOLUME>\t<FLAGS>\r\n\
                  2024.08.09\t04:00:00.1\t1.5\t1.7\t\t\t6\r\n\
                  2024.08.09\t04:00:00.2\t1.6\t\t\t\t2\r\n\
                  2024.08.09\t04:00:00.3\t\t\t1.7\t3\t56\r\n";
    let options = Options { zone: zepto_feed::parse_zone("Europe/Athens"), ..named("", "X") };
    let expected = [".1Z X bid 1.5 0", ".1Z X ask 1.7 0", ".2Z X bid 1.6 0", ".3Z X trade 1.7 3"];
    let expected = expected.map(|rest| format!("2024-08-09T01:00:00{rest}"));
    assert_eq!(lines(export, &options), expected);
    // Its Python package repeats the last trade beside each quote.
    let frame = "time,bid,ask,last,volume,time_msc,flags,volume_real\n\
                 1723165200,1.5,1.7,1.4,9,1723165200100,134,9.0\n\
                 1723165200,1.6,1.7,1.4,9,1723165200200,2,9.0\n\
                 1723165200,1.6,1.7,1.7,3,1723165200300,24,3.0\n";
    let mut expected = expected.to_vec();
    expected.insert(3, "2024-08-09T01:00:00.3Z X bid 1.6 0".into());
    assert_eq!(lines(frame, &super::in_utc(named("", "X"))), expected);
}

#[test]
fn forex_quotes_need_no_sizes() {
    let sizeless = ["2024-08-09T00:00:00.5Z X bid 1.1 0", "2024-08-09T00:00:00.5Z X ask 1.2 0"];
    let of_x = named("", "X");
    assert_eq!(lines("timestamp,askPrice,bidPrice\n1723161600500,1.2,1.1\n", &of_x), sizeless);
    // HistData has no summer time.
    let histdata = of_vendor(Vendor::HistData, "X");
    assert_eq!(lines("20240808 190000500,1.1,1.2,0\n", &histdata), sizeless);
    refused("20240808 190000;1.1;1.2;1.0;1.1;0\n", &histdata, "if it is a bar");

    let sized = ["2024-08-09T00:00:00.5Z X bid 1.1 4", "2024-08-09T00:00:00.5Z X ask 1.2 3"];
    let dukascopy =
        |name, time| format!("{name},Ask,Bid,AskVolume,BidVolume\n{time},1.2,1.1,3,4\n");
    for (name, time) in [
        ("Gmt time", "09.08.2024 00:00:00.500"),
        ("Local time", "09.08.2024 03:00:00.500 GMT+0300"),
        ("Time (UTC)", "2024.08.09 00:00:00.500"),
    ] {
        assert_eq!(lines(dukascopy(name, time), &of_vendor(Vendor::Dukascopy, "X")), sized);
        assert_eq!(lines(dukascopy(name, time), &of_x), sized);
    }
    let eastern = dukascopy("Time (EET)", "2024.08.09 03:00:00.500");
    refused(&eastern, &of_x, "`Time (EET)` says that the times are local");
    assert_eq!(lines(eastern, &Options { zone: zepto_feed::parse_zone("EET"), ..of_x }), sized);
}

#[test]
fn trades_of_bybit_okx_bitmex_and_kraken_are_read() {
    let expected = ["2024-08-09T00:00:00.25Z X trade 0.000015 3"];
    let more = "tickDirection,trdMatchID,grossValue,homeNotional,foreignNotional";
    let perpetual = |time| {
        format!(
            "timestamp,symbol,side,size,price,{more}\n{time},X,Buy,3,1.5e-05,PlusTick,7,1,2,4\n"
        )
    };
    let translated = b"trade_id/\xb4\xe9,side/\xbd\xbb,size/\xca\xfd,\
                       price/\xbc\xdb,created_time/\xb3\xc9\n";
    let okx = "7,buy,3,0.000015,1723161600250\n";
    let files: [(Vec<u8>, Vendor, &str); 7] = [
        (perpetual("1723161600.25").into(), Vendor::Bybit, ""),
        (
            "id,timestamp,price,volume,side\n1,1723161600250,0.000015,3,sell\n".into(),
            Vendor::Bybit,
            "X",
        ),
        (perpetual("2024-08-09D00:00:00.250000000").into(), Vendor::Bitmex, ""),
        ([translated, okx.as_bytes()].concat(), Vendor::Okx, "X"),
        (
            "instrument_name,trade_id,side,price,size,created_time\n\
             X,7,buy,0.000015,3,1723161600250\n"
                .into(),
            Vendor::Okx,
            "",
        ),
        (
            "timestamp,price,volume,type,order_type,misc,trade_id\n\
             1723161600.25,0.000015,3,b,l,,7\n"
                .into(),
            Vendor::Kraken,
            "X",
        ),
        (
            "timestamp,symbol,side,size,price\n1723161600250,X,Sell,3,15e-6\n".into(),
            Vendor::Bitmex,
            "",
        ),
    ];
    for (file, vendor, symbol) in files {
        assert_eq!(lines(&file, &named("", symbol)), expected, "{vendor}");
        assert_eq!(lines(&file, &of_vendor(vendor, symbol)), expected, "{vendor}");
    }
    assert_eq!(lines(okx, &of_vendor(Vendor::Okx, "X")), expected);
    assert_eq!(lines(format!("X,{okx}"), &of_vendor(Vendor::Okx, "")), expected);
}

#[test]
fn bars_and_levels_are_no_trades() {
    refused("1723161600,5,7,4,6,2.5,9\n", &of_vendor(Vendor::Kraken, "X"), "with 7 columns");
    let klines = "1723161600000,5,7,4,6,2.5,1723161659999,15,9,1,6,0\n";
    refused(klines, &of_vendor(Vendor::Binance, "X"), "if it is a bar");
    let depth = "symbol,timestamp,first_update_id,last_update_id,side,update_type,price,qty\n\
                 X,1723161600000,1,1,b,snap,5,2\nX,1723161600000,2,2,a,set,6,0\n";
    let expected =
        ["clear none", "bid 5 2", "ask 6 0"].map(|it| format!("2024-08-09T00:00:00Z X {it}"));
    assert_eq!(lines(depth, &Options::default()), expected);
    assert!(
        error_with(&depth.replace("set", "delta"), &Options::default()).contains("neither snap")
    );
    let statistics = "ts_recv,ts_event,rtype,publisher_id,price,quantity,stat_type,symbol\n";
    refused(statistics, &Options::default(), "statistics");
}

#[test]
fn databento_prices_beside_dates_show_their_scale() {
    let file = |action: char, price: &str| {
        format!(
            "ts_recv,ts_event,rtype,publisher_id,action,side,price,size,symbol\n\
             2024-08-09T00:00:01Z,2024-08-09T00:00:00Z,0,1,{action},N,{price},0,X\n"
        )
    };
    let read = |action, price| lines(file(action, price), &Options::default());
    assert_eq!(read('T', "1092500000"), ["2024-08-09T00:00:00Z X trade 1.0925 0"]);
    assert_eq!(read('T', "5300250000000"), ["2024-08-09T00:00:00Z X trade 5300.25 0"]);
    // The future of the yen, or an index?
    refused(file('T', "6800000"), &Options::default(), "--price-scale 1e-9");
    let scaled = Options { price_exponent: Some(-9), ..Options::default() };
    assert_eq!(lines(file('T', "6800000"), &scaled), ["2024-08-09T00:00:00Z X trade 0.0068 0"]);
    for price in ["", "9223372036854775807"] {
        assert_eq!(read('N', price), ["2024-08-09T00:00:00Z X other none"]);
    }
}

#[test]
fn massive_keeps_corrected_trades_and_falls_back_to_the_tape() {
    let stocks = "ticker,correction,exchange,participant_timestamp,price,sip_timestamp,size\n\
                  A,1,4,1723161600000000000,5,1723161601000000000,1\n\
                  A,12,11,1723161602000000000,6,1723161603000000000,1\n\
                  A,0,12,0,7,1723161604000000000,1\n";
    let expected = ["00Z A trade 5 1", "02Z A other 6 1", "04Z A trade 7 1"];
    let expected = expected.map(|rest| format!("2024-08-09T00:00:{rest}"));
    assert_eq!(lines(stocks, &Options::default()), expected);
    let options =
        "ticker,correction,exchange,price,sip_timestamp,size\nA,0,302,5,1723161600000000000,1\n";
    assert_eq!(lines(options, &Options::default()), expected[..1]);
    let currencies = "ticker,ask_exchange,ask_price,bid_exchange,bid_price,participant_timestamp\n\
                      C,48,2,48,1,1723161600000000000\n";
    assert_eq!(lines(currencies, &Options::default()).len(), 2);
}
