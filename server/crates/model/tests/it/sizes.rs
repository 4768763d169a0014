//! Data and lists of children near `jute.maxbuffer`.

use std::sync::Arc;

use zooscope_model::{Catalog, Revision, Thresholds, views};
use zooscope_protocol::finding::directories::DataSize;
use zooscope_protocol::{FindingCode, FindingFact, Severity};

use crate::restricted::NameRules;
use crate::support::{assert_contains, expect_finding, find, findings};
use crate::test_tree::TestTree;

fn with_data(paths: &[&str], bytes: usize) -> TestTree {
    let mut zk = TestTree::default();
    for path in paths {
        zk.create(path, 0, &vec![0; bytes]);
    }
    zk
}

fn with_limit(zk: &TestTree, jute_maxbuffer: Option<u32>) -> Revision {
    zk.revision().with_thresholds(Thresholds {
        jute_maxbuffer,
        ..Thresholds::default()
    })
}

#[test]
fn data_is_reported_from_80_percent_of_the_limit() {
    let raised = Some(4_194_304);

    for (bytes, limit, percent) in [
        (838_859, None, None),
        (838_860, None, Some(80)),
        (1_040_000, None, Some(90)),
        (3_000_000, None, Some(100)),
        (3_000_000, raised, None),
        (4_000_000, raised, Some(90)),
        (85_000, Some(100_000), Some(80)),
    ] {
        let now = with_limit(&with_data(&["/app/state"], bytes), limit);
        let found = find(&now, FindingCode::DataSize);
        let found = found.map(|found| (found.severity, found.statement.fact().cloned().unwrap()));

        let fact = percent.map(|percent| FindingFact::from(DataSize { percent, limit }));
        assert_eq!(found, fact.map(|fact| (Severity::Warn, fact)), "{bytes}");
    }
}

#[test]
fn warning_follows_the_data() {
    let mut zk = with_data(&["/app/state"], 10);
    let mut now = zk.revision();

    for (bytes, is_reported) in [
        (900_000, true),
        (950_000, true),
        (600_000, false),
        (900_000, true),
    ] {
        zk.delete("/app/state");
        zk.create("/app/state", 0, &vec![0; bytes]);
        now = zk.after(&now);

        assert_eq!(find(&now, FindingCode::DataSize).is_some(), is_reported);
        assert_eq!(now.catalog, Catalog::of(&zk.tree, Arc::default()));
    }

    let sentence = expect_finding(&now, FindingCode::DataSize)
        .statement
        .to_string();
    assert_contains(&sentence, "assumes the default");

    zk.delete("/app/state");
    assert_eq!(findings(&zk.after(&now)), []);
}

#[test]
fn chunks_of_one_value_are_not_reported() {
    let chunks = ["/a/0000000000", "/a/0000000001", "/b", "/b/0000000001"];
    let now = with_data(&chunks, 1_000_000).revision();
    assert_eq!(find(&now, FindingCode::DataSize), None);
}

#[test]
fn numbered_znode_that_is_no_chunk_is_reported() {
    for (path, bytes) in [("/a/1767225600", 900_000), ("/a/0000000007", 1_020_000)] {
        let now = with_data(&[path], bytes).revision();
        assert!(find(&now, FindingCode::DataSize).is_some(), "{path}");
    }
}

/// Masks hide data, but not its size.
#[test]
fn hidden_znode_is_no_problem_for_its_reader() {
    let now = with_data(&["/hidden/state", "/masked"], 1_000_000).revision();
    assert_eq!(views::causes(&now).len(), 2);

    let rules = NameRules {
        hidden: "hidden",
        masked: "masked",
        ..NameRules::default()
    };
    let causes = views::causes(&Revision::restricted(&Arc::new(now), &rules, None));
    let keys: Vec<String> = causes.iter().map(|cause| cause.key().0).collect();
    assert_eq!(keys, ["data_size:/masked"]);
}

#[test]
fn long_list_is_reported_before_clients_reject_it() {
    let severity = |children: usize, name_length: usize, limit| {
        let mut zk = TestTree::default();
        (0..children).for_each(|child| zk.dir(&format!("/d/{child:x>name_length$}")));
        find(&with_limit(&zk, limit), FindingCode::ListSize).map(|found| found.severity)
    };

    // The client of ZooKeeper 3.8 lists 1,000 such names, and loses its connection with 1,100.
    assert_eq!(severity(1_000, 996, None), Some(Severity::Warn));
    assert_eq!(severity(1_100, 996, None), Some(Severity::Critical));
    assert_eq!(severity(1_100, 996, Some(4_194_304)), None);
    assert_eq!(severity(12_000, 50, None), None);
}
