//! Filters and counts of the items of a queue.

use std::io::Read as _;
use std::sync::Arc;

use flate2::Compression;
use flate2::bufread::ZlibEncoder;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use zooscope_model::Revision;
use zooscope_model::views::{
    self, CountBy, ItemFilter, ItemPageQuery, ItemScan, ItemSelectionQuery, Query as _,
};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::api::ItemPage;
use zooscope_protocol::tree::item_counts::UndecidedItems;
use zooscope_protocol::{DeadLetterOrigin, Item, Stat, Timestamp, ZnodePath, Zxid};

use crate::restricted::NameRules;
use crate::support::{assert_contains, at, framed, item};
use crate::test_tree::TestTree;

/// A request about the queue `/q`.
#[derive(Default)]
struct Request<'a> {
    filter: &'a str,
    count_by: Option<&'a str>,
    after: Option<&'a str>,
    limit: Option<usize>,
    /// The answer to each read of long data.
    whole: Option<(Vec<u8>, Stat)>,
}

impl Request<'_> {
    fn page(&self, revision: &Revision) -> ItemPage {
        let filter = match self.filter {
            "" => ItemFilter::default(),
            text => ItemFilter::parse(text).unwrap_or_else(|error| panic!("{text}: {error}")),
        };
        let count_by = self.count_by.map(|field| CountBy::parse(field).unwrap());
        let query = ItemPageQuery {
            scan: ItemScan {
                queue: &at("/q"),
                filter: &filter,
                now: revision.at,
                read_data: &|_: &ZnodePath| self.whole.clone(),
                threads: 3,
            },
            after: self.after,
            limit: self.limit.unwrap_or(100),
            count_by: count_by.as_ref(),
            lists_fields: true,
        };
        query.answer(revision, &Unrestricted).unwrap()
    }
}

pub(crate) fn zlib(data: &[u8]) -> Vec<u8> {
    let mut compressed = Vec::new();
    let mut encoder = ZlibEncoder::new(data, Compression::fast());
    encoder.read_to_end(&mut compressed).unwrap();
    compressed
}

fn kazoo_queue<T: AsRef<[u8]>>(items: &[T]) -> Revision {
    let mut zk = TestTree::default();
    for (number, data) in items.iter().enumerate() {
        zk.create(&format!("/q/entry-100-{number:010}"), 0, data.as_ref());
    }
    zk.revision()
}

fn filtered(revision: &Revision, filter: &str) -> ItemPage {
    Request {
        filter,
        ..Request::default()
    }
    .page(revision)
}

fn counted(revision: &Revision, field: &str) -> ItemPage {
    Request {
        count_by: Some(field),
        ..Request::default()
    }
    .page(revision)
}

fn numbers(page: &ItemPage) -> Vec<i32> {
    page.page
        .items
        .iter()
        .filter_map(|item| item.sequence)
        .collect()
}

