//! Reads the first part of a scenario. Times are in milliseconds since its start.

use std::f64::consts::TAU;
use std::ops::RangeInclusive;

use zooscope_protocol::Declaration;
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::text::duration::parse_duration;

pub(super) const SECOND: i64 = 1_000;
pub(super) const MINUTE: i64 = 60 * SECOND;

#[derive(Debug, Clone)]
pub(super) struct Script {
    pub(super) seed: u64,
    pub(super) groups: Vec<Group>,
    /// The commands of the script with their times, sorted by time.
    pub(super) steps: Vec<(i64, Command)>,
    pub(super) end: i64,
}

/// A group of clients that behave alike.
#[derive(Debug, Clone)]
pub(super) struct Group {
    pub(super) name: String,
    pub(super) form: Form,
    /// The locks that a client takes, each while it holds the previous ones. `{}` stands for the
    /// number of the current minute, and `*` for a random number.
    pub(super) paths: Vec<String>,
    pub(super) count: i64,
    pub(super) threads: i64,
    pub(super) from: i64,
    /// The delay between the start of one thread and the start of the next.
    pub(super) stagger: i64,
    pub(super) hold: Length,
    pub(super) pause: Length,
    pub(super) every: Option<i64>,
    pub(super) timeout: Option<i64>,
    pub(super) turns: u32,
    pub(super) leases: usize,
    pub(super) label: String,
    pub(super) keeps_session: bool,
    /// Whether a consumer with claims returns its items instead of deleting them.
    pub(super) fails: bool,
}

