//! A bad page in the saved past leaves a gap, and recording continues in a new file.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use harness::history::{block_lock, wait_for_recording};
use harness::zookeeper::options;
use harness::{Fixture, TIMEOUT, eventually};
use zooscope_protocol::history::{ContentionMap, IncidentPage, LockTimeline};

use crate::incidents::INCIDENT_TIMEOUT;

const THRESHOLDS: &str = "[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [1, 1, 3600]\n";
const CONTENTION: &str = "/clusters/test/history/contention";
const INCIDENTS: &str = "/clusters/test/incidents";

/// Overwrites the first page of a table. The console must be stopped.
fn damage_table(file: &Path, table: &str) {
    let database = rusqlite::Connection::open(file).unwrap();
    let sql =
        "SELECT (rootpage - 1) * page_size FROM sqlite_schema, pragma_page_size WHERE name = ?";
    let offset: i64 = database.query_row(sql, [table], |row| row.get(0)).unwrap();

    // Closing the database moves its write-ahead log into the main file.
    database.close().unwrap();
    File::options()
        .write(true)
        .open(file)
        .unwrap()
        .write_all_at(&[7; 512], offset.cast_unsigned())
        .unwrap();
}

#[tokio::test]
async fn bad_pages_leave_gaps_and_new_files() {
    let mut fixture = Fixture::start_with(options(), THRESHOLDS).await;
    let clients = [fixture.client().await, fixture.client().await];
    let console = &mut fixture.console;
    block_lock(&clients, "/lock").await;

    let incident = console
        .wait_for_json_within(INCIDENTS, INCIDENT_TIMEOUT, |page: &IncidentPage| {
            page.open > 0
        })
        .await
        .items
        .remove(0);
    let folder = console.data_dir().join("history/test");

    let is_saved = async || {
        let database = rusqlite::Connection::open(folder.join("summary.db"))?;
        database.query_row("SELECT id FROM incident", [], |row| row.get::<_, i64>(0))
    };

    eventually("the incident is saved", TIMEOUT, &is_saved).await;

    console.kill();
    damage_table(&folder.join("000001.db"), "journal");
    damage_table(&folder.join("summary.db"), "turns");
    console.restart().await;
    console.wait_until_live(TIMEOUT).await;
    wait_for_recording(console).await;

    let timeline: LockTimeline = console
        .get_json("/clusters/test/history/lock?path=/lock")
        .await;
    assert_eq!(timeline.contenders.len(), 2, "the new file is intact");
    assert!(
        timeline
            .gaps
            .iter()
            .any(|gap| gap.cause.to_string().contains("damaged")),
        "{timeline:?}"
    );

    let map: ContentionMap = console.get_json(CONTENTION).await;
    assert!(
        map.gaps
            .iter()
            .any(|gap| gap.cause.to_string().contains("contention map was damaged")),
        "{map:?}"
    );
    assert!(folder.join("000001.damaged").exists() && folder.join("summary.db.damaged").exists());
    let saved = eventually("the new file has the incident", TIMEOUT, &is_saved).await;
    assert_eq!(saved.cast_unsigned(), incident.id);
}
