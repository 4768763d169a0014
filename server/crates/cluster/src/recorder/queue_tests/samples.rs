//! The samples of queues: in Rewind, and as the source of the sums of earlier versions.

use zooscope_model::views;
use zooscope_protocol::Queue;
use zooscope_protocol::fact::gap::GapCause;
use zooscope_protocol::history::RecordingGap;

use super::*;
use crate::recorder::file::RecordingFile;

const DAY_MS: i64 = 24 * 60 * 60 * 1_000;

async fn queues_at(run: &Simulation, offset_ms: i64) -> Vec<Queue> {
    let revision = run
        .recorder
        .revision_at(Timestamp(START + offset_ms), &run.revision);
    let revision = revision.await.unwrap();

    let paths = views::all_queues(&revision).filter(|it| it.as_str() != "/q");
    Vec::from_iter(paths.filter_map(|path| views::queue(&revision, path)))
}

#[tokio::test]
async fn rewind_of_many_busy_queues_is_right_or_says_its_age() {
    const QUEUES: usize = 120;

    let mut run = Simulation::new(Vec::new());
    for queue in 0..QUEUES {
        run.create(&path(&format!("/t{queue}")), 0, "");
    }
    for second in 0..29 {
        for queue in 0..QUEUES {
            run.create(&path(&format!("/t{queue}/entry-100-{second:010}")), 0, "");
        }
        run.publish(1_000);
        run.apply(Input::Tick);
        run.writer.commit().unwrap();
    }
    run.recorder.sums.save(Duration::ZERO);

    let queues = queues_at(&run, 20_000).await;
    assert_eq!(queues.len(), QUEUES);
    for queue in queues {
        assert_eq!((queue.depth, queue.as_of), (20, None), "{queue:?}");
        assert_eq!(queue.oldest, Some(Timestamp(START)));
    }

    // Without sums, the samples remain, each with its time.
    let database = &run.recorder.sums.database;
    assert!(database.write(|it| it.execute_batch("DELETE FROM queue_column")));
    let queues = queues_at(&run, 27_000).await;
    assert!(queues.iter().any(|queue| queue.as_of.is_some()));
    for queue in queues {
        let age_ms = queue
            .as_of
            .map_or(0, |it| it.millis_until(Timestamp(START + 27_000)));
        assert!(
            u64::from(queue.depth) + age_ms.max(10_000) / 1_000 >= 27,
            "{queue:?}"
        );
    }
}

#[tokio::test]
async fn samples_store_no_masked_name() {
    let findings = async |masks| {
        let mut run = Simulation::new(masks);
        run.create(&item(0), 0, "");
        run.create(&claim(0), 7, "worker-a");
        for _ in 0..60 {
            run.publish(60_000);
            run.settle();
        }

        let revision = run.recorder.revision_at(run.now(), &run.revision);
        let queue = views::queue(&revision.await.unwrap(), &path("/q")).unwrap();
        assert!(!queue.findings.is_empty(), "{queue:?}");
        format!("{:?}", queue.findings)
    };

    assert!(findings(Vec::new()).await.contains("worker-a"));
    let masked = findings(vec![PathPattern::parse("/q/taken/*").unwrap()]).await;
    assert!(!masked.contains("worker-a"), "{masked}");
}

fn sample(queue: &str, depth: u32, oldest_ms: i64, out_rate: Option<f64>) -> Queue {
    Queue {
        path: path(queue),
        depth,
        oldest: (depth > 0).then_some(Timestamp(START + oldest_ms)),
        in_rate: out_rate.map(|rate| 2.0 * rate),
        out_rate,
        ..Queue::default()
    }
}