/// A random duration.
#[derive(Debug, Clone)]
pub(super) enum Length {
    Between(RangeInclusive<i64>),
    /// A log-normal distribution with this median. One duration in a hundred is ten times as long.
    HeavyTailed(i64),
    /// One length for noon and one for midnight. In between, the length changes smoothly.
    DayAndNight(Box<[Self; 2]>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Form {
    KazooLock,
    CuratorLock,
    AiozkLock,
    KazooSemaphore,
    CuratorSemaphore,
    ZnodeLock,
    NumberedLock,
    /// Like `NumberedLock`, but a client waits only for znodes that have its own label.
    ResourceLock,
    Member,
    Producer,
    Consumer,
    LockingProducer,
    LockingConsumer,
    /// The producer of a hand-written queue, whose items have its label.
    NumberedProducer,
}

#[derive(Debug, Clone)]
pub(super) enum Command {
    Clients {
        verb: Verb,
        name: String,
        options: Vec<String>,
    },
    /// A console acts on the first `count` items of a directory, in one transaction.
    Act {
        action: ActionKind,
        directory: String,
        count: usize,
    },
    StopConsole,
    StartConsole,
    Disconnect,
    Reconnect,
    /// Mutes the alerts for this duration. A duration of 0 ends the mute.
    Mute(i64),
    /// An operator dismisses each incident that can be dismissed.
    Dismiss,
    /// The receiver answers with this status from now on.
    Answer {
        receiver: String,
        status: u16,
    },
    Look,
    /// Records the sums of a lock, family or queue for the period `length` before this step, and
    /// the console's explanation of them.
    Explain {
        path: String,
        length: i64,
    },
    /// An operator says that the newest incident was a fault.
    MarkFault,
    /// Replaces the scenario's path setting. Only one setting is in force at a time.
    Setting(Box<Declaration>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumString)]
#[strum(serialize_all = "lowercase")]
pub(super) enum Verb {
    Hang,
    Resume,
    Restart,
    Kill,
    Release,
    Stop,
    Start,
    Redeploy,
    Set,
}

impl Script {
    pub(super) fn parse(text: &str, seed: u64) -> Self {
        let mut script = Self {
            seed,
            groups: Vec::new(),
            steps: Vec::new(),
            end: 0,
        };

        let mut repeated = Vec::new();
        for line in text.lines() {
            let words = line
                .split_whitespace()
                .take_while(|word| !word.starts_with('#'));
            match words.collect::<Vec<_>>()[..] {
                [] => {}
                ["at", at, "end"] => script.end = parse_time(at),
                ["at", at, "every", interval, ref words @ ..] => {
                    repeated.push((parse_time(at), parse_time(interval), words.to_vec()));
                }
                ["at", at, ref words @ ..] => script.add_step(parse_time(at), words),
                [name, form, paths, ref options @ ..] => {
                    let mut group = Group::new(name, form.parse().expect(line), paths);
                    options.iter().for_each(|option| group.set(option));
                    script.groups.push(group);
                }
                _ => panic!("cannot read the line: {line}"),
            }
        }

        for (first, interval, words) in repeated {
            let (until, words) = match words[..] {
                ["until", until, ref words @ ..] => (parse_time(until), words),
                ref words => (script.end, words),
            };
            for at in (first..until).step_by(interval as usize) {
                script.add_step(at, words);
            }
        }

        script.steps.sort_by_key(|(at, _)| *at);
        let last_step = script.steps.last().map_or(0, |(at, _)| *at);
        assert!(
            script.end > last_step,
            "`at TIME end` must follow all steps"
        );
        script
    }

    fn add_step(&mut self, at: i64, words: &[&str]) {
        let command = match *words {
            ["stop", "console"] => Command::StopConsole,
            ["start", "console"] => Command::StartConsole,
            ["restart", "console"] => {
                self.steps.push((at + 5 * SECOND, Command::StartConsole));
                Command::StopConsole
            }
            ["gap", length] => {
                self.steps
                    .push((at + parse_time(length), Command::Reconnect));
                Command::Disconnect
            }
            ["mute", length] => Command::Mute(parse_time(length)),
            ["unmute"] => Command::Mute(0),
            ["setting", path, ref fields @ ..] => {
                let table = format!("path = '{path}'\n{}", fields.join("\n"));
                Command::Setting(toml::from_str(&table).expect(&table))
            }
            ["console", action, directory, count] => Command::Act {
                action: serde_json::from_value(action.into()).expect(action),
                directory: directory.to_owned(),
                count: count.parse().expect(count),
            },
            ["dismiss"] => Command::Dismiss,
            ["look"] => Command::Look,
            ["explain", path, ref length @ ..] => Command::Explain {
                path: path.to_owned(),
                length: length.first().map_or(60 * MINUTE, |it| parse_time(it)),
            },
            ["mark-fault"] => Command::MarkFault,
            [receiver, "answers", status] => Command::Answer {
                receiver: receiver.to_owned(),
                status: status.parse().expect(status),
            },
            [verb, name, ref options @ ..] => Command::Clients {
                verb: verb.parse().expect(verb),
                name: name.to_owned(),
                options: options.iter().map(|option| (*option).to_owned()).collect(),
            },
            _ => panic!("cannot read the step: {words:?}"),
        };
        self.steps.push((at, command));
    }

    pub(super) fn with(&self, at: i64, command: Command) -> Self {
        let mut script = self.clone();
        script.steps.push((at, command));
        script.steps.sort_by_key(|(at, _)| *at);
        script
    }

    /// Returns a script that repeats everything from the first step onwards this many times.
    pub(super) fn repeated(&self, times: i64) -> Self {
        let period = self.end - self.steps.first().expect("`vary` needs a step").0;
        let round = |round| {
            self.steps
                .iter()
                .map(move |(at, command)| (at + round * period, command.clone()))
        };

        Self {
            steps: (0..times).flat_map(round).collect(),
            end: self.end + (times - 1) * period,
            ..self.clone()
        }
    }
}

impl Group {
    fn new(name: &str, form: Form, paths: &str) -> Self {
        Self {
            name: name.to_owned(),
            form,
            paths: paths.split(',').map(str::to_owned).collect(),
            count: 1,
            threads: 1,
            from: SECOND,
            stagger: 300,
            hold: Length::Between(SECOND..=SECOND),
            pause: Length::Between(0..=0),
            every: None,
            timeout: None,
            turns: u32::MAX,
            leases: 1,
            label: "lock-".to_owned(),
            keeps_session: true,
            fails: false,
        }
    }

    pub(super) fn set(&mut self, option: &str) {
        match option.split_once('=').expect(option) {
            ("count", value) => self.count = value.parse().expect(option),
            ("threads", value) => self.threads = value.parse().expect(option),
            ("turns", value) => self.turns = value.parse().expect(option),
            ("leases", value) => self.leases = value.parse().expect(option),
            ("from", value) => self.from = parse_time(value),
            ("stagger", value) => self.stagger = parse_time(value),
            ("every", value) => self.every = Some(parse_time(value)),
            ("timeout", value) => self.timeout = Some(parse_time(value)),
            ("hold", value) => self.hold = Length::parse(value),
            ("pause", value) => self.pause = Length::parse(value),
            ("label", value) => value.clone_into(&mut self.label),
            ("work", "fails") => self.fails = true,
            ("session", "new") => self.keeps_session = false,
            _ => panic!("unknown option: {option}"),
        }
    }
}

impl Length {
    fn parse(text: &str) -> Self {
        if let Some((day, night)) = text.split_once('/') {
            return Self::DayAndNight(Box::new([day, night].map(Self::parse)));
        }
        if let Some(median) = text.strip_prefix('~') {
            return Self::HeavyTailed(parse_time(median));
        }

        let (shortest, longest) = text.split_once("..").unwrap_or((text, text));
        Self::Between(parse_time(shortest)..=parse_time(longest))
    }

    pub(super) fn draw(&self, random: &mut fastrand::Rng, now: i64) -> i64 {
        match self {
            Self::Between(range) => random.i64(range.clone()),
            Self::HeavyTailed(median) => {
                // The Box-Muller transform turns two uniform numbers into one with a standard
                // normal distribution.
                let radius = (-2.0 * (1.0 - random.f64()).ln()).sqrt();
                let normal = radius * (TAU * random.f64()).cos();
                (*median as f64 * normal.exp()) as i64
            }
            Self::DayAndNight(lengths) => {
                let [day, night] = [0, 1].map(|index| lengths[index].draw(random, now) as f64);
                // `darkness` is 1 at midnight and 0 at noon.
                let darkness = (TAU * now as f64 / (24 * 60 * MINUTE) as f64)
                    .cos()
                    .midpoint(1.0);
                (day + (night - day) * darkness) as i64
            }
        }
    }
}

fn parse_time(text: &str) -> i64 {
    parse_duration(text).expect(text).as_millis() as i64
}

/// Formats a time like `2m40s` or `3d12h00m40s`.
pub(super) fn format_time(at: i64) -> String {
    let seconds = at / SECOND % 60;
    let minutes = at / MINUTE;

    match (minutes / 60 / 24, minutes / 60 % 24, minutes % 60) {
        (0, 0, minutes) => format!("{minutes}m{seconds:02}s"),
        (0, hours, minutes) => format!("{hours}h{minutes:02}m{seconds:02}s"),
        (days, hours, minutes) => format!("{days}d{hours:02}h{minutes:02}m{seconds:02}s"),
    }
}
