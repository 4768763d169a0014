//! The titles of problems, and the sentences about their blockers.

use super::counted;
use crate::address::host_of;
use crate::duration::format_duration;
use crate::problem::{Blocker, HoldEnd, HoldStart, ProblemClient};
use crate::{Finding, FindingScope, ZnodePath};

impl Finding {
    /// The title of the problem that it causes, such as `Poison item: /jobs/mail`. Redact the finding first.
    pub fn title(&self) -> String {
        const MAX_LOCKS: usize = 3;

        let name = self.code().title();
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
    /// Who held the lock, where, for how long, how many clients it blocked, and who released it or that its session expired.
    /// Redact the blocker first.
    pub fn sentence(&self) -> String {
        let has_ended = matches!(
            self.end,
            Some(HoldEnd::Left | HoldEnd::Expired | HoldEnd::Released { .. })
        );
        let bound = match self.start {
            HoldStart::Acquired if has_ended => "",
            HoldStart::Queued if has_ended => "up to ",
            HoldStart::Queued => "about ",
            HoldStart::Acquired | HoldStart::Found => "at least ",
        };
        let verb = if self.end.is_some() {
            "held"
        } else {
            "has held"
        };
        let blocked = match self.blocked {
            0 => String::new(),
            count => format!(" and blocked {}", counted(count, "client")),
        };
        let end = match &self.end {
            Some(HoldEnd::Released { user }) => {
                format!(
                    " {} released it.",
                    user.as_deref().unwrap_or("The local user")
                )
            }
            Some(HoldEnd::Expired) => {
                " Its session expired, but it may still be working.".to_owned()
            }
            _ => String::new(),
        };

        format!(
            "{} {verb} {} for {bound}{}{blocked}.{end}",
            client_and_host(&self.client),
            self.lock,
            format_duration(self.held_ms())
        )
    }
}

/// For the start of a sentence.
fn client_and_host(client: &ProblemClient) -> String {
    let host = client.address.as_deref().map(host_of);

    match (&client.name, host, client.session) {
        (Some(name), Some(host), _) if name != host => format!("{name} on {host}"),
        // Findings call a client by its session if it is masked or has lost its connection.
        (None, Some(_), Some(session)) => format!("{} (session {session})", client.label()),
        _ => client.label(),
    }
}
