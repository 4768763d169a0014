//! Problems in the stream.

use std::time::{SystemTime, UNIX_EPOCH};

use harness::Fixture;
use harness::stream::StreamClient;
use zooscope_protocol::ensemble::EnsembleHealth;
use zooscope_protocol::problem::{ProblemKey, ProblemList};
use zooscope_protocol::view::ProblemFilter;
use zooscope_protocol::{Content, FindingCode, Timestamp, View};

/// A hold is a warning after two seconds, and so is a wait.
const THRESHOLDS: &str = "[thresholds]\nheld_s = [1, 2, 3600]\nwaiting_s = [1, 2, 3600]\n";

fn now() -> Timestamp {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Timestamp(elapsed.as_millis().try_into().unwrap())
}

fn open_problems() -> View {
    View::Problems(ProblemFilter {
        open: Some(true),
        ..ProblemFilter::first(50)
    })
}

fn list_where(check: impl Fn(&ProblemList) -> bool) -> impl Fn(&Content) -> bool {
    move |content| matches!(content, Content::Problems(list) if check(list))
}

#[tokio::test]
async fn stream_follows_problems_through_an_outage() {
    let (fixture, proxy) = Fixture::start_behind_proxy(THRESHOLDS).await;
    let kazoo = fixture.kazoo().await;
    let observer = fixture.client().await;
    let mut stream = StreamClient::open(&fixture.console).await;
    let list = stream.subscribe(open_problems()).await;
    let ensemble = stream.subscribe(View::Ensemble).await;
    let key = ProblemKey("lock:/locks/pay".to_owned());
    let row = stream.load(View::Problem { key: key.clone() }).await;
    assert_eq!(stream.content(row), Some(&Content::Problem(None)));

    let is_clear = list_where(|list| list.open == 0 && !list.incomplete);
    stream
        .wait_for(list, "there is no problem", &is_clear)
        .await;

    kazoo
        .queue_for_lock(&observer, "/locks/pay", &["ann", "bob"])
        .await;
    let has_lock = list_where(|list| list.items.iter().any(|row| row.key == key));
    stream
        .wait_for(list, "the lock is a problem", &has_lock)
        .await;
    let names_holder = |content: &Content| matches!(content, Content::Problem(Some(row)) if row.clients[0].label() == "ann");
    stream
        .wait_for(row, "the row names the holder", names_holder)
        .await;
    let stuck_at = now();

    proxy.cut();
    let is_down = list_where(|list| {
        let worst = list.items.first().map(|row| row.finding.code());
        list.incomplete && worst == Some(FindingCode::EnsembleDown)
    });
    stream
        .wait_for(list, "the outage is the worst problem", is_down)
        .await;
    let shows_outage = |content: &Content| matches!(content, Content::Ensemble(ensemble) if ensemble.health == EnsembleHealth::Down);
    stream
        .wait_for(ensemble, "the ensemble is down", shows_outage)
        .await;

    kazoo.release("ann").await.unwrap();
    proxy.heal();
    stream
        .wait_for(list, "both problems have ended", &is_clear)
        .await;

    let past = stream.subscribe_at(open_problems(), Some(stuck_at)).await;
    stream
        .wait_for(past, "the past has the problem", &has_lock)
        .await;
    let unrecorded = stream
        .subscribe_at(open_problems(), Some(Timestamp(1)))
        .await;
    let is_unknown = list_where(|list| list.incomplete);
    stream
        .wait_for(
            unrecorded,
            "an unrecorded moment proves nothing",
            is_unknown,
        )
        .await;
}
