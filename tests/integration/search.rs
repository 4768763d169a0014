//! The search for znodes.

use futures::future::join_all;
use harness::console::CLUSTER;
use harness::{ApiClient, Fixture, Reply, encode_query, private, zookeeper};
use zooscope_protocol::RefusalCode;
use zooscope_protocol::api::ZnodeValue;
use zooscope_protocol::tree::search::SearchPage;

/// Viewers don't see `/hidden`, nor the data in `/masked`.
const RULES: &str = "[[policy]]\npath = '/hidden/**'\ndeny = { viewer = ['view'] }\n\
                     [[mask]]\npath = '/masked/**'\nunless = 'operator'\n";

fn search_url(query: &str) -> String {
    format!("/clusters/{CLUSTER}/search?q={}", encode_query(query))
}

fn paths(page: &SearchPage) -> Vec<&str> {
    page.items.iter().map(|found| found.path.as_str()).collect()
}

#[tokio::test]
async fn znodes_are_found_by_name_and_data() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    zookeeper::put(&client, "/config/billing", b"{\"max_batch\": 500}").await;
    zookeeper::put(&client, "/config/max_batch-docs", b"").await;

    let long = [&[b'x'; 5_000][..], b"max_batch"].concat();
    zookeeper::put(&client, "/config/long", &long).await;
    console.wait_for_znode("/config/long").await;

    let search = async |query: &str| console.get_json::<SearchPage>(&search_url(query)).await;

    let found = search("MAX_BATCH").await;
    assert_eq!(paths(&found), ["/config/billing", "/config/max_batch-docs"]);
    assert_eq!(
        (found.searched, found.truncated, &found.next),
        (found.total, 1, &None)
    );
    assert_eq!(found.items[0].data.as_ref().unwrap().matched, "max_batch");

    for (query, expected) in [
        (r#"/"max_batch": \d+/"#, &["/config/billing"][..]),
        ("path:/config size:>4k newer:1h", &["/config/long"]),
        ("/config/billing", &["/config/billing"]),
        ("max_batch path:/other/**", &[]),
    ] {
        assert_eq!(paths(&search(query).await), expected, "{query}");
    }

    // The znode that the cursor points to may be deleted between two pages.
    let first = console
        .get_json::<SearchPage>(&format!("{}&limit=1", search_url("max_batch")))
        .await;
    assert_eq!(paths(&first), ["/config/billing"]);

    let next = first.next.unwrap();
    client.delete(next.as_str(), None).await.unwrap();
    console
        .wait_for_json(&search_url("name:billing"), |page: &SearchPage| {
            page.items.is_empty()
        })
        .await;

    let after = format!(
        "{}&after={}",
        search_url("max_batch"),
        encode_query(next.as_str())
    );

    assert_eq!(
        paths(&console.get_json(&after).await),
        ["/config/max_batch-docs"]
    );
}

#[tokio::test]
async fn search_reveals_no_hidden_or_masked_znode() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let client = fixture.client().await;
    for path in ["/hidden/a", "/masked/a", "/open/a"] {
        zookeeper::put(&client, path, b"canary").await;
    }

    let [vic, ann] = fixture.console.sign_in_each(["vic", "ann"]).await;
    ann.wait_for_json(&search_url("canary"), |found: &SearchPage| {
        found.items.len() == 3
    })
    .await;

    for query in ["canary", "data:/^c/", "name:a size:6 data:/./"] {
        assert_eq!(
            paths(&vic.get_json(&search_url(query)).await),
            ["/open/a"],
            "{query}"
        );
    }

    let names: SearchPage = vic.get_json(&search_url("name:a size:6")).await;
    assert_eq!(
        paths(&names),
        ["/masked/a", "/open/a"],
        "its name is visible"
    );

    let total = async |user: &ApiClient| user.get_json::<SearchPage>(&search_url("x")).await.total;
    // The viewer's total leaves out `/hidden` and `/hidden/a`.
    assert_eq!(total(&vic).await + 2, total(&ann).await);
    let after = format!("{}&after=/hidden/a", search_url("canary"));
    assert_eq!(paths(&vic.get_json(&after).await), ["/open/a"]);
}

