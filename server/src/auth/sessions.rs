//! The sessions of signed-in users. The id of a session is known only to the browser; the server stores its hash.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use zooscope_protocol::api::SignInSession;

use super::{Principal, SessionKey};
use crate::secret::{random_id, sha256};

const MAX_AGENT_CHARS: usize = 200;

#[derive(Debug)]
pub struct Sessions {
    idle: Duration,
    absolute: Duration,
    sessions: Mutex<HashMap<SessionKey, Session>>,
}

#[derive(Debug)]
struct Session {
    principal: Principal,
    /// Identifies the session in the API. It is not a credential.
    name: String,
    agent: String,
    /// The address of the last request.
    address: IpAddr,
    idle: Duration,
    started_at: Instant,
    last_used_at: Instant,
}

impl Sessions {
    /// Above these limits, the session that was unused for the longest time ends.
    const MAX_SESSIONS: usize = 10_000;
    const MAX_SESSIONS_PER_PERSON: usize = 20;

    /// Sessions end when they are idle for too long, and always after the absolute time.
    pub fn new(idle: Duration, absolute: Duration) -> Self {
        Self { idle, absolute, sessions: Mutex::default() }
    }

    /// Starts a session and returns its id. `idle` overrides the default idle time.
    pub fn start(&self, mut principal: Principal, agent: &str, idle: Option<Duration>) -> String {
        let id = random_id();
        let key = sha256(id.as_bytes());
        let now = Instant::now();
        principal.session = Some(key);
        let mut sessions = self.sessions.lock();
        sessions.retain(|_, session| self.is_active(session, now));
        let is_own = |session: &Session| session.principal.subject == principal.subject;
        if sessions.values().filter(|session| is_own(session)).count() >= Self::MAX_SESSIONS_PER_PERSON {
            end_oldest(&mut sessions, is_own);
        }
        if sessions.len() >= Self::MAX_SESSIONS {
            end_oldest(&mut sessions, |_| true);
        }
        let session = Session {
            name: random_id(),
            agent: agent.chars().take(MAX_AGENT_CHARS).collect(),
            address: principal.address,
            idle: idle.unwrap_or(self.idle),
            principal,
            started_at: now,
            last_used_at: now,
        };
        sessions.insert(key, session);
        id
    }

    /// The user of a session. The request counts as use.
    pub fn find(&self, id: &str, address: IpAddr) -> Option<Principal> {
        let key = sha256(id.as_bytes());
        let now = Instant::now();
        let mut sessions = self.sessions.lock();
        let session = sessions.get_mut(&key)?;
        if !self.is_active(session, now) {
            sessions.remove(&key);
            return None;
        }
        (session.last_used_at, session.address) = (now, address);
        Some(Principal { address, ..session.principal.clone() })
    }

    /// Whether a session is active. This does not count as use.
    pub fn is_valid(&self, key: &SessionKey) -> bool {
        self.sessions.lock().get(key).is_some_and(|session| self.is_active(session, Instant::now()))
    }

    pub fn end(&self, key: &SessionKey) {
        self.sessions.lock().remove(key);
    }

    /// Ends the sessions of matching users, and returns how many.
    pub fn end_where(&self, matches: impl Fn(&Principal) -> bool) -> usize {
        let mut sessions = self.sessions.lock();
        let before = sessions.len();
        sessions.retain(|_, session| !matches(&session.principal));
        before - sessions.len()
    }

    /// The sessions of a user, the last used first.
    pub fn list_for(&self, principal: &Principal) -> Vec<SignInSession> {
        let now = Instant::now();
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let info = |(key, session): (&SessionKey, &Session)| {
            let (age, unused) = (now - session.started_at, now - session.last_used_at);
            let left = session.idle.saturating_sub(unused).min(self.absolute.saturating_sub(age));
            SignInSession {
                id: session.name.clone(),
                current: principal.session == Some(*key),
                agent: session.agent.clone(),
                address: session.address,
                age_ms: millis(age),
                unused_ms: millis(unused),
                left_ms: millis(left),
            }
        };
        let sessions = self.sessions.lock();
        let is_own = |session: &Session| {
            session.principal.subject == principal.subject && self.is_active(session, now)
        };
        let mut own: Vec<_> = sessions.iter().filter(|(_, session)| is_own(session)).map(info).collect();
        own.sort_by(|a, b| (a.unused_ms, &a.id).cmp(&(b.unused_ms, &b.id)));
        own
    }