#[test]
fn terms_select_no_more_than_they_say() {
    let revision = kazoo_queue(&[
        r#"{"tenant": "acme", "args": {"size": 100}, "id": 9007199254740992}"#,
        r#"{"tenant": "acme-eu", "args": {"size": 1.005e2}, "id": 9007199254740993}"#,
        r#"{"note": "tenant=acme", "name": "a b", "args": {"tenant": "acme", "size": -3}}"#,
        r#"{"tenant": ["acme"], "by": "M\u00fcller"}"#,
        "tenant=acme",
    ]);

    for (filter, expected) in [
        ("tenant=acme", &[0][..]),
        ("tenant=ACME", &[]),
        ("tenant!=acme", &[1]),
        ("ACME-EU", &[1]),
        (r#""tenant=acme""#, &[2, 4]),
        ("/^tenant/", &[4]),
        (r#"name="a b""#, &[2]),
        ("args.size>100", &[1]),
        ("args.size>=100", &[0, 1]),
        ("args.size<=-2.5", &[2]),
        ("args.size=100.50", &[1]),
        ("id=9007199254740993", &[1]),
        ("id>9007199254740992", &[1]),
        ("priority:100 size:<12", &[4]),
        ("priority:<100", &[]),
        ("older:1h", &[]),
        ("newer:1h name:0003", &[3]),
        ("0003", &[]),
        ("entry-100-0000000003", &[3]),
        ("MÜLLER", &[3]),
    ] {
        let page = filtered(&revision, filter);
        assert_eq!(numbers(&page), expected, "{filter}");
        assert_eq!((page.depth, page.undecided.total()), (5, 0), "{filter}");
    }
}

#[test]
fn filter_that_could_be_misread_is_refused() {
    for (filter, reason) in [
        (" ", "write a filter"),
        (r#""""#, "write the text"),
        ("data:", "write the text"),
        (r#""acme"#, "close the quote"),
        (r#"tenant="acme"#, "closing quote"),
        (r#""tenant":"acme""#, "closing quote"),
        ("tenant=", "write a value"),
        ("tenant = acme", "without spaces"),
        ("tenant==acme", "compare with `=`"),
        ("type!='sync'", "double quotes"),
        ("type!=a,b", "double quotes"),
        ("size>large", "with a number"),
        ("a OR b", "no AND, OR or NOT"),
        ("-acme", "no AND, OR or NOT"),
        ("children:>0", "not for items"),
        ("ephemeral", "not for items"),
        ("attempts:many", "write a number"),
    ] {
        assert_contains(&ItemFilter::parse(filter).unwrap_err().to_string(), reason);
    }
}

#[test]
fn encoded_messages_must_all_match() {
    let (acme, other) = (br#"{"tenant":"acme"}"#, br#"{"tenant":"else"}"#);
    let several = |first: &[u8], second: &[u8]| {
        let mut data = framed(first);
        data.pop();
        data.extend(&framed(second)[Item::CURATOR_FRAME.len()..]);
        data
    };
    let bomb = zlib(&zlib(&vec![b' '; 9 << 20]));

    let mut zk = TestTree::default();
    let items = [
        framed(&zlib(acme)),
        several(acme, &zlib(acme)),
        several(acme, other),
        several(other, other),
        framed(&bomb),
        framed(br#"{"tenant":"acme","#),
    ];
    for (number, data) in items.iter().enumerate() {
        zk.create(&format!("/q/queue-{number:010}"), 0, data);
    }

    let page = filtered(&zk.revision(), "tenant=acme");
    let undecided = UndecidedItems {
        partly_matching: 1,
        unreadable: 2,
        ..UndecidedItems::default()
    };
    assert_eq!((numbers(&page), page.undecided), (vec![0, 1], undecided));
}

#[test]
fn long_data_counts_only_in_the_mirrored_version() {
    let data = format!(r#"{{"body": "{}", "tenant": "acme"}}"#, "a".repeat(5_000));
    let revision = kazoo_queue(&[&data]);
    let stat = revision
        .tree
        .get(&item(&revision, "/q", 0).path)
        .unwrap()
        .stat();

    for (filter, version, expected) in [
        ("tenant=acme", None, (0, 1)),
        ("tenant=acme", Some(0), (1, 0)),
        ("tenant=acme", Some(1), (0, 1)),
        ("tenant=else", Some(0), (0, 0)),
        ("tenant=acme priority:1", None, (0, 0)),
        ("body", None, (1, 0)),
        ("/a$/", None, (0, 1)),
    ] {
        let whole = version.map(|version| (data.clone().into_bytes(), Stat { version, ..stat }));
        let page = Request {
            filter,
            whole,
            ..Request::default()
        }
        .page(&revision);
        assert_eq!(
            (page.page.total, page.undecided.unread),
            expected,
            "{filter} {version:?}"
        );
    }
}

#[test]
fn masked_data_does_not_change_any_answer() {
    let rules = NameRules {
        masked: "q",
        hidden: "0002",
        ..NameRules::default()
    };
    let full = Arc::new(kazoo_queue(&[r#"{"pin":1}"#, "pin", r#"{"pin":1}"#]));
    let revision = Revision::restricted(&full, &rules, None);

    let undecided = UndecidedItems {
        unreadable: 2,
        ..UndecidedItems::default()
    };
    for filter in ["pin=1", "pin=2", "pin!=1", "pin", "other"] {
        let page = filtered(&revision, filter);
        assert_eq!(
            (page.page.total, page.depth, page.undecided),
            (0, 2, undecided)
        );
    }

    let page = counted(&revision, "pin");
    let counts = page.counts.unwrap();
    assert_eq!(
        (counts.values.len(), counts.missing, counts.undecided),
        (0, 0, undecided)
    );
    assert_eq!(page.fields, ["priority"]);
}

#[test]
fn attempts_are_known_only_for_watched_items() {
    let mut zk = TestTree::default();
    zk.dir("/q/taken");
    zk.create("/q/entries/entry-100-0000000000", 0, b"old");
    let mut now = zk.revision();
    for number in 1..3 {
        zk.create(&format!("/q/entries/entry-100-{number:010}"), 0, b"");
        now = zk.after(&now);
    }

    for _ in 0..2 {
        zk.ephemeral("/q/taken/entry-100-0000000001", 7);
        now = zk.after(&now);
        zk.delete("/q/taken/entry-100-0000000001");
        now = zk.after(&now);
    }

    // The count outlasts the ten minutes for which returns are remembered.
    zk.advance(3_600);
    let now = now.tick(zk.now()).unwrap();
    let attempts = [0, 1, 2].map(|index| item(&now, "/q", index).attempts);
    assert_eq!(attempts, [None, Some(2), Some(0)]);

    let page = filtered(&now, "attempts:<2");
    assert_eq!(
        (numbers(&page), page.undecided.unknown_attempts),
        (vec![2], 1)
    );
    assert_eq!(filtered(&now, "attempts:<2 size:0").undecided.total(), 0);
}

#[test]
fn dead_letter_is_as_old_as_its_item() {
    let mut zk = TestTree::default();
    let origin = DeadLetterOrigin {
        queue: at("/mail"),
        origin: at("/mail/entry-100-0000000004"),
        prefix: at("/mail/entry-100-"),
        czxid: Zxid(7),
        created: Timestamp(1),
        at: zk.now(),
        by: "ann".into(),
        reason: "it breaks the consumer".into(),
        audit_id: "00".into(),
    };
    let letter = "/q/letter-0badcafe-0000000000000000007";
    zk.create(letter, 0, b"job");
    zk.create(
        &format!("{letter}/origin"),
        0,
        &serde_json::to_vec(&origin).unwrap(),
    );

    let revision = zk.revision();
    for (filter, total) in [
        ("older:30d", 1),
        ("newer:1h", 0),
        ("breaks", 1),
        ("mail", 0),
        ("bad", 0),
        ("name:bad", 1),
        ("origin:/mail", 1),
        ("origin:/mail/eu", 0),
        ("origin:/ breaks", 0),
    ] {
        assert_eq!(filtered(&revision, filter).page.total, total, "{filter}");
    }
}

#[test]
fn matches_are_paged_and_selected_in_order() {
    let revision = kazoo_queue(&["yes", "no", "yes", "yes", "no", "yes"]);
    let request = |after| Request {
        filter: "yes",
        after,
        limit: Some(2),
        ..Request::default()
    };
    let first = request(None).page(&revision);
    let second = request(first.page.next.as_deref()).page(&revision);
    assert_eq!(
        (numbers(&first), numbers(&second)),
        (vec![0, 2], vec![3, 5])
    );
    assert_eq!((second.page.total, second.page.next), (4, None));

    let filter = ItemFilter::default().with_substring("YE").unwrap();
    for (newest, max_targets, expected, matching) in [
        (None, 3, &[0, 2, 3][..], 4),
        (Some(2), 9, &[3, 5], 2),
        (Some(9), 9, &[0, 2, 3, 5], 4),
        (Some(0), 9, &[], 0),
    ] {
        let query = ItemSelectionQuery {
            scan: ItemScan {
                queue: &at("/q"),
                filter: &filter,
                now: revision.at,
                read_data: &|_: &ZnodePath| None,
                threads: 3,
            },
            newest,
            max_targets,
        };
        let selection = query.answer(&revision, &Unrestricted).unwrap();
        let items = selection
            .targets
            .iter()
            .map(|it| views::item(&revision, &it.path).unwrap());
        assert_eq!(
            Vec::from_iter(items.filter_map(|item| item.sequence)),
            expected
        );
        assert_eq!(selection.matching, matching);
    }
}

#[test]
fn count_lists_ten_values_and_sums_the_rest() {
    let values = (0..13).chain([12, 12]);
    let mut items = Vec::from_iter(values.map(|it| format!(r#"{{"a": {{"b": {it}}}}}"#)));
    items.push(r#"{"priority": 1}"#.to_owned());

    let page = counted(&kazoo_queue(&items), "a.b");
    let counts = page.counts.unwrap();
    assert_eq!(
        (counts.values[0].term.as_deref(), counts.values[0].count),
        (Some("a.b=12"), 3)
    );
    assert_eq!(
        (
            counts.values.len(),
            counts.other_values,
            counts.other_items,
            counts.missing
        ),
        (10, 3, 3, 1)
    );
    assert_eq!(page.fields, ["priority", "a.b", r#""priority""#]);
}

/// Returns the JSON text of values that are easily confused.
fn json_value() -> impl Strategy<Value = String> {
    let literals = "5 5.0 50e-1 -0 0 0.050 1e60 -7 9007199254740993 null true [5] {}";
    let texts = [
        "5", "5.0", "05", "-0", "1e60", "null", "", "a b", "a\"b", "a\\", "/a/", "=", "OR",
    ];
    let string = |text: &str| serde_json::to_string(text).unwrap();

    prop_oneof![
        select(Vec::from_iter(literals.split(' ').map(str::to_owned))),
        select(texts.to_vec()).prop_map(string),
        "(?s).{0,3}".prop_map(move |text| string(&text)),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(200) })]

    #[test]
    fn term_of_a_value_selects_exactly_its_count(
        key in select(vec!["a", "a.b", "a b", "", "\"", "-a", "priority", "size:", "größe", "a=b"]),
        values in vec(json_value(), 1..20),
    ) {
        let key = serde_json::to_string(key).unwrap();
        let items = Vec::from_iter(values.iter().map(|value| format!("{{{key}: {value}}}")));
        let revision = kazoo_queue(&items);

        let fields = filtered(&revision, "").fields;
        for field in &fields {
            let counts = counted(&revision, field).counts.unwrap();
            let listed: u32 = counts.values.iter().map(|value| value.count).sum();
            prop_assert_eq!((listed + counts.other_items + counts.missing) as usize, items.len());

            for value in counts.values {
                let term = value.term.unwrap();
                prop_assert_eq!(filtered(&revision, &term).page.total, u64::from(value.count), "{}", term);
            }
        }
    }
}

#[test]
fn threads_give_the_answer_of_one_pass() {
    let data = |number: i32| match number % 7 {
        0 => "{broken".to_owned(),
        rest => format!(r#"{{"rest": {rest}}}"#),
    };
    let revision = kazoo_queue(&Vec::from_iter((0..3_500).map(data)));

    let request = Request {
        filter: "rest>4",
        count_by: Some("rest"),
        after: Some("entry-100-0000000099"),
        limit: Some(10_000),
        ..Request::default()
    };
    let page = request.page(&revision);

    let expected = Vec::from_iter((100..3_500).filter(|number| number % 7 > 4));
    assert_eq!(numbers(&page), expected);
    assert_eq!((page.page.total, page.undecided.unreadable), (1_000, 500));
    let counts = page.counts.unwrap().values;
    assert_eq!(Vec::from_iter(counts.iter().map(|it| it.count)), [500, 500]);
}
