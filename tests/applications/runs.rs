//! Runs each script of `runs/` beside a live console. With `ZOOSCOPE_RECORD=1`, the run replaces
//! the script's recording.

use std::fs;
use std::path::Path;

use harness::requirements::{binary, installed, package_file, python_packages};
use harness::{command, print_line};
use serde::Deserialize;
use zooscope_protocol::history::problem::ProblemList;
use zooscope_protocol::stream::view::ApplicationDetail;

use crate::recording::Recording;
use crate::score::{Answer, Score};

/// A line of `answers.jsonl`.
#[derive(Deserialize)]
struct Line {
    at: i64,
    problems: ProblemList,
    applications: Vec<ApplicationDetail>,
}

fn run(name: &str) {
    // This folder is not removed after the test, so that the logs in it can be read.
    let output = Path::new(env!("CARGO_TARGET_TMPDIR")).join("applications");

    harness::run(
        command("python3")
            .arg("-B")
            .arg(package_file(&format!("applications/runs/{name}.py")))
            .arg(&output)
            .env("PYTHONPATH", python_packages())
            .env("PEER_DOWNLOADS", installed(""))
            .env("ZOOSCOPE_BIN", binary()),
    );

    let file = format!("{name}.jsonl");
    let recording = Recording::read(&output.join(&file));
    if std::env::var_os("ZOOSCOPE_RECORD").is_some() {
        fs::copy(output.join(&file), Recording::folder().join(&file)).unwrap();
    }

    let score = Score::of(&recording, &read_answers(&output.join(name)));
    print_line(&score.to_string());
    assert!(score.is_perfect(), "{score}");
}

fn read_answers(folder: &Path) -> Vec<Answer> {
    let answer = |line: &str| {
        let Line {
            at,
            problems,
            applications,
        } = serde_json::from_str(line).unwrap();

        // An answer of a console that is not live proves nothing, so it is skipped.
        (!problems.incomplete).then(|| Answer {
            at,
            problems: problems.items.into_iter().map(|row| row.finding).collect(),
            applications,
        })
    };

    let text = fs::read_to_string(folder.join("answers.jsonl")).unwrap();
    text.lines().filter_map(answer).collect()
}

macro_rules! runs {
    ($($name:ident),* $(,)?) => {$(
        #[test]
        fn $name() {
            run(&stringify!($name).replace('_', "-"));
        }
    )*};
}

runs! {
    accumulo, bookkeeper, clickhouse, curator_ttl, dubbo, elasticjob, flink, go_locks, hbase, hdfs, helix, kafka, kafka_migration,
    patroni, pulsar, shedlock, solr, spring_cloud, spring_integration, storm, vault, vitess, yarn, yarn_curator,
}
