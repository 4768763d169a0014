//! Plays seeded stories of slow locks and queues through the real sums, and compares their
//! explanations with the truth. `ZOOSCOPE_STORY_SEEDS` sets the number of runs of each story, and
//! `ZOOSCOPE_STORY` selects the stories whose names contain it.

mod console;
mod lock_clients;
mod lock_stories;
mod queue_clients;
mod queue_stories;
mod table;
mod truth;
mod world;

mod heavy {
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Instant;
    use std::{env, thread};

    use super::table::{Row, Table};
    use super::truth::Story;
    use super::{lock_stories, queue_stories};

    #[test]
    fn stories_get_their_causes() {
        let seeds = env::var("ZOOSCOPE_STORY_SEEDS").map_or(2, |it| it.parse().unwrap());
        let wanted = env::var("ZOOSCOPE_STORY").unwrap_or_default();

        let (locks, queues) = (lock_stories::all(), queue_stories::all());
        let locks = locks.iter().map(|story| story as &dyn Story);
        let stories = locks.chain(queues.iter().map(|story| story as &dyn Story));
        let stories = stories.filter(|story| story.name().contains(&wanted));

        let table = Table(stories.map(|story| play(story, seeds)).collect());
        assert!(!table.0.is_empty(), "no story's name contains {wanted:?}");
        println!("{table}");

        let failures = table.failures();
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    /// Plays a story once with each seed, on all cores.
    fn play(story: &dyn Story, seeds: usize) -> Row {
        let began = Instant::now();
        let name = story.name();
        let next_seed = AtomicUsize::new(0);
        let outcomes = Mutex::new(Vec::new());

        // Stories would begin with the same random numbers if the seed alone chose them.
        let salt = (name.bytes()).fold(0_u64, |sum, byte| sum.rotate_left(7) ^ u64::from(byte));
        thread::scope(|scope| {
            for _ in 0..thread::available_parallelism().unwrap().get() {
                scope.spawn(|| {
                    while let seed = next_seed.fetch_add(1, Ordering::Relaxed)
                        && seed < seeds
                    {
                        let outcome = story.play(salt.wrapping_add(seed as u64));
                        outcomes.lock().unwrap().push((seed, outcome));
                    }
                });
            }
        });

        let mut outcomes = outcomes.into_inner().unwrap();
        outcomes.sort_by_key(|(seed, _)| *seed);
        Row {
            name,
            outcomes: outcomes.into_iter().map(|(_, outcome)| outcome).collect(),
            elapsed: began.elapsed(),
        }
    }
}
