//! The sessions of signed-in users. The id of a session is known only to the browser; the server
//! stores its hash.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use zooscope_host::schema::DocumentSchema;
use zooscope_host::secret::{random_id, sha256};
use zooscope_host::storage::{FileError, sync_folder, write_atomic_unsynced};
use zooscope_protocol::api::SignInSession;
use zooscope_protocol::{AuthMode, Role, Timestamp};

use super::{Principal, SessionKey};
use crate::clock;

pub(crate) const FILE: &str = "sessions.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema {
    // Version 2 adds `provider_session`, which is optional.
    steps: &[|content| content],
};
const MAX_AGENT_CHARS: usize = 200;

#[derive(Debug)]
pub struct Sessions {
    idle: Duration,
    absolute: Duration,
    sessions: Mutex<HashMap<SessionKey, UserSession>>,
    /// The path of the file with the sessions. The mutex is held while the file is written or
    /// deleted.
    file: Mutex<PathBuf>,
    unsaved: AtomicBool,
}

#[derive(Debug)]
struct UserSession {
    principal: Principal,
    /// The id that identifies the session in the API. It is not a credential.
    public_id: String,
    agent: String,
    /// The client address from which the last request came.
    address: IpAddr,
    idle: Duration,
    started_at: Instant,
    last_used_at: Instant,
}

/// A session in `sessions.json`.
#[derive(Debug, Serialize, Deserialize)]
struct SavedSession {
    key: SessionKey,
    /// The hash of the settings that gave the user their role.
    settings: String,
    subject: String,
    user: String,
    role: Role,
    mode: AuthMode,
    approver: bool,
    provider_session: Option<[u8; 32]>,
    /// The session's public id.
    name: String,
    agent: String,
    address: IpAddr,
    idle: Duration,
    authenticated_at: Option<Timestamp>,
    started_at: Timestamp,
    last_used_at: Timestamp,
}

impl SavedSession {
    fn new(key: SessionKey, session: &UserSession, settings: String) -> Self {
        let time = |at: Instant| clock::ago(at.elapsed());
        let Principal {
            subject,
            name: user,
            role,
            mode,
            approver,
            provider_session,
            authenticated_at,
            ..
        } = session.principal.clone();

        Self {
            key,
            settings,
            subject,
            user,
            role,
            mode,
            approver,
            provider_session,
            name: session.public_id.clone(),
            agent: session.agent.clone(),
            address: session.address,
            idle: session.idle,
            authenticated_at: authenticated_at.map(time),
            started_at: time(session.started_at),
            last_used_at: time(session.last_used_at),
        }
    }

    /// Restores a saved session. Returns `None` if the user's settings have changed since it was
    /// saved, or if the clock was set back.
    fn restore(self, settings: impl Fn(&Principal) -> String) -> Option<(SessionKey, UserSession)> {
        let instant = |at: Timestamp| {
            let age = u64::try_from(clock::now().0.saturating_sub(at.0)).ok()?;
            Instant::now().checked_sub(Duration::from_millis(age))
        };

        let Self {
            key,
            name: public_id,
            agent,
            address,
            idle,
            ..
        } = self;
        let principal = Principal {
            approver: self.approver,
            provider_session: self.provider_session,
            authenticated_at: self.authenticated_at.and_then(instant),
            session: Some(key),
            ..Principal::new(self.mode, self.subject, &self.user, self.role, address)
        };

        let started_at = instant(self.started_at)?;
        let last_used_at = instant(self.last_used_at)?;
        let session = UserSession {
            principal,
            public_id,
            agent,
            address,
            idle,
            started_at,
            last_used_at,
        };
        (settings(&session.principal) == self.settings).then_some((key, session))
    }
}

impl Sessions {
    /// Above these limits, the least recently used session ends.
    const MAX_SESSIONS: usize = 10_000;
    const MAX_SESSIONS_PER_PERSON: usize = 20;

    /// Loads the saved sessions, and keeps those whose user still has the same `settings`. A
    /// session ends when it is idle for too long, and always when it reaches its maximum lifetime.
    pub(super) fn open(
        idle: Duration,
        absolute: Duration,
        data_dir: &Path,
        settings: impl Fn(&Principal) -> String,
    ) -> Self {
        let file = data_dir.join(FILE);
        let saved: Vec<SavedSession> = SCHEMA.read_or_default(&file);
        let unsaved = AtomicBool::new(!saved.is_empty());

        let sessions = Mutex::new(
            saved
                .into_iter()
                .filter_map(|saved| saved.restore(&settings))
                .collect(),
        );

        Self {
            idle,
            absolute,
            sessions,
            file: Mutex::new(file),
            unsaved,
        }
    }

    pub(super) fn has_unsaved(&self) -> bool {
        self.unsaved.load(Ordering::Relaxed)
    }

