//! The way of items through the dead letters and back.

use harness::job::job_request;
use harness::zookeeper::options;
use harness::{Fixture, TIMEOUT, eventually};
use serde_json::json;
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::{Content, View, ZnodePath};

#[tokio::test]
async fn items_of_one_transaction_return_in_order() {
    let config = "[[dead_letter]]\nqueue = '/jobs/*'\nto = '/letters/{name}'\n";
    let fixture = Fixture::start_with(options(), config).await;
    let console = &fixture.console;
    let kazoo = fixture.kazoo().await;

    // The items fill more than one batch, and the urgent ones are added last.
    let data: Vec<String> = (0..60).map(|number| number.to_string()).collect();
    kazoo
        .create_client("mail", "LockingQueue", "/jobs/mail", json!({}))
        .await;
    for (priority, data) in [(100, &data[10..]), (5, &data[..10])] {
        let put = json!({"do": "put_all", "object": "mail", "data": data, "priority": priority});
        kazoo.command(put).await;
    }
    console.wait_for_items("/jobs/mail", data.len()).await;

    let mut stream = console.stream(Codec::Postcard).await;
    let path = ZnodePath::parse("/jobs/mail").unwrap();
    let id = stream
        .subscribe(View::Queue {
            path,
            start: 0,
            limit: 1,
        })
        .await;
    let directory = ZnodePath::parse("/letters/mail").ok();
    stream
        .wait_for(
            id,
            "the queue names its dead letters",
            |content| matches!(content, Content::Queue(detail) if detail.dead_letters == directory),
        )
        .await;

    let run = async |action, queue| {
        let plan = console.plan_job(&job_request(action, queue, None)).await;
        let ended = console.run_job(&plan.unwrap(), TIMEOUT).await;
        assert_eq!(ended.done as usize, data.len(), "{ended:?}");
    };

    run(JobAction::DeadLetter {}, "/jobs/mail").await;
    eventually("each letter has its origin", TIMEOUT, async || {
        let letters = console.wait_for_items("/letters/mail", data.len()).await;
        let mut letters = letters.into_iter();
        let incomplete = letters.find(|letter| letter.dead_letter_origin.is_none());
        incomplete.map_or(Ok(()), Err)
    })
    .await;
    run(JobAction::Replay {}, "/letters/mail").await;

    for expected in &data {
        assert_eq!(kazoo.take("mail").await, expected.as_str());
        assert!(kazoo.finish("mail").await);
    }
}
