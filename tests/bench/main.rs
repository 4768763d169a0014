//! `make bench`: measures the console and compares each figure with a reference from the same run.
//! See README.md.

mod rows;
mod table;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

use harness::scale::{plain_reads, seeded_zookeeper};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    // The benchmark starts itself with these arguments, to time a plain read of a tree in a process
    // of its own.
    if let [word, connect, root] = arguments.as_slice()
        && word == rows::WALK_COMMAND
    {
        runtime.block_on(async {
            let walked = plain_reads::walk(&seeded_zookeeper::client(connect).await, root).await;
            println!("{} {}", walked.took.as_secs_f64(), walked.znodes);
        });
        return ExitCode::SUCCESS;
    }

    let mut selected = Vec::new();
    let mut update_readme = false;
    for argument in arguments {
        match argument.as_str() {
            // Cargo adds this argument when it runs a benchmark.
            "--bench" => {}
            "--write" => update_readme = true,
            row if rows::ROWS.contains(&row) => selected.push(argument),
            other => {
                eprintln!(
                    "unknown row `{other}`: choose from {}",
                    rows::ROWS.join(", ")
                );
                return ExitCode::from(2);
            }
        }
    }

    if update_readme && !selected.is_empty() {
        eprintln!("the README has one whole run: leave out the rows, or --write");
        return ExitCode::from(2);
    }

    let machine = table::describe_machine();
    let start = Instant::now();
    let rows = runtime.block_on(rows::measure(&selected));
    print!("\n{}", table::plain(&rows));

    let minutes = start.elapsed().as_secs() / 60;
    let introduction = format!("One run of {minutes} minutes on {machine}.");
    let tables = table::markdown(&rows, &introduction);

    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| PathBuf::from("target"), PathBuf::from);
    let mut written = std::fs::write(target.join("bench.md"), &tables);
    if update_readme {
        let readme = Path::new(env!("CARGO_MANIFEST_DIR")).join("bench/README.md");
        written = written.and_then(|()| table::replace_between_markers(&readme, &tables));
    }

    if let Err(error) = written {
        eprintln!("the table was not written: {error}");
        return ExitCode::FAILURE;
    }

    let missed: Vec<&str> = rows.iter().filter_map(table::Row::missed).collect();
    if !missed.is_empty() {
        eprintln!("these rows missed their targets: {}", missed.join("; "));
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
