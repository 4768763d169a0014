//! Damages each file of a used data folder in turn. The console must serve the locks or exit with
//! advice, and never hang.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::data_folder::{LOCK, Start, Trial, UsedFolder, read_files};
use harness::print_line;
use harness::wait::env_seconds;
use zooscope_protocol::api::UserBody;

const PAGE_BYTES: usize = 4_096;

#[derive(Debug, Clone, Copy)]
enum Damage {
    Overwritten { page: usize },
    Cut,
    Emptied,
    Deleted,
}

#[derive(Debug, Default)]
struct Counts {
    served: u32,
    served_without_actions: u32,
    exited_with_advice: u32,
    slowest: Duration,
}

impl Damage {
    /// Lists the kinds of damage for a file. Each page of the audit log is overwritten in turn. In
    /// other files only the first and the last page are, unless `ZOOSCOPE_ALL_PAGES` is set.
    fn all(name: &str, length: usize) -> Vec<Self> {
        let pages = length.div_ceil(PAGE_BYTES);
        let takes_all = name == "audit.db" || std::env::var_os("ZOOSCOPE_ALL_PAGES").is_some();
        let chosen = (0..pages).filter(|page| takes_all || *page == 0 || page + 1 == pages);

        let overwritten = chosen.map(|page| Self::Overwritten { page });
        overwritten
            .chain([Self::Cut, Self::Emptied, Self::Deleted])
            .collect()
    }

    fn apply(self, path: &Path) {
        let file = File::options().write(true).open(path).unwrap();
        let length = file.metadata().unwrap().len();

        match self {
            Self::Overwritten { page } => {
                let start = (page * PAGE_BYTES) as u64;
                let bytes = vec![0xa5; PAGE_BYTES.min((length - start) as usize)];
                file.write_all_at(&bytes, start).unwrap();
            }
            Self::Cut => file.set_len(length / 2).unwrap(),
            Self::Emptied => file.set_len(0).unwrap(),
            Self::Deleted => fs::remove_file(path).unwrap(),
        }
    }
}

async fn try_damage(used: &UsedFolder, name: &str, damage: Damage, counts: &mut Counts) {
    let label = format!("{name}, {damage:?}");
    let mut trial = Trial::new(&used.path(), &used.config);
    damage.apply(&trial.data_dir().join(name));

    let started = Instant::now();
    let is_log = name == "audit.db";
    match trial.start(None).await.0 {
        Start::Listens(console) => {
            console.wait_for_holder(LOCK).await;
            let user: UserBody = console.get_json("/session").await;
            assert!(is_log || user.audit_damage.is_none(), "{label}");

            counts.served += 1;
            counts.served_without_actions += u32::from(user.audit_damage.is_some());
        }
        Start::Exited { code, output } => {
            let has_advice = output.contains(name) && output.contains("move it away");
            assert!(
                code == Some(2) && has_advice && !is_log,
                "{label}: {output}"
            );
            counts.exited_with_advice += 1;
        }
        Start::AtFailpoint => unreachable!(),
    }
    counts.slowest = counts.slowest.max(started.elapsed());
    assert!(
        !trial.output().contains("panicked"),
        "{label}: {}",
        trial.output()
    );

    let (code, output) = trial.command(&["audit", "verify"]).await;
    assert_eq!(output.contains("intact"), !is_log, "{label}: {output}");
    assert_eq!(code == Some(0), !is_log, "{label}: {output}");
}

#[tokio::test]
async fn no_damaged_file_hangs_the_start_or_passes_as_intact() {
    let used = UsedFolder::create().await;
    let files = read_files(&used.path());

    let mut counts = Counts::default();
    for (name, bytes) in &files {
        for damage in Damage::all(name, bytes.len()) {
            try_damage(&used, name, damage, &mut counts).await;
        }
    }

    print_line(&format!("{} damaged files: {counts:?}", files.len()));
    assert!(counts.served_without_actions > 0 && counts.exited_with_advice > 0);
    assert!(counts.slowest < env_seconds("ZOOSCOPE_START_SECONDS", 20));
}
