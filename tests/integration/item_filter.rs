//! Filters and counts of items, with data that is longer than the mirror keeps.

use harness::console::CLUSTER;
use harness::{Fixture, encode_query, zookeeper};
use serde_json::json;
use zooscope_protocol::RefusalCode;
use zooscope_protocol::api::ItemPage;

/// Viewers don't see the first item, nor the data of the second.
const RULES: &str = "[[policy]]\npath = '/q/entry-100-0000000000'\ndeny = { viewer = ['view'] }\n\
                     [[mask]]\npath = '/q/entry-100-0000000001'\nunless = 'operator'\n";

fn items_url(filter: &str, more: &str) -> String {
    let filter = encode_query(filter);
    format!("/clusters/{CLUSTER}/queues/items?path=/q&where={filter}{more}")
}

#[tokio::test]
async fn long_items_are_read_on_request_unless_masked() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let client = fixture.client().await;
    let items = [
        ("acme", 9_000),
        ("acme", 9_000),
        ("acme", 9_000),
        ("acme", 600),
        ("acme-eu", 9),
    ];
    for (number, (tenant, size)) in items.into_iter().enumerate() {
        let data = json!({"body": "a".repeat(size), "tenant": tenant}).to_string();
        zookeeper::put(
            &client,
            &format!("/q/entry-100-{number:010}"),
            data.as_bytes(),
        )
        .await;
    }

    let [vic, ann] = fixture.console.sign_in_each(["vic", "ann"]).await;
    ann.wait_for_items("/q", 5).await;

    // Each case expects the depth, the matches, the unread items and the unreadable ones.
    for (user, more, expected) in [
        (&ann, "", (5, 1, 3, 0)),
        (&ann, "&all_data=true", (5, 4, 0, 0)),
        (&vic, "", (4, 1, 1, 1)),
        (&vic, "&all_data=true", (4, 2, 0, 1)),
    ] {
        let found: ItemPage = user.get_json(&items_url("tenant=acme", more)).await;
        let undecided = found.undecided;
        assert_eq!(
            (
                found.depth,
                found.page.total,
                undecided.unread,
                undecided.unreadable
            ),
            expected
        );
    }

    let url = items_url(" ", "&count_by=tenant&fields=true&all_data=true");
    let found: ItemPage = vic.get_json(&url).await;
    let counts = found.counts.unwrap();
    let values = counts.values.iter().map(|it| (it.value.as_str(), it.count));
    assert_eq!(Vec::from_iter(values), [("acme", 2), ("acme-eu", 1)]);
    assert_eq!(counts.undecided.unreadable, 1);
    assert_eq!(found.fields, ["priority", "body", "tenant"]);

    for url in [
        items_url("tenant = acme", ""),
        items_url(&"a".repeat(1_025), ""),
        items_url("", "&count_by=a.."),
    ] {
        assert_eq!(
            vic.get(&url).await.error_response().code,
            RefusalCode::BadRequest,
            "{url}"
        );
    }
}
