//! Tests of the encoding of items.

use super::*;
use bytes::BytesMut;
use proto::limits::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use proto::values::stream_id::StreamId;
use xxhash_rust::xxh3::xxh3_128;

fn encoded(key: &[u8], item: &Item) -> BytesMut {
    let mut out = BytesMut::new();
    assert_eq!(encode_record(&mut out, key, item, 0), None);
    out
}

fn with_past(mut item: Item, past: Past) -> Item {
    item.past = past;
    item
}

fn samples() -> Vec<(Vec<u8>, Item)> {
    let string = |content: &[u8]| Value::string(content);
    vec![
        (b"k".to_vec(), Item::string(b"v", Timestamp(7))),
        (b"".to_vec(), Item::new(string(b""), Timestamp(u64::MAX), Some(u64::MAX))),
        (vec![1; MAX_KEY_BYTES], Item::new(string(&[2; 100_000]), Timestamp(1), Some(1))),
        (b"e".to_vec(), Item::string(b"edited", Timestamp(3)).edited()),
        (b"middling".to_vec(), Item::string(&[3; 480], Timestamp(2))),
        (b"new".to_vec(), with_past(Item::string(b"v", Timestamp::from_wall_ms(5)), Past::born_at(5))),
        (b"old".to_vec(), with_past(Item::string(b"v", Timestamp(9)), Past::born_at(4).with_open(true))),
    ]
}

#[test]
fn items_survive_and_their_digest_is_the_hash_of_their_bytes() {
    for (key, item) in samples() {
        let bytes = encoded(&key, &item);
        assert_eq!(item.digest(&key), xxh3_128(&bytes));
        let mut rest = &bytes[..];
        let Record { key: decoded_key, item: decoded, continues } =
            decode_record(&mut rest).expect("these bytes are an item");
        assert_eq!((&decoded_key[..], decoded, rest.len(), continues), (&key[..], item, 0, false));
    }
}

#[test]
fn the_bytes_of_format_1_are_fixed() {
    let item = Item::new(Value::string(&b"val"[..]), Timestamp(0x0102), Some(0x0304));
    let expected = b"\x01\x01\x01\x02\x01\0\0\0\0\0\0\x04\x03\0\0\0\0\0\0\x01\0\0\0k\x03\0\0\0val";
    assert_eq!(&encoded(b"k", &item)[..], expected);
}

#[test]
fn the_bytes_of_a_past_are_fixed() {
    let with = |past| encoded(b"k", &with_past(Item::string(b"v", Timestamp::from_wall_ms(5)), past));
    assert_eq!(
        &with(Past::born_at(5).with_open(true))[..],
        b"\x01\x01\x30\0\0\x05\0\0\0\0\0\x01\0\0\0k\x01\0\0\0v"
    );
    let expected = b"\x01\x01\x48\0\0\x05\0\0\0\0\0\x04\0\0\0\0\0\0\0\x01\0\0\0k\x01\0\0\0v";
    assert_eq!(&with(Past::born_at(4).with_compacted(true))[..], expected);
}

#[test]
fn the_bytes_of_a_field_that_expires_are_fixed() {
    let mut hash = Hash::default();
    hash.insert(b"f", b"v");
    hash.expire(b"f", 0x0304);
    let item = Item::new(hash.into_value(), Timestamp(2), None);
    let expected =
        b"\x01\x07\0\x02\0\0\0\0\0\0\0\x01\0\0\0k\x01\0\0\0\x01\0\0\0f\x01\0\0\0v\x04\x03\0\0\0\0\0\0";
    assert_eq!(&encoded(b"k", &item)[..], expected);
    assert_eq!(decode_item(expected), Ok(item));
}

#[test]
fn expiries_of_fields_survive_several_records_and_count_in_the_digest() {
    let mut hash = Hash::default();
    for number in 0..300_u64 {
        hash.insert(&number.to_le_bytes(), &[1; 1_000]);
        hash.expire(&(number / 2).to_le_bytes(), 5 + number);
    }
    let item = |hash: &Hash| Item::new(hash.clone().into_value(), Timestamp(2), None);
    let before = item(&hash);
    assert_eq!(decode_item(&encode_item(b"k", &before)).as_ref(), Ok(&before));
    hash.expire(&7_u64.to_le_bytes(), 9_000);
    assert_ne!(item(&hash).digest(b"k"), before.digest(b"k"));
}

