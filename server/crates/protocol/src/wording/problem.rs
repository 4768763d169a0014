//! The titles of problems, and the sentences about their blockers.

use super::counted;
use crate::FindingCode;
use crate::Severity;
use crate::finding::FindingRole;
use crate::finding::summary::{Phrase, Summary};
use crate::history::problem::{Blocker, HoldEnd, ProblemClient};
use crate::tree::location::AddressSource;
use crate::zookeeper::address::host_of;
use crate::{Finding, FindingFact, FindingScope, Lock, ZnodePath};

impl Lock {
    /// Returns the name of the lock's worst problem, or `None` if the lock has no problem.
    pub fn problem_label(&self) -> Option<String> {
        if self.deadlocked {
            return Some("Deadlock".to_owned());
        }
        if !self.has_problem() {
            return None;
        }

        // Take the first finding with the highest severity. A lock without such a finding is only
        // affected by another lock's problem.
        let worst = self
            .findings
            .iter()
            .filter(|finding| finding.severity >= Severity::Warn)
            .rev()
            .max_by_key(|finding| finding.severity);
        Some(worst.map_or_else(|| "Affected".to_owned(), |finding| finding.code().title()))
    }
}

impl Finding {
    /// Returns what happened, including the holder that was to blame. Redact the finding and the
    /// blocker first.
    pub fn past_sentence_with(&self, blocker: Option<&Blocker>) -> String {
        match (blocker, self.profile().role) {
            (None, _) => self.past_sentence(),
            (Some(blocker), FindingRole::Hold | FindingRole::Wait) => blocker.sentence(),
            (Some(blocker), _) => format!("{} {}", self.past_sentence(), blocker.sentence()),
        }
    }

    /// Returns the title of the problem without its subject, such as `Poison item`.
    pub fn name(&self) -> String {
        match self.severity == Severity::Info && self.code() == FindingCode::HeldLong {
            true => "Long hold".to_owned(),
            false => self.code().title(),
        }
    }

    /// Returns the title of the problem that the finding causes, such as `Poison item: /jobs/mail`.
    /// Redact the finding first.
    pub fn title(&self) -> String {
        const MAX_LOCKS: usize = 3;

        let name = self.name();
        let subject = match &self.about {
            FindingScope::Sessions(_) => {
                let locks = self.deadlocked_locks();
                let named = locks.iter().copied().take(MAX_LOCKS);
                let named: Vec<&str> = named.map(ZnodePath::as_str).collect();
                match locks.len() - named.len() {
                    0 => named.join(", "),
                    others => format!("{} and {others} more", named.join(", ")),
                }
            }
            FindingScope::Ensemble => return name,
            scope => scope.to_string(),
        };

        format!("{name}: {subject}")
    }
}

impl Blocker {
    /// Describes the hold: who held the lock, where, for how long, how many clients were blocked,
    /// and whether the lock was released or the session expired. Redact the blocker first.
    pub fn sentence(&self) -> String {
        Phrase::join(&self.phrases(None), self.until)
    }

    /// Like [`Self::sentence`], but returns phrases. Adds the lock's usual hold time if `finding`
    /// contains it.
    pub fn recap(&self, finding: &Finding) -> Vec<Phrase> {
        self.phrases(match finding.statement.fact() {
            Some(FindingFact::HeldLong(fact)) => fact.hold.usual(),
            _ => None,
        })
    }

    fn phrases(&self, usual: Option<String>) -> Vec<Phrase> {
        let verb = if self.end.is_some() {
            "held"
        } else {
            "has held"
        };
        let usual = usual.map(|usual| format!(" (typically {usual})"));
        let blocked = match self.blocked {
            0 => String::new(),
            count => format!(" and blocked {}", counted(count, "client")),
        };

        let mut phrases = vec![
            Phrase::Blocker(self.client.label()),
            format!("{} {verb} ", whereabouts(&self.client)).into(),
            Phrase::Path(self.lock.to_string()),
            " for ".into(),
            Phrase::TimeHeld(self.time_held()),
            format!("{}{blocked}.", usual.unwrap_or_default()).into(),
        ];
        if let Some(end) = self.end_phrase() {
            phrases.extend([" ".into(), end]);
        }
        phrases
    }

    /// Describes a hold that has ended, with a headline that names the blocker.
    pub fn summary(&self) -> Summary {
        let harm = match self.blocked {
            0 => " blocked this lock".to_owned(),
            count => format!(" blocked {}", counted(count, "client")),
        };

        Summary {
            headline: vec![Phrase::Blocker(self.client.label()), harm.into()],
            detail: self.hold_phrases("Held "),
        }
    }

    /// The sentences about a hold that has ended, to follow the headline of a deadlock.
    pub fn detail(&self) -> Vec<Phrase> {
        let mut phrases = vec![Phrase::Blocker(self.client.label())];
        phrases.extend(self.hold_phrases(" held "));
        phrases
    }

    fn hold_phrases(&self, verb: &str) -> Vec<Phrase> {
        let mut phrases = vec![
            verb.into(),
            Phrase::Path(self.lock.to_string()),
            " for ".into(),
            Phrase::TimeHeld(self.time_held()),
            ".".into(),
        ];

        if let Some(end) = self.end_phrase() {
            phrases.extend([" ".into(), end]);
        }
        phrases
    }

    fn end_phrase(&self) -> Option<Phrase> {
        // A holder's znode is below its lock, whereas a consumer's claim is stored apart from its
        // item.
        let is_holder = self.client.znode.as_str().starts_with(self.lock.as_str());
        let action = if is_holder {
            "released it"
        } else {
            "took the item back"
        };

        match self.end.as_ref()? {
            HoldEnd::Released { user } => {
                let user = user.as_deref().unwrap_or("The local user");
                Some(Phrase::Fix(format!("{user} {action}.")))
            }
            HoldEnd::ReleasedElsewhere => {
                Some(Phrase::Fix(format!("A user of another console {action}.")))
            }
            HoldEnd::Expired => Some("Its session expired, but it may still be working.".into()),
            HoldEnd::NotSeen | HoldEnd::Left => None,
        }
    }
}

/// Returns where the client runs, as a phrase to append to the client's label. The phrase is either
/// empty or begins with a space.
fn whereabouts(client: &ProblemClient) -> String {
    let location = client.location.as_deref();
    if let Some(location) = location
        && let Some(pod) = &location.pod
    {
        if let Some(address) = location.foreign_address(client.address.as_deref()) {
            return format!(" (connected from {address}, so it may not be pod {pod})");
        }

        return match client.label() {
            name if name == pod.name => format!(" in namespace {}", pod.namespace),
            _ if location.source == AddressSource::Connection => {
                format!(" (connected from pod {pod})")
            }
            _ => format!(" in pod {pod}"),
        };
    }

    let host_name = location.and_then(|location| location.host.as_deref());
    let host = host_name.or_else(|| client.address.as_deref().map(host_of));
    match (&client.name, host, client.session) {
        (Some(name), Some(host), _) if name != host => format!(" on {host}"),
        // Add the session, because findings identify a client by its session if the client is
        // masked or has lost its connection.
        (None, Some(_), Some(session)) => format!(" (session {session})"),
        _ => String::new(),
    }
}
