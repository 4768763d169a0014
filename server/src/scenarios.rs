//! Runs the files in `tests/scenarios` through the model, the incidents and the alerts, with a
//! simulated clock. The README in that folder describes their syntax.

mod clients;
mod explanations;
mod receivers;
mod run;
mod script;
mod server;

use self::run::Run;
use self::script::{Command, MINUTE, SECOND, Script};

#[test]
fn forms() {
    run_folder("forms");
}

#[test]
fn verdicts() {
    run_folder("verdicts");
}

#[test]
fn alerts() {
    run_folder("alerts");
}

mod heavy {
    #[test]
    fn weeks() {
        super::run_folder("weeks");
    }

    #[test]
    fn contention() {
        super::run_folder("contention");
    }

    #[test]
    fn outages() {
        super::run_folder("outages");
    }
}

/// Runs the scenarios in a folder. If the variable `SCENARIO` is set, only the files whose path
/// contains its value are run.
fn run_folder(name: &str) {
    let folder = format!("{}/../tests/scenarios/{name}", env!("CARGO_MANIFEST_DIR"));
    assert!(std::fs::read_dir(&folder).unwrap().next().is_some());
    let wanted = std::env::var("SCENARIO").unwrap_or_default();

    let run_file = |file: &mut datadriven::TestFile| {
        println!("{}", file.filename);
        file.run(|case| {
            let seed = case.try_take_arg("seed").unwrap().unwrap_or(1);
            let script = Script::parse(&case.input, seed);
            let run = Run::through(&script);

            let mut lines = run.lines();
            if case.take_flag("vary").unwrap() {
                lines.extend(variations(&script, &run));
            }
            lines.join("\n") + "\n"
        });
    };
    datadriven::walk_exclusive(&folder, run_file, |file| !file.filename.contains(&wanted));
}

/// Runs four variations of a script. Three add a restart, a lost connection or a mute soon after
/// the first alert. The fourth repeats the script, so that its problem flaps.
fn variations(script: &Script, plain: &Run) -> [String; 4] {
    let at = plain
        .first_alert()
        .map_or(script.end / 2, |at| at + 5 * SECOND);

    let scripts = [
        (
            "restart",
            script
                .with(at, Command::StopConsole)
                .with(at + 5 * SECOND, Command::StartConsole),
        ),
        (
            "gap",
            script
                .with(at, Command::Disconnect)
                .with(at + 20 * SECOND, Command::Reconnect),
        ),
        ("mute", script.with(at, Command::Mute(60 * MINUTE))),
        ("flap", script.repeated(3)),
    ];

    // Each thread is named after its variation, so that a panic shows which variation failed.
    std::thread::scope(|scope| {
        let runs = scripts.map(|(name, script)| {
            let run = move || format!("with a {name}: {}", Run::through(&script).alert_summary());
            std::thread::Builder::new()
                .name(name.to_owned())
                .spawn_scoped(scope, run)
                .unwrap()
        });
        runs.map(|run| run.join().unwrap())
    })
}