#[tokio::test]
async fn data_that_an_acl_has_withdrawn_is_not_shown() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let owner = private::client(&fixture.zookeeper.connect()).await;

    let withdrawn = ["/z/canary", "/z/directory", "/z/edited", "/z/leaf"];
    for path in withdrawn.into_iter().chain(["/z/open"]) {
        zookeeper::put(&owner, path, b"the canary").await;
    }
    zookeeper::put(&owner, "/z/directory/child", b"").await;
    console.wait_for_znode("/z/directory/child").await;
    zookeeper::put(&owner, "/z/edited", b"new").await;
    console.wait_for_version("/z/edited", 1).await;

    let values_url = format!("/clusters/{CLUSTER}/node/values?path=/z/edited");
    let values = async || console.get_json::<Vec<ZnodeValue>>(&values_url).await;
    let search = async || {
        console
            .get_json::<SearchPage>(&search_url("path:/z canary"))
            .await
    };
    assert_eq!((search().await.items.len(), values().await.len()), (4, 1));

    for path in withdrawn {
        private::tighten(&owner, path).await;
    }

    let found = search().await;
    assert_eq!(paths(&found), ["/z/canary", "/z/open"]);
    assert_eq!(found.items[0].data, None, "only its name matches");
    assert_eq!(found.items[1].data.as_ref().unwrap().before, "the ");
    assert_eq!(values().await, []);
}

/// Searches all data for "canary", and merges the pages.
async fn search_all_data(user: &ApiClient) -> SearchPage {
    let mut all = SearchPage::default();
    loop {
        let after = all
            .next
            .take()
            .map(|next| format!("&after={}", encode_query(next.as_str())));
        let page = format!(
            "{}&all_data=true{}",
            search_url("canary"),
            after.unwrap_or_default()
        );
        let page: SearchPage = user.get_json(&page).await;
        all.items.extend(page.items);
        all.truncated += page.truncated;
        all.read += page.read;
        all.next = page.next;

        if all.next.is_none() {
            return all;
        }
    }
}

#[tokio::test]
async fn large_data_is_searched_on_request() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let client = fixture.client().await;
    let filler = [b'x'; 100_000];
    for path in ["/hidden/a", "/masked/a", "/open/a"] {
        zookeeper::put(&client, path, &[&filler[..], b"canary"].concat()).await;
    }

    zookeeper::put(&client, "/open/b", &filler).await;
    let [vic, ann] = fixture.console.sign_in_each(["vic", "ann"]).await;
    ann.wait_for_json(&search_url("canary"), |found: &SearchPage| {
        (found.truncated, found.items.len()) == (4, 0)
    })
    .await;

    let found = search_all_data(&ann).await;
    assert_eq!(paths(&found), ["/hidden/a", "/masked/a", "/open/a"]);
    assert_eq!((found.truncated, found.read), (0, 4));

    let found = search_all_data(&vic).await;
    assert_eq!(paths(&found), ["/open/a"]);
    assert_eq!((found.truncated, found.read), (0, 2));
    assert_eq!(found.items[0].data.as_ref().unwrap().matched, "canary");
}

#[tokio::test]
async fn search_is_limited() {
    let fixture = Fixture::start_with_rules("").await;
    let vic = fixture.console.sign_in("vic").await;
    for (query, reason) in [
        ("a size:many", "character 3"),
        ("/(/", "unclosed group"),
        (r"/\w{9999}/", "too large"),
        ("path:app", "must start with '/'"),
        (&"a".repeat(1_025), "1024 bytes"),
    ] {
        let problem = vic.get(&search_url(query)).await.error_response();
        assert_eq!(
            problem.code,
            RefusalCode::BadRequest,
            "{query}: {}",
            problem.detail
        );

        assert!(
            problem.detail.contains(reason),
            "{query}: {}",
            problem.detail
        );
    }

    // Unicode word boundaries are slow on letters that are not ASCII.
    let slow = search_url(r"/[é-ü]{40}\b[0-9a-z]/");
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/slow", "n", 10_000, "é".repeat(300).as_bytes()).await;
    vic.wait_for_json(&search_url("name:n009999"), |found: &SearchPage| {
        found.items.len() == 1
    })
    .await;

    let page: SearchPage = vic.get_json(&slow).await;
    assert!(
        page.next.is_some() && page.searched < page.total,
        "it ends after 250 ms: {page:?}"
    );

    let replies = join_all((0..6).map(|_| vic.get(&slow))).await;
    let served = replies.iter().filter(|reply| reply.status == 200).count();
    let is_busy =
        |reply: &&Reply| reply.status == 503 && reply.error_response().code == RefusalCode::Busy;
    assert_eq!(served + replies.iter().filter(is_busy).count(), 6);
    assert!((1..6).contains(&served), "{served} of 6 parallel searches");

    assert_eq!(
        vic.get(&slow).await.status,
        200,
        "a finished search does not count"
    );
}
