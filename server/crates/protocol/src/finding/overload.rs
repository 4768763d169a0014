//! A lock that keeps changing hands, but turns its clients away.

use super::definition::{FindingType, Names, Tense};
#[cfg(test)]
use super::examples::{SINCE, path};
use super::profile::{Evidence, FindingRole, Profile, Threshold};
use crate::Timestamp;
use crate::fact::wait_cause::WaitCause;
use crate::fact::{FactPath, Wording as _, fact};
use crate::finding::summary::{Phrase, Summary};

fact!(
    /// Many attempts wait for a lock and then give up, although no holder is stuck.
    pub struct Overloaded {
        pub lock: FactPath,
        /// The time at which the first of these attempts gave up.
        pub since: Timestamp,
        /// The percentage of all attempts in the last two minutes that gave up.
        pub percent: u32,
        /// The main cause of the waiting, if it is known.
        pub cause: Option<WaitCause>,
        /// The beginning of the change that led to the overload, if it was before `since`.
        #[serde(default)]
        pub changed_at: Option<Timestamp>,
    }
);

impl FindingType for Overloaded {
    const PROFILE: Profile =
        Profile::new(FindingRole::Fault, Evidence::Changes(Threshold::Overload));
    const NAMES: Names = Names {
        singular: "overloaded lock",
        plural: "overloaded locks",
        label: "clients time out",
    };
    const MEANING: &str = "\
        The lock keeps changing hands, but not fast enough. For two minutes, and behind at least \
        ten different holds, a tenth or more of the attempts have waited and then given up. The \
        warning ends below a twentieth. Attempts that give up within 0.2 seconds do not count as \
        waiting. To allow a higher share, set `give_up_percent` for the path.";
    const FIX: &str = "\
        Follow the advice for the cause that the problem names. Run `zooscope contention PATH` to \
        see all causes. If none is known, do less work while holding the lock, ask for it less \
        often, or split it into several locks. A release does not help, because no holder is stuck.";

    fn sentence(&self) -> String {
        let cause = self.cause.as_ref().map(|it| format!(" {}", it.sentence()));
        let advice = self.cause.as_ref().map(|it| format!(" {}", it.advice()));

        format!(
            "{}% of the attempts to acquire {} wait and then give up, although it keeps changing hands.{} The problem began at {:#}.{}",
            self.percent,
            self.lock.text(),
            cause.unwrap_or_default(),
            self.changed_at.unwrap_or(self.since),
            advice.unwrap_or_default()
        )
    }

    fn summary(&self, tense: Tense) -> impl Into<Summary> {
        if tense == Tense::Past {
            return Summary::from("Many clients waited for this lock and gave up.".to_owned());
        }

        let mut summary = Summary {
            headline: vec![format!("{}% of the attempts time out", self.percent).into()],
            detail: vec![
                Phrase::Path(self.lock.text().to_owned()),
                " keeps changing hands.".into(),
            ],
        };
        if let Some(cause) = &self.cause {
            summary.add_sentence([format!("{}.", cause.headline()).into()]);
        }
        summary
    }

    fn began(&self) -> Option<Timestamp> {
        self.changed_at.or(Some(self.since))
    }

    #[cfg(test)]
    fn examples() -> Vec<Self> {
        let lock = path("locks/pay");
        let causes = WaitCause::examples().into_iter().map(Some);
        let causes = [None].into_iter().chain(causes);
        let example = |cause: Option<WaitCause>| Self {
            lock: lock.clone(),
            since: SINCE,
            percent: 23,
            changed_at: cause.as_ref().map(|_| Timestamp(SINCE.0 - 60_000)),
            cause,
        };
        causes.map(example).collect()
    }
}
