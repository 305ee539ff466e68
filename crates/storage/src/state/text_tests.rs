//! Seeded tests of strings in all forms against a vector of bytes.

use super::{CHUNK_BYTES, Item, ItemError, Text, TextEditor, Value, decode_item, encode_item};
use proto::hlc::Timestamp;
use proto::limits::MAX_STRING_BYTES;
use seeded::Random;

fn item(text: &Text) -> Item {
    Item::new(Value::String(text.clone()), Timestamp(2), None)
}

fn written(text: Text, offset: usize, bytes: &[u8]) -> Text {
    let mut editor = TextEditor::new(text, offset + bytes.len(), true);
    editor.write(offset, bytes);
    editor.finish()
}

fn check(text: &Text, model: &[u8]) {
    text.check_invariants();
    assert!(text.view().equals(model));
    let decoded = decode_item(&encode_item(b"k", &item(text))).expect("an item");
    assert_eq!((decoded.digest(b"k"), &decoded), (item(text).digest(b"k"), &item(text)));
}

#[test]
fn an_edited_string_and_its_clones_match_a_vector() {
    for (seed, longest) in [(1, 900), (2, 4_000), (3, 300_000)] {
        let mut rng = Random::new(seed);
        let mut text = Text::default();
        let mut model = Vec::new();
        let mut clones = vec![];
        for step in 0..300 {
            let offset = rng.index(longest);
            let byte = [0, rng.index(256) as u8][rng.index(2)];
            let bytes = vec![byte; [1, 9, 100, 3_000][rng.index(4)].min(longest / 8)];
            text = written(text, offset, &bytes);
            model.resize(model.len().max(offset + bytes.len()), 0);
            model[offset..][..bytes.len()].copy_from_slice(&bytes);
            let start = rng.index(model.len());
            let range = start..model.len().min(start + rng.index(5_000));
            assert_eq!(*text.view().slice(range.clone()), model[range]);
            if step % 50 == 0 {
                clones.push((text.clone(), model.clone()));
            }
        }
        for (text, model) in clones {
            check(&text, &model);
            let mut whole = Text::edited(&model);
            whole.lengthen();
            assert_eq!(item(&whole).digest(b"k"), item(&text).digest(b"k"), "the history does not count");
            let new = TextEditor::new(text, 0, true).finish_as_new();
            assert!(model.len() <= CHUNK_BYTES || new == Text::long(&model[..]));
            check(&new, &model);
        }
    }
}

#[test]
fn zeros_take_neither_memory_nor_weight() {
    let text = written(Text::default(), MAX_STRING_BYTES - 1, &[1]);
    assert_eq!((text.view().len(), text.weight()), (MAX_STRING_BYTES, 1_040));
    assert!(text.allocated_bytes() < 1_200 && encode_item(b"k", &item(&text)).len() < 1_100);
    let cleared = written(text, MAX_STRING_BYTES - 1, &[0]);
    assert_eq!(decode_item(&encode_item(b"k", &item(&cleared))), Ok(item(&cleared)));
    assert!(cleared.allocated_bytes() < 100 && Text::long([0; 100_000]).allocated_bytes() < 100);
}

#[test]
fn a_long_string_without_zeros_has_the_weight_of_a_plain_one() {
    let content = [7; 5_000];
    let edited = written(Text::long(content), 0, &[8]);
    assert_eq!([Text::long(content).weight(), edited.weight()], [Value::string(&content).weight(); 2]);
}

#[test]
fn a_start_is_recognised_across_forms_and_gaps() {
    let start = written(Text::default(), 5_000, b"a");
    assert!(written(start.clone(), 9_000, b"b").view().starts_with(start.view()));
    assert!(!written(start.clone(), 2_000, b"b").view().starts_with(start.view()));
    assert!(!written(start.clone(), 5_000, &[0, 1]).view().starts_with(start.view()));
}

#[test]
fn the_bytes_of_long_strings_are_fixed() {
    let chunked = item(&written(Text::default(), 2_049, b"ab\0"));
    let mut expected =
        *b"\x01\x0b\x02\x02\0\0\0\0\0\0\0\x01\0\0\0k\x04\x08\0\0\x01\0\0\0\x02\0\0\0\x03\0\0\0\0ab";
    assert_eq!(encode_item(b"k", &chunked)[..], expected);
    expected[24] = 3;
    assert_eq!(decode_item(&expected), Err(ItemError::Order), "the chunk is beyond the end");
    let flat = item(&Text::long([7; 1_025]));
    assert_eq!(encode_item(b"k", &flat)[..21], *b"\x01\x0a\0\x02\0\0\0\0\0\0\0\x01\0\0\0k\x01\x04\0\0\x07");
    assert_eq!(
        [chunked.digest(b"k"), flat.digest(b"k")],
        [0xcff20457_5e5c7b55_d023e0c2_3ccd8183, 0xb53a8518_efc6ce57_a6773091_2a73537c]
    );
}
