#!/usr/bin/env bash
# In reactive_graph 0.2.16, the core of Leptos 0.8, an effect does not run after a memo that it reads has changed, if it first reads another
# memo that depends on that one and keeps its value. With the two reads in the other order, it runs. Version 0.2.17 has repaired this.
#
# Seen after the folder was closed:
#   dependent memo first: is_open = true
#   its input first: is_open = false
#
# Needs cargo. Fails if the behaviour changes.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cargo init --quiet --vcs none --name folder .
cargo add --quiet reactive_graph@=0.2.16 --features effects
cargo add --quiet any_spawner@=0.3.0 --features futures-executor
cat >src/main.rs <<'EOF'
use any_spawner::Executor;
use reactive_graph::{computed::Memo, effect::Effect, owner::Owner, prelude::*, signal::RwSignal};

fn main() {
    Executor::init_futures_executor().unwrap();
    let owner = Owner::new();
    owner.set();

    for (order, reads_input_first) in [("dependent memo first", false), ("its input first", true)] {
        let open_folders = RwSignal::new(1);
        let children = RwSignal::new(3);
        let is_open = Memo::new(move |_| open_folders.get() > 0);
        let has_children = Memo::new(move |_| is_open.get() || children.get() > 0);

        let shown = RwSignal::new(false);
        Effect::new(move || {
            if reads_input_first {
                is_open.get();
            }
            shown.set(has_children.get() && is_open.get());
        });
        Executor::poll_local();

        open_folders.set(0);
        Executor::poll_local();
        println!("{order}: is_open = {}", shown.get_untracked());
    }
}
EOF

seen=$(cargo run --quiet --target-dir target)
echo "$seen"
[ "$seen" = $'dependent memo first: is_open = true\nits input first: is_open = false' ]