/// Writes a minute of samples, and starts a console on them twice, a day later. Returns the history
/// of `/q` in columns of a second.
fn upgraded(write: impl Fn(&RecordingFile)) -> QueueHistory {
    let folder = tempfile::tempdir().unwrap();
    let recording = folder.path().join("history/test");
    std::fs::create_dir_all(&recording).unwrap();

    let mut file =
        RecordingFile::create(&recording.join("000001.db"), Timestamp(START), None).unwrap();
    write(&file);
    file.commit(Timestamp(START + 60_000)).unwrap();
    drop(file);

    let options = Options {
        data_dir: folder.path().to_owned(),
        history: HistoryLimits {
            keep_days: 14,
            max_mib: 1_024,
        },
        ..Options::for_tests()
    };
    let [first, second] = [(); 2].map(|()| {
        let (_, mirror) = mirror::create(&options, Clock::new(|| Timestamp(START + DAY_MS)));
        let sums = Sums::open(&options, mirror.clock(), None).unwrap();
        Recorder::open(&options, &mirror, sums.clone(), None);

        let (times, queue) = ((Timestamp(START), Timestamp(START + 100_000)), path("/q"));
        let range = sums.read(
            times,
            Scope::Queue(&queue),
            &Unrestricted,
            &mirror.current(),
        );
        queue_history(&range.unwrap(), &queue)
    });
    assert_eq!(first, second);
    first
}

fn add(file: &RecordingFile, at_ms: i64, queue: &Queue) {
    file.add_sample(&queue.path, Timestamp(START + at_ms), Some(queue))
        .unwrap();
}

fn every_tenth(values: &[Option<f64>]) -> Vec<Option<f64>> {
    Vec::from_iter(values.iter().copied().skip(9).step_by(10).take(6))
}

#[test]
fn old_samples_become_sums_without_counts() {
    let history = upgraded(|file| {
        add(file, 5_000, &sample("/q", 9, 1_000, None));
        add(file, 15_000, &sample("/q", 2, 1_000, Some(1.0)));
        add(file, 40_000, &sample("/q", 0, 0, Some(0.0)));
        file.add_sample(&path("/q"), Timestamp(START + 50_000), None)
            .unwrap();

        let gap = RecordingGap {
            since: Timestamp(START + 20_000),
            until: Some(Timestamp(START + 30_000)),
            cause: GapCause::Disconnected.into(),
        };
        file.add_gap(&gap).unwrap();
    });

    assert_eq!(
        every_tenth(&history.depth),
        [Some(9.0), Some(2.0), None, Some(2.0), Some(0.0), None]
    );
    assert_eq!(
        every_tenth(&history.in_rate),
        [None, Some(2.0), None, Some(2.0), Some(0.0), None]
    );

    // An item of a busy queue stops ageing at its last sample.
    assert_eq!(
        every_tenth(&history.oldest_ms),
        [
            Some(9_000.0),
            Some(14_000.0),
            None,
            Some(14_000.0),
            Some(0.0),
            None
        ]
    );

    let figures = history.figures;
    assert_eq!((figures.recorded_ms, figures.max_depth), (35_000, Some(9)));
    assert_eq!(
        (figures.arrived, figures.waiting, figures.details),
        (None, None, None)
    );
}

#[test]
fn old_sample_ends_at_a_round_that_may_have_skipped_it() {
    for (others, expected) in [(49, Some(3.0)), (50, None)] {
        let history = upgraded(|file| {
            add(file, 0, &sample("/q", 3, 0, Some(1.0)));
            for other in 0..others {
                add(file, 20_000, &sample(&format!("/t{other}"), 1, 0, None));
            }
        });
        assert_eq!(
            (history.depth[19], history.depth[20]),
            (Some(3.0), expected)
        );
    }
}

#[test]
fn old_sample_outlasts_a_burst_if_a_round_confirms_it() {
    let history = upgraded(|file| {
        add(file, 0, &sample("/q", 3, 0, Some(0.0)));
        for (at_ms, others) in [(20_000, 50), (30_000, 1), (40_000, 50)] {
            for other in 0..others {
                add(file, at_ms, &sample(&format!("/t{other}"), 1, 0, None));
            }
        }
    });
    assert_eq!(history.depth[..40], [Some(3.0); 40]);
    assert_eq!(history.depth[40], None);
}