    /// Ends matching sessions of a user, by their key and name, and returns how many.
    pub fn end_for(&self, subject: &str, matches: impl Fn(&SessionKey, &str) -> bool) -> usize {
        let mut sessions = self.sessions.lock();
        let before = sessions.len();
        sessions.retain(|key, session| session.principal.subject != subject || !matches(key, &session.name));
        before - sessions.len()
    }

    fn is_active(&self, session: &Session, now: Instant) -> bool {
        now.duration_since(session.last_used_at) < session.idle
            && now.duration_since(session.started_at) < self.absolute
    }
}

fn end_oldest(sessions: &mut HashMap<SessionKey, Session>, matches: impl Fn(&Session) -> bool) {
    let matching = sessions.iter().filter(|(_, session)| matches(session));
    if let Some(key) = matching.min_by_key(|(_, session)| session.last_used_at).map(|(key, _)| *key) {
        sessions.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use zooscope_protocol::Role;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    #[test]
    fn session_ends_by_timeout_or_logout() {
        let mut ann = Principal::loopback(HERE, Role::Admin);
        ann.authenticated_at = Some(Instant::now());
        let sessions = Sessions::new(Duration::from_millis(60), Duration::from_millis(200));
        let id = sessions.start(ann.clone(), "", None);
        let found = sessions.find(&id, HERE).unwrap();
        assert!(found.authenticated_within(Duration::from_secs(1)));
        assert!(sessions.find(&format!("{id}0"), HERE).is_none());
        let key = found.session.unwrap();
        assert!(sessions.is_valid(&key));
        sessions.end(&key);
        assert!(sessions.find(&id, HERE).is_none() && !sessions.is_valid(&key));

        let id = sessions.start(ann.clone(), "", None);
        std::thread::sleep(Duration::from_millis(80));
        assert!(sessions.find(&id, HERE).is_none(), "it was not used");
        let id = sessions.start(ann, "", None);
        let used = (0..12).take_while(|_| {
            std::thread::sleep(Duration::from_millis(20));
            sessions.find(&id, HERE).is_some()
        });
        assert!(used.count() < 12, "use does not extend the absolute time");
    }

    #[test]
    fn sessions_per_person_are_limited() {
        let sessions = Sessions::new(Duration::from_secs(60), Duration::from_secs(60));
        let ids: Vec<_> =
            (0..25).map(|_| sessions.start(Principal::loopback(HERE, Role::Admin), "", None)).collect();
        assert_eq!(
            ids.iter().filter(|id| sessions.find(id, HERE).is_some()).count(),
            Sessions::MAX_SESSIONS_PER_PERSON
        );
        assert!(sessions.find(&ids[24], HERE).is_some());
    }

    #[test]
    fn person_lists_and_ends_own_sessions() {
        let person = |subject: &str| Principal {
            subject: subject.to_owned(),
            ..Principal::loopback(HERE, Role::Viewer)
        };
        let sessions = Sessions::new(Duration::from_secs(60), Duration::from_secs(600));
        let mine: Vec<_> =
            ["one", "two", "three"].map(|agent| sessions.start(person("ann"), agent, None)).into();
        let other = sessions.start(person("bob"), &"x".repeat(1_000), Some(Duration::from_secs(300)));
        let there = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
        std::thread::sleep(Duration::from_millis(5));
        let ann = sessions.find(&mine[1], there).unwrap();
        let known = sessions.list_for(&ann);
        assert_eq!(known.len(), 3);
        assert_eq!((known[0].agent.as_str(), known[0].address), ("two", there), "the one that was used last");
        assert!(known.iter().all(|one| one.left_ms <= 60_000));
        assert!(known.iter().all(|one| mine.iter().all(|id| *id != one.id)), "this is not the secret id");
        assert!(known.iter().all(|one| sessions.find(&one.id, HERE).is_none()));
        let bob = sessions.list_for(&person("bob"));
        assert!(bob[0].agent.len() == MAX_AGENT_CHARS && bob[0].left_ms > 60_000, "a longer idle time");

        assert_eq!(sessions.end_for("ann", |_, name| name == bob[0].id), 0, "Ann cannot end sessions of Bob");
        assert_eq!(sessions.end_for("ann", |key, _| Some(*key) != ann.session), 2);
        assert!(sessions.find(&mine[0], HERE).is_none() && sessions.find(&mine[1], HERE).is_some());
        assert!(sessions.find(&other, HERE).is_some());
        assert_eq!(sessions.end_for("ann", |key, _| Some(*key) == ann.session), 1);
        assert!(sessions.list_for(&ann).is_empty());
    }
}
