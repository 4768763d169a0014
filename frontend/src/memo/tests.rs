use std::sync::atomic::AtomicU32;

use any_spawner::Executor;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use reactive_graph::effect::Effect;
use reactive_graph::owner::Owner;
use reactive_graph::signal::RwSignal;
use reactive_graph::traits::{GetUntracked as _, Set as _};
use reactive_graph::wrappers::read::Signal;
use tokio::runtime::Builder;
use tokio::task::{LocalSet, yield_now};

use super::*;

const SIGNALS: usize = 3;

/// Runs effects as a browser does: after the code that has set their signals.
struct Page {
    tasks: LocalSet,
    _owner: Owner,
}

impl Page {
    fn new() -> Self {
        // The executor can be set only once, so the error of later calls is ignored.
        Executor::init_tokio().ok();

        let owner = Owner::new();
        owner.set();
        Self {
            tasks: LocalSet::new(),
            _owner: owner,
        }
    }

    /// Starts an effect that calls `read`, and returns a signal with the last value that the effect
    /// has read.
    fn show<T: Send + Sync + 'static>(
        &self,
        read: impl Fn() -> T + 'static,
    ) -> RwSignal<Option<T>> {
        let shown = RwSignal::new(None);
        let _tasks = self.tasks.enter();
        Effect::new(move || shown.set(Some(read())));
        shown
    }

    /// Runs the effects that are due.
    fn settle(&self) {
        let runtime = Builder::new_current_thread().build().unwrap();
        self.tasks.block_on(&runtime, yield_now());
    }
}

type Compute = Box<dyn Fn(Option<&bool>) -> bool + Send + Sync>;

/// Closes a folder, and returns the two values that its row shows afterwards.
fn row_of_closed_folder(new_memo: fn(Compute) -> Memo<bool>) -> Option<(bool, bool)> {
    let page = Page::new();
    let open_folders = RwSignal::new(1);
    let children = RwSignal::new(3);

    let is_open = new_memo(Box::new(move |_| open_folders.get() > 0));
    let has_children = new_memo(Box::new(move |_| is_open.get() || children.get() > 0));
    let row = page.show(move || (has_children.get(), is_open.get()));
    page.settle();

    open_folders.set(0);
    page.settle();
    row.get_untracked()
}

#[test]
fn effect_sees_the_input_of_an_unchanged_memo() {
    assert_eq!(row_of_closed_folder(memo), Some((true, false)));
}

#[test]
#[expect(clippy::disallowed_methods)]
fn plain_memos_still_leave_the_effect_stale() {
    let row = row_of_closed_folder(Memo::new);
    assert_eq!(row, Some((true, true)), "this module is no longer needed");
}

#[test]
fn memo_runs_only_after_a_change_of_its_inputs() {
    let page = Page::new();
    let number = RwSignal::new(1);
    let is_even = memo(move |_| number.get() % 2 == 0);

    let runs = Arc::new(AtomicU32::new(0));
    let counted = memo(move |_| (is_even.get(), runs.fetch_add(1, Ordering::Relaxed) + 1));
    let shown = page.show(move || counted.get());

    for (next, expected) in [(1, (false, 1)), (3, (false, 1)), (4, (true, 2))] {
        number.set(next);
        page.settle();
        assert_eq!(shown.get_untracked(), Some(expected));
    }
}

/// The three inputs of a generated memo. The memo reads the first, and depending on its value one
/// of the other two.
type Choice = [Index; 3];

fn choose(choice: &Choice, inputs: usize, read: impl Fn(usize) -> bool) -> bool {
    let [condition, then, otherwise] = choice.map(|input| input.index(inputs));
    match read(condition) {
        true => read(then),
        false => !read(otherwise),
    }
}

proptest! {
    #[test]
    fn effects_show_the_current_values_of_any_graph(
        choices in vec(any::<Choice>(), 1..8),
        effects in vec(any::<[Index; 3]>(), 1..4),
        changes in vec(any::<[bool; SIGNALS]>(), 1..10),
    ) {
        let page = Page::new();
        let signals = [false; SIGNALS].map(RwSignal::new);
        let mut nodes: Vec<Signal<bool>> = signals.map(Signal::from).into();
        for choice in choices.clone() {
            let inputs = nodes.clone();
            nodes.push(memo(move |_| choose(&choice, inputs.len(), |at| inputs[at].get())).into());
        }

        let show = |reads: &[Index; 3]| {
            let reads = reads.map(|read| *read.get(&nodes));
            page.show(move || reads.map(|node| node.get()))
        };
        let shown: Vec<_> = effects.iter().map(show).collect();

        for change in changes {
            for (signal, value) in signals.iter().zip(change) {
                if signal.get_untracked() != value {
                    signal.set(value);
                }
            }
            page.settle();

            let mut values = change.to_vec();
            for choice in &choices {
                values.push(choose(choice, values.len(), |at| values[at]));
            }
            for (reads, shown) in effects.iter().zip(&shown) {
                let expected = reads.map(|read| *read.get(&values));
                prop_assert_eq!(shown.get_untracked(), Some(expected));
            }
        }
    }
}
