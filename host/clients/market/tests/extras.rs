//! The stored form of venues and other extras.

use proptest::prelude::*;
use zepto_abi::Tick;
use zepto_core::sale::Sale;
use zepto_market::word::{self, ID_MASK, mark};
use zepto_market::{Extras, UnknownVenue, Venue};

fn tick(extras: Extras, number: u64) -> Tick {
    Tick { user: [extras.word(number), word::of(mark::LEVEL, 0, 0)], ..Tick::default() }
}

fn any_extras() -> impl Strategy<Value = Extras> {
    (0..900u64, any::<[bool; 2]>(), any::<Option<u16>>()).prop_map(
        |(venue, [is_restated, follows_gap], upper_id)| Extras {
            venue: Venue::numbered(venue),
            is_restated,
            follows_gap,
            upper_id,
            conditions: None,
        },
    )
}

proptest! {
    #[test]
    fn word_keeps_extras(extras in any_extras(), number: u64) {
        prop_assume!(extras != Extras::default());
        prop_assert_eq!(Extras::of(&tick(extras, number)), extras);
    }

    #[test]
    fn order_keeps_any_id(
        id in prop_oneof![1..u64::MAX, (1..1u64 << 16).prop_map(|it| it << 48), Just(ID_MASK)],
    ) {
        let (bits, upper_id) = word::split_order_id(id);
        let first = Extras { upper_id, ..Extras::default() }.word(7);
        let order = Tick { user: [first, word::of(mark::ADD, b'B', bits)], ..Tick::default() };
        prop_assert_eq!(word::id_of(&order), Some(id));
    }
}

#[test]
fn stored_form_stays() {
    let extras = Extras { venue: "n".parse().ok(), is_restated: true, ..Extras::default() };
    assert_eq!(extras.word(3), 0x7e5c_0000_0000_67ce);
    let extras = Extras { follows_gap: true, upper_id: Some(0xabcd), ..Extras::default() };
    assert_eq!(extras.word(1), 0x7e5c_abcd_0000_3800);
    assert_eq!(Extras::default().word(3), 3);
    for (sale, word) in [
        (Sale::of_letters("F I".bytes()), 0x7e5d_0049_2046_1807),
        (Sale::of_numbers([0, 37].into_iter()), 0x7e5d_0000_2601_1c07),
    ] {
        let conditions = Some(sale.conditions);
        let extras = Extras { venue: Venue::numbered(7), conditions, ..Extras::default() };
        assert_eq!((extras.word(3), Extras::of(&tick(extras, 35)), sale.flags), (word, extras, 6));
    }
}

#[test]
fn word_of_a_tick_without_a_mark_is_its_producers_own() {
    let own = Tick { user: [0x7e5c_0000_0000_67ce, 7], ..Tick::default() };
    assert_eq!(Extras::of(&own), Extras::default());
}

#[test]
fn venue_is_a_letter_or_a_small_number() {
    for (text, shown) in [("N", "N"), ("p", "P"), ("1", "1"), ("012", "12"), ("895", "895")] {
        assert_eq!(text.parse::<Venue>().unwrap().to_string(), shown);
    }
    for text in ["", "0", "896", "NYSE", "-1", "é"] {
        assert_eq!(text.parse::<Venue>(), Err(UnknownVenue));
    }
}
