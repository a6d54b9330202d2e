"""From stored ticks to live ones: positions of reads, replays that go on, and live books."""

import asyncio
import pickle

import pytest
from support import START_NS, one, until
from zepto_client import DeletionWarning, Error, InputError, ZeptoWarning, connect

pytestmark = pytest.mark.filterwarnings("ignore:the stored ticks lack the beginning")


@pytest.fixture
def db(node, db):
    """The books of these tests have no beginning."""
    with connect(node.address, allow_gaps=True) as lenient:
        yield lenient


def at(second):
    return START_NS + second * 10**9


def write(db, symbol, *seconds, kind="trade"):
    """Ticks whose prices are their seconds."""
    for second in seconds:
        db.write(one(symbol=[symbol], time=[at(second)], price=[second], kind=[kind]))


def prices(rows):
    return rows.to_arrow()["price"].to_pylist()


def take(subscription, count):
    """The prices of the next ticks, after which no other comes."""
    found = []
    while len(found) < count:
        found += prices(subscription.get(60))
    assert subscription.get(0.05) is None
    return found


def follow(books, holds):
    """Takes batches until the condition holds after one of them."""
    while True:
        assert books.get(60) is not None
        if holds():
            return


@pytest.fixture
def pair(db):
    write(db, "A", 2, 4)
    write(db, "B", 3, 5)
    return db


@pytest.mark.parametrize(("end", "rest"), [(None, [1, 4]), (at(3), [3, 1, 4])])
@pytest.mark.parametrize("call", ["ticks", "trades", "book"])
def test_subscription_has_the_ticks_that_a_read_lacks(db, call, end, rest):
    kind, options = ("bid", {"book": "levels"}) if call == "book" else ("trade", {})
    write(db, "A", 2, 3, kind=kind)
    read = getattr(db, call)("A", end=end, **options)
    write(db, "A", 1, 4, kind=kind)
    with db.subscribe("A", position=pickle.loads(pickle.dumps(read)).position()) as subscription:
        assert sorted(prices(read) + rest) == [1, 2, 3, 4]
        assert take(subscription, len(rest)) == rest


def test_position_of_a_prefix_covers_later_symbols(db):
    write(db, "later:1", 1)
    position = db.ticks("later:*").position()
    write(db, "later:2", 2)
    assert take(db.subscribe("later:*", position=position), 1) == [2]


def test_mix_of_prefixes_and_names_continues_with_a_warning(pair):
    position = pair.ticks(["A", "B*"]).position()
    for second in (6, 7):
        write(pair, "B", second)
        with pytest.warns(ZeptoWarning, match="stands alone"):
            subscription = pair.subscribe(["A", "B*"], position=position)
        assert take(subscription, 1) == [second]
        position = subscription.position()


@pytest.mark.parametrize("added", ["B", "B*"])
def test_symbols_may_be_added_to_a_position(pair, added):
    position = pair.subscribe("A").position()
    write(pair, "A", 6)
    with pair.subscribe(["A", added], position=position) as subscription:
        write(pair, "B", 7)
        assert sorted(take(subscription, 2)) == [6, 7]
        until(lambda: subscription.get(0) is None and subscription.caught_up)


def test_replay_continues_at_its_position(pair):
    with pair.replay(["A", "B"], speed=1e-6, columns="price") as replay:
        assert prices(next(replay)) == [2]
        position = replay.position()
    write(pair, "A", 1)
    rest = pair.replay(["A", "B"], position=position)
    assert [price for batch in rest for price in prices(batch)] == [3, 4, 5]
    assert take(pair.subscribe(["A", "B"], position=rest.position()), 1) == [1]
    assert take(pair.subscribe(["A", "B"], position=position), 4) == [3, 4, 5, 1]


def test_replay_goes_on_live(pair):
    with pair.replay(["A", "B"], at(3), follow=True) as replay:
        assert not replay.caught_up
        write(pair, "A", 6)
        assert take(replay, 4) == [3, 4, 5, 6]
        until(lambda: replay.get(0) is None and replay.caught_up)


def test_replay_that_goes_on_live_has_a_speed_and_a_position(pair):
    position = None
    for second in (2, 3):
        with pair.replay(["A", "B"], follow=True, speed=1e-6, position=position) as replay:
            assert take(replay, 1) == [second]
            position = replay.position()


def test_live_book_follows_and_is_rebuilt(db):
    write(db, "A", 2, kind="bid")
    with db.live_books("A", book="levels") as books:
        assert (prices(books.book("A")), books.state("A")) == ([2], "lacks_beginning")
        write(db, "A", 3, kind="bid")
        assert take(books, 1) == prices(books.book("A", depth=1)) == [3] and not books.rebuilt
        write(db, "A", 1, kind="bid")
        follow(books, lambda: books.rebuilt == ("A",))
        assert books.book("A").to_arrow() == db.book("A", book="levels").to_arrow()
        db.delete("A", start=at(3))
        with pytest.warns(DeletionWarning):
            follow(books, lambda: books.rebuilt == ("A",))
        assert prices(books.book("A")) == [2, 1]


def test_new_symbol_of_a_prefix_gets_a_book(db):
    async def read():
        async with db.live_books(["created", "new:*"], book="top", create=True) as books:
            write(db, "new:1", 1, kind="ask")
            async for _ in books:
                if "new:1" in books.rebuilt:
                    return books.symbols(), prices(books.book("new:1"))

    assert asyncio.run(read()) == (["created", "new:1"], [1])


def test_invalid_book_says_why(db):
    write(db, "A", 2, 3, kind="bid")
    with db.live_books("A") as books, pytest.raises(InputError, match='book="top"'):
        assert books.state("A") == "invalid"
        books.book("A")


def test_wrong_uses_are_explained(pair):
    two = pair.subscribe(["A", "B*"]).position()
    for text, call in {
        "another selection": lambda: pair.subscribe("B", position=pair.ticks("A").position()),
        "a split has no": lambda: pair.ticks().splits()[0].position(),
        "of a subscription": lambda: pair.replay(["A", "B*"], position=two),
        "has no end": lambda: pair.replay("A", end=at(9), follow=True),
        "list is empty": lambda: pair.live_books([]),
        "no live book": lambda: pair.live_books("A").state("B"),
    }.items():
        with pytest.raises(Error, match=text):
            call()