    /// Writes all sessions to their file. This call blocks.
    pub(super) fn save(&self, settings: impl Fn(&Principal) -> String) -> Result<(), FileError> {
        let file = self.file.lock();
        self.unsaved.store(false, Ordering::Relaxed);
        let save = |(key, session): (&SessionKey, &UserSession)| {
            SavedSession::new(*key, session, settings(&session.principal))
        };
        let saved: Vec<_> = self.sessions.lock().iter().map(save).collect();
        write_atomic_unsynced(&file, &SCHEMA.encode(&saved))
    }

    /// Ends matching sessions, and returns the user of each.
    fn remove(&self, matches: impl Fn(&SessionKey, &UserSession) -> bool) -> Vec<Principal> {
        let ended: Vec<_> = self
            .sessions
            .lock()
            .extract_if(|key, session| matches(key, session))
            .map(|(_, session)| session.principal)
            .collect();

        // An ended session must not return after a crash, so the file is deleted now. Unlike
        // writing, that works even on a full disk.
        if !ended.is_empty() {
            let file = self.file.lock();
            let removed = std::fs::remove_file(&*file)
                .and_then(|()| file.parent().map_or(Ok(()), sync_folder));
            if let Some(error) = removed
                .err()
                .filter(|error| error.kind() != std::io::ErrorKind::NotFound)
            {
                tracing::error!(%error, "cannot delete sessions.json; a restart may revive an ended session");
            }

            self.unsaved.store(true, Ordering::Relaxed);
        }

        ended
    }

    /// Starts a session and returns its id. `idle` overrides the default idle time.
    pub fn start(&self, mut principal: Principal, agent: &str, idle: Option<Duration>) -> String {
        let id = random_id();
        let key = sha256(id.as_bytes());
        let now = Instant::now();
        principal.session = Some(key);

        let mut sessions = self.sessions.lock();
        sessions.retain(|_, session| self.is_active(session, now));
        let is_own = |session: &UserSession| session.principal.subject == principal.subject;
        if sessions.values().filter(|session| is_own(session)).count()
            >= Self::MAX_SESSIONS_PER_PERSON
        {
            end_oldest(&mut sessions, is_own);
        }

        if sessions.len() >= Self::MAX_SESSIONS {
            end_oldest(&mut sessions, |_| true);
        }

        let session = UserSession {
            public_id: random_id(),
            agent: agent.chars().take(MAX_AGENT_CHARS).collect(),
            address: principal.address,
            idle: idle.unwrap_or(self.idle),
            principal,
            started_at: now,
            last_used_at: now,
        };
        sessions.insert(key, session);
        self.unsaved.store(true, Ordering::Relaxed);
        id
    }

    /// Returns the user of a session, and resets its idle time.
    pub fn find(&self, id: &str, address: IpAddr) -> Option<Principal> {
        let key = sha256(id.as_bytes());
        let now = Instant::now();
        let mut sessions = self.sessions.lock();
        let session = sessions.get_mut(&key)?;
        if !self.is_active(session, now) {
            sessions.remove(&key);
            return None;
        }

        session.last_used_at = now;
        session.address = address;
        self.unsaved.store(true, Ordering::Relaxed);
        Some(Principal {
            address,
            ..session.principal.clone()
        })
    }

    /// Whether a session is active. Its idle time is not reset.
    pub fn is_valid(&self, key: &SessionKey) -> bool {
        self.sessions
            .lock()
            .get(key)
            .is_some_and(|session| self.is_active(session, Instant::now()))
    }

    pub fn end(&self, key: &SessionKey) {
        self.remove(|own, _| own == key);
    }

    /// Ends the sessions of matching users, and returns the user of each.
    pub fn end_where(&self, matches: impl Fn(&Principal) -> bool) -> Vec<Principal> {
        self.remove(|_, session| matches(&session.principal))
    }

    /// Returns the sessions of a user, the most recently used first.
    pub fn list_for(&self, principal: &Principal) -> Vec<SignInSession> {
        let now = Instant::now();
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let info = |(key, session): (&SessionKey, &UserSession)| {
            let age = now - session.started_at;
            let unused = now - session.last_used_at;
            let left = session
                .idle
                .saturating_sub(unused)
                .min(self.absolute.saturating_sub(age));

            SignInSession {
                id: session.public_id.clone(),
                current: principal.session == Some(*key),
                agent: session.agent.clone(),
                address: session.address,
                age_ms: millis(age),
                unused_ms: millis(unused),
                left_ms: millis(left),
            }
        };

        let sessions = self.sessions.lock();
        let is_own = |session: &UserSession| {
            session.principal.subject == principal.subject && self.is_active(session, now)
        };
        let mut own: Vec<_> = sessions
            .iter()
            .filter(|(_, session)| is_own(session))
            .map(info)
            .collect();
        own.sort_by(|a, b| (a.unused_ms, &a.id).cmp(&(b.unused_ms, &b.id)));
        own
    }

    /// Ends those sessions of a user that `matches` selects by their key and public id. Returns how
    /// many ended.
    pub fn end_for(&self, subject: &str, matches: impl Fn(&SessionKey, &str) -> bool) -> usize {
        self.remove(|key, session| {
            session.principal.subject == subject && matches(key, &session.public_id)
        })
        .len()
    }

