"""Tables with names."""

import pickle

import pytest
from support import START_NS
from zepto_client import InputError

TRADES = {
    "ts_ns": [START_NS, START_NS + 1],
    "price": [10, 11],
    "size": [1, 1],
    "side": ["buy", "sell"],
}


def test_name_works_wherever_a_number_does(db):
    number = db.create_table("sim")
    assert db.tables() == [{"number": number, "name": "sim", "fields": []}]
    db.write(TRADES, symbol="A", table="sim")
    assert [len(db.ticks(table=it)) for it in ("sim", number, str(number), 0)] == [2, 2, 2, 0]
    assert db.last("A", table="sim").price == 11
    assert db.ohlcv("A*", table="sim").to_arrow() == db.ohlcv("A*", table=number).to_arrow()
    assert len(db.sql("from trades", table="sim")) == 2
    assert len(pickle.loads(pickle.dumps(db)).summary(table="sim")) == 1
    assert db.delete("A", table="sim") == 2


def test_wrong_names_are_refused(db):
    db.create_table("taken", number=9)
    with pytest.raises(InputError, match="there is no table nowhere"):
        db.write(TRADES, symbol="A", table="nowhere")
    with pytest.raises(InputError, match="9 is called taken already"):
        db.create_table("other", number=9)
    with pytest.raises(InputError, match="a-z"):
        db.create_table("Bars")
    with pytest.raises(InputError, match="number=256"):
        db.create_table("other", number=256)
    assert len(db.ticks()) == 0


def test_view_of_trades_has_their_sides_and_ids(db):
    db.write({**TRADES, "trade_id": [7, 8]}, symbol="A")
    rows = db.sql("select side, id from trades where id > 7").to_arrow().to_pylist()
    assert rows == db.trades("A").to_arrow().select(["side", "id"]).to_pylist()[1:]
    assert rows == [{"side": "sell", "id": 8}]
    own = {"mine": {"price": [10], "side": ["long"]}}
    joined = db.sql("select mine.side from trades join mine using (price)", frames=own)
    assert joined.to_arrow().to_pylist() == [{"side": "long"}]
    assert "side" not in db.sql("from ticks").to_arrow().column_names