#[test]
fn the_bytes_of_a_stream_are_fixed() {
    let id = |ms| StreamId { ms, number: 1 };
    let mut stream = Stream::default();
    stream.add(Entry::new(id(5), [(&b"f"[..], &b"v"[..])].into_iter()));
    stream.add_group(Group::new(Blob::from(&b"g"[..]), id(5), None));
    stream.edit_group(b"g", |group| {
        group.touch_consumer(b"c", 7, true);
        group.deliver(id(5), b"c", 7, 1);
    });
    let item = Item::new(stream.into_value(), Timestamp(0x0102), None);
    let bytes = encoded(b"k", &item);
    let text: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(text, STREAM);
    assert_eq!(decode_record(&mut &bytes[..]).map(|record| record.item), Ok(item));
}

const STREAM: &str = "0106000201000000000000010000006b0500000001050000000000000001000000000000000100000000000000\
    0000000000000000000000000000000002050000000000000001000000000000000a0000000100000066010000\
    007603010000006705000000000000000100000000000000ffffffffffffffff04010000006701000000630700\
    000000000000070000000000000005010000006701000000630500000000000000010000000000000007000000\
    000000000100000000000000";

#[test]
fn truncated_records_and_invalid_headers_are_rejected() {
    let bytes = encoded(b"key", &Item::new(Value::string(&b"value"[..]), Timestamp(9), Some(8)));
    for length in 0..bytes.len() {
        assert_eq!(decode_record(&mut &bytes[..length]), Err(ItemError::Length));
    }
    let with = |at: usize, byte: u8| {
        let mut bytes = bytes.to_vec();
        bytes[at] = byte;
        decode_record(&mut &bytes[..])
    };
    assert_eq!(with(0, 2), Err(ItemError::Format(2)));
    assert_eq!(with(1, 99), Err(ItemError::Kind(99)));
    assert_eq!(with(2, 4), Err(ItemError::Flags));
    assert_eq!(with(2, 1 | 16), Err(ItemError::Flags));
    assert_eq!(with(2, 128), Err(ItemError::Flags));
    assert_eq!(with(22, 1), Err(ItemError::Length));
}

#[test]
fn an_oversized_element_is_decoded_but_a_log_entry_has_one_only_after_its_marker() {
    for len in [MAX_VALUE_BYTES, MAX_VALUE_BYTES + 1] {
        let long = vec![b'x'; len];
        let mut set = Set::default();
        let mut list = List::default();
        let mut sorted = SortedSet::default();
        let mut by_field = Hash::default();
        let mut by_value = Hash::default();
        set.insert(&long[..]);
        list.push(ListEnd::Back, Blob::from(&long[..]));
        sorted.insert(&long, proto::values::score::Score::new(1.0).expect("a number"));
        by_field.insert(&long, b"v");
        by_value.insert(b"f", &long);
        let string = Value::string(&vec![b'x'; len + size_of::<u64>()]);
        let hashes = [by_field, by_value].map(Collection::into_value);
        for value in
            [set.into_value(), list.into_value(), sorted.into_value(), string].into_iter().chain(hashes)
        {
            let item = Item::new(value, Timestamp(1), None);
            let fits = len == MAX_VALUE_BYTES;
            let records = encode_item(b"", &item);
            assert!(decode_item(&records).as_ref() == Ok(&item));
            assert_eq!(decode_logged_item(&records).is_ok(), fits);
            assert_eq!(decode_logged_chunk(&mut Vec::new(), &records).is_ok(), fits);
            assert!((for_log(records.clone()).as_ref() == Some(&records)) == fits);
            let logged = for_log(records).expect("any item can be logged");
            assert_eq!(decode_logged_chunk(&mut Vec::new(), &logged), Ok(()));
            assert!(decode_logged_item(&logged) == Ok(item));
        }
    }
}