    fn is_active(&self, session: &UserSession, now: Instant) -> bool {
        now.duration_since(session.last_used_at) < session.idle
            && now.duration_since(session.started_at) < self.absolute
    }
}

fn end_oldest(
    sessions: &mut HashMap<SessionKey, UserSession>,
    matches: impl Fn(&UserSession) -> bool,
) {
    let matching = sessions.iter().filter(|(_, session)| matches(session));
    if let Some(key) = matching
        .min_by_key(|(_, session)| session.last_used_at)
        .map(|(key, _)| *key)
    {
        sessions.remove(&key);
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::access::tests::{LOCALHOST, principal};

    fn open(idle: Duration, absolute: Duration) -> Sessions {
        Sessions::open(idle, absolute, Path::new("/nowhere"), |_| String::new())
    }

    fn pass_seconds(sessions: &Sessions, seconds: u64) {
        for session in sessions.sessions.lock().values_mut() {
            session.started_at -= Duration::from_secs(seconds);
            session.last_used_at -= Duration::from_secs(seconds);
        }
    }

    #[test]
    fn session_ends_by_timeout_or_logout() {
        let ann = principal("ann", Role::Admin);
        let sessions = open(Duration::from_secs(60), Duration::from_secs(200));
        let id = sessions.start(ann.clone(), "", None);
        let found = sessions.find(&id, LOCALHOST).unwrap();
        assert_eq!(found.authenticated_at, ann.authenticated_at);
        assert!(found.authenticated_within(Duration::from_secs(60)));
        assert!(sessions.find(&format!("{id}0"), LOCALHOST).is_none());

        let key = found.session.unwrap();
        assert!(sessions.is_valid(&key));
        sessions.end(&key);
        assert!(sessions.find(&id, LOCALHOST).is_none() && !sessions.is_valid(&key));

        let id = sessions.start(ann.clone(), "", None);
        pass_seconds(&sessions, 80);
        assert!(sessions.find(&id, LOCALHOST).is_none(), "it was not used");

        let id = sessions.start(ann, "", None);
        // The session is used every 20 seconds. The tenth use fails, because it reaches the maximum
        // lifetime of 200 seconds.
        let used = (0..12).take_while(|_| {
            pass_seconds(&sessions, 20);
            sessions.find(&id, LOCALHOST).is_some()
        });
        assert_eq!(used.count(), 9, "use extends only the idle time");
    }

    #[test]
    fn sessions_per_person_are_limited() {
        let sessions = open(Duration::from_secs(60), Duration::from_secs(60));
        let ids: Vec<_> = (0..25)
            .map(|_| sessions.start(principal("ann", Role::Admin), "", None))
            .collect();
        assert_eq!(
            ids.iter()
                .filter(|id| sessions.find(id, LOCALHOST).is_some())
                .count(),
            Sessions::MAX_SESSIONS_PER_PERSON
        );
        assert!(sessions.find(&ids[24], LOCALHOST).is_some());
    }

    #[test]
    fn person_lists_and_ends_own_sessions() {
        let person = |subject| principal(subject, Role::Viewer);
        let sessions = open(Duration::from_secs(60), Duration::from_secs(600));
        let ids = ["one", "two", "three"].map(|agent| sessions.start(person("ann"), agent, None));
        let other = sessions.start(
            person("bob"),
            &"x".repeat(1_000),
            Some(Duration::from_secs(300)),
        );

        let remote = IpAddr::from([192, 0, 2, 7]);
        pass_seconds(&sessions, 5);
        let ann = sessions.find(&ids[1], remote).unwrap();
        let listed = sessions.list_for(&ann);
        assert_eq!(listed.len(), 3);
        assert_eq!(
            (listed[0].agent.as_str(), listed[0].address),
            ("two", remote),
            "the one that was used last"
        );
        assert!(listed.iter().all(|session| session.left_ms <= 60_000));
        assert!(
            listed
                .iter()
                .all(|session| ids.iter().all(|id| *id != session.id)),
            "this is not the secret id"
        );
        assert!(
            listed
                .iter()
                .all(|session| sessions.find(&session.id, LOCALHOST).is_none())
        );

        let bob = sessions.list_for(&person("bob"));
        assert!(
            bob[0].agent.len() == MAX_AGENT_CHARS && bob[0].left_ms > 60_000,
            "a longer idle time"
        );

        assert_eq!(
            sessions.end_for("ann", |_, name| name == bob[0].id),
            0,
            "Ann cannot end sessions of Bob"
        );
        assert_eq!(
            sessions.end_for("ann", |key, _| Some(*key) != ann.session),
            2
        );
        assert!(
            sessions.find(&ids[0], LOCALHOST).is_none()
                && sessions.find(&ids[1], LOCALHOST).is_some()
        );
        assert!(sessions.find(&other, LOCALHOST).is_some());
        assert_eq!(
            sessions.end_for("ann", |key, _| Some(*key) == ann.session),
            1
        );
        assert!(sessions.list_for(&ann).is_empty());
    }
}
