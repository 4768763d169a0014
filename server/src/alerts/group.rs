//! Elects the one console of a group that sends the alerts of a cluster.
//!
//! Each console that could send has an ephemeral znode below `/zooscope/groups/NAME`, and the
//! console with the oldest znode sends. Any client can write there, so a znode counts only if it is
//! signed with the group's secret for the session that owns it. A console gives up its place by
//! closing its session, which no ACL can prevent. A console that cannot tell who the sender is
//! sends too, because a double page is better than none.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use ring::hmac;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::{Instant, timeout};
use zooscope_cluster::Cluster;
use zooscope_cluster::zookeeper::{ConnectOptions, Error, SessionHandle};
use zooscope_host::clock::ticks;
use zooscope_host::secret::{Secret, random_id};
use zooscope_protocol::api::settings::{GroupRole, ListedGroup};
use zooscope_protocol::{ClusterStatus, FindingCode, SessionId, Stat, ZnodePath, Zxid};

use super::{Alerts, MAX_DELAY};
use crate::clock;

const INTERVAL: Duration = Duration::from_secs(3);
/// The session timeout, which is how long the znode of a dead console stays.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after ZooKeeper has refused to create the console's znode. It is long because even a
/// refused write is a transaction.
const JOIN_RETRY_PAUSE: Duration = Duration::from_secs(60);
/// The limit on znodes in a group's directory. If there are more, the console does not read them,
/// and cannot tell who sends.
const MAX_MEMBERS: usize = 32;

/// The `[group]` table of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupSettings {
    pub name: String,
    /// The directory that contains the znodes of the members.
    pub directory: ZnodePath,
    pub secret: Secret,
}

#[derive(Debug)]
pub(crate) struct Group {
    settings: GroupSettings,
    /// The ID of this console. It stays the same across restarts, so that the console never stands
    /// by for an earlier session of its own.
    console: String,
    public_url: String,
    /// The latest result of the election in each cluster, by cluster name.
    verdicts: Mutex<HashMap<String, Verdict>>,
}

/// The result of an election in one cluster. It stays valid for [`MAX_DELAY`], which is longer than
/// a leader election among ZooKeeper's servers.
#[derive(Debug, Clone)]
struct Verdict {
    role: GroupRole,
    is_member: bool,
    at: Instant,
}

/// The data of a member's znode, as JSON.
#[derive(Debug, Serialize, Deserialize)]
struct Member {
    console: String,
    url: String,
    /// An HMAC-SHA-256 in hexadecimal.
    signature: String,
}

/// A session for reading the group, and the console's znode if it has joined.
#[derive(Debug)]
struct Seat {
    session: SessionHandle,
    znode: Option<ZnodePath>,
    refused_at: Option<Instant>,
}

impl Group {
    pub(super) fn new(settings: GroupSettings, console: String, public_url: String) -> Self {
        Self {
            settings,
            console,
            public_url,
            verdicts: Mutex::default(),
        }
    }

    pub(crate) fn listed(&self, cluster: &str) -> ListedGroup {
        // A cluster without a verdict does not run yet, or does not run any more.
        let (role, is_member) = match self.verdicts.lock().get(cluster) {
            None => (GroupRole::Starting, false),
            Some(verdict) if verdict.at.elapsed() >= MAX_DELAY => (GroupRole::CannotTell, false),
            Some(verdict) => (verdict.role.clone(), verdict.is_member),
        };

        ListedGroup {
            name: self.settings.name.clone(),
            role,
            is_member,
        }
    }

    pub(super) fn stands_by(&self, cluster: &str) -> bool {
        let role = self.listed(cluster).role;
        matches!(role, GroupRole::Starting | GroupRole::StandsBy { .. })
    }

    fn decide(&self, cluster: &str, role: GroupRole, is_member: bool, at: Instant) {
        let verdict = Verdict {
            role,
            is_member,
            at,
        };
        self.verdicts.lock().insert(cluster.to_owned(), verdict);
    }

    /// Runs one round of the election: joins the group if `is_fit` and leaves it otherwise, and
    /// then finds out who sends. Returns `None` if the znodes do not show that.
    async fn take_turn(
        &self,
        seat: &mut Option<Seat>,
        access: &ConnectOptions,
        is_fit: bool,
    ) -> Result<Option<GroupRole>, Error> {
        // Dropping the seat closes its session, which removes the console's znode.
        seat.take_if(|seat| seat.znode.is_some() && !is_fit);
        let own = match seat {
            Some(own) => own,
            None => seat.insert(Seat {
                session: SessionHandle::open_writable(access, SESSION_TIMEOUT).await?,
                znode: None,
                refused_at: None,
            }),
        };

        let may_try = own
            .refused_at
            .is_none_or(|at| at.elapsed() >= JOIN_RETRY_PAUSE);
        if is_fit && own.znode.is_none() && may_try {
            self.join(own).await?;
        }

        let Some(members) = self.read_members(&own.session).await? else {
            return Ok(None);
        };
        let role = self.role_among(&members, own.znode.as_ref());
        if role.is_none() {
            // Another client has changed this console's znode. Closing the session removes the
            // znode, so that no other console stands by for it.
            *seat = None;
        }
        Ok(role)
    }

    async fn join(&self, seat: &mut Seat) -> Result<(), Error> {
        let directory = &self.settings.directory;
        let name = format!("console-{}.json", &random_id()[..16]);
        let path = directory.child(&name).unwrap_or_else(|_| directory.clone());
        let data = serde_json::to_vec(&self.member(seat.session.id(), &path)).unwrap_or_default();

        let result = async {
            seat.session.create_directory(directory).await?;
            // The znode may exist even if the reply is lost.
            seat.znode = Some(path.clone());
            seat.session.create_ephemeral(&path, &data).await
        };
        match result.await {
            Err(error @ (Error::NoAuth | Error::QuotaExceeded)) => {
                seat.znode = None;
                if seat.refused_at.replace(Instant::now()).is_none() {
                    tracing::warn!(%error, path = %directory, "cannot join the group, so others will not stand by for this console");
                }
                Ok(())
            }
            result => result,
        }
    }

    /// Returns the path, the czxid and the data of each member's znode that has a valid signature.
    /// Returns `None` if there are too many znodes.
    async fn read_members(
        &self,
        session: &SessionHandle,
    ) -> Result<Option<Vec<(ZnodePath, Zxid, Member)>>, Error> {
        // Without a sync, a follower that has lost its leader would still show a member that has
        // died.
        session.sync().await?;

        let directory = &self.settings.directory;
        let names = match session.children(directory).await {
            Err(Error::NoNode) => Vec::new(),
            names => names?,
        };
        if names.len() > MAX_MEMBERS {
            return Ok(None);
        }

        let paths = names.iter().filter_map(|name| directory.child(name).ok());
        let paths: Vec<ZnodePath> = paths.collect();
        let reads = session.read_all(&paths).await?;

        let members = paths.into_iter().zip(reads).filter_map(|(path, read)| {
            let (data, stat) = read.ok()?;
            let member = self.verify(&path, &data?, &stat)?;
            Some((path, stat.czxid, member))
        });
        Ok(Some(members.collect()))
    }

    /// Returns this console's role, which depends on who has the oldest znode. Returns `None` if
    /// the console has joined but its znode is not among the members.
    fn role_among(
        &self,
        members: &[(ZnodePath, Zxid, Member)],
        own: Option<&ZnodePath>,
    ) -> Option<GroupRole> {
        if let Some(own) = own {
            members.iter().find(|(path, ..)| path == own)?;
        }

        // This console also sends if the oldest znode is from an earlier session of its own,
        // because the other consoles stand by while that znode exists.
        Some(match members.iter().min_by_key(|(_, czxid, _)| *czxid) {
            Some((.., oldest)) if oldest.console != self.console => GroupRole::StandsBy {
                url: oldest.url.clone(),
            },
            _ => GroupRole::Sends,
        })
    }

    fn member(&self, session: SessionId, path: &ZnodePath) -> Member {
        let mut member = Member {
            console: self.console.clone(),
            url: self.public_url.clone(),
            signature: String::new(),
        };
        let text = member.signed_text(session, path);
        member.signature = hex::encode(hmac::sign(&self.key(), text.as_bytes()));
        member
    }

    fn verify(&self, path: &ZnodePath, data: &[u8], stat: &Stat) -> Option<Member> {
        let member: Member = serde_json::from_slice(data).ok()?;
        let text = member.signed_text(stat.owner()?, path);
        let signature = hex::decode(&member.signature).ok()?;

        hmac::verify(&self.key(), text.as_bytes(), &signature).ok()?;
        Some(member)
    }

    fn key(&self) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, self.settings.secret.expose().as_bytes())
    }
}

impl Member {
    /// Returns the text that a member signs. The name of the group is covered too, because the path
    /// contains it.
    fn signed_text(&self, session: SessionId, path: &ZnodePath) -> String {
        json!([session, path, self.console, self.url]).to_string()
    }
}

impl Alerts {
    /// Takes part in the election for one cluster, until the future is dropped. Does nothing if no
    /// group is configured.
    pub(crate) async fn follow_group(
        self: Arc<Self>,
        name: String,
        access: ConnectOptions,
        cluster: Cluster,
    ) {
        let Some(group) = &self.group else {
            return std::future::pending().await;
        };
        let mut decided_at = Instant::now();
        group.decide(&name, GroupRole::Starting, false, decided_at);

        let mut seat = None;
        let mut live_at = None;
        let mut logged = GroupRole::Starting;
        let mut rounds = ticks(INTERVAL);
        loop {
            rounds.tick().await;
            let now = Instant::now();
            if sees_cluster(&cluster) {
                live_at = Some(now);
            }
            // The console is fit to send if it has recently seen the cluster, detects problems
            // without delay, and reaches its receivers.
            let is_fit = live_at.is_some_and(|at| now - at < MAX_DELAY)
                && cluster.monitor().stalled_for() < MAX_DELAY
                && self.lasting_failure(clock::now()).is_none();

            match timeout(MAX_DELAY, group.take_turn(&mut seat, &access, is_fit)).await {
                Ok(Ok(role)) => {
                    let is_member = seat.as_ref().is_some_and(|seat| seat.znode.is_some());
                    group.decide(&name, role.unwrap_or(GroupRole::CannotTell), is_member, now);
                    decided_at = now;
                }
                Ok(Err(Error::SessionEnded)) => seat = None,
                // The ZooKeeper client keeps its session through a short outage, so the console
                // keeps its place in the group.
                _ if decided_at.elapsed() < MAX_DELAY => {}
                Ok(Err(Error::NoAuth)) => drop(seat.take_if(|seat| seat.znode.is_some())),
                _ => seat = None,
            }

            let role = group.listed(&name).role;
            cluster.mirror().set_alert_sender(match &role {
                GroupRole::StandsBy { url } => Some(url.clone()),
                _ => None,
            });
            if role != logged {
                tracing::info!(cluster = name, ?role, "the role in the group has changed");
                logged = role;
            }
        }
    }
}

fn sees_cluster(cluster: &Cluster) -> bool {
    let findings = cluster.ensemble().findings();
    cluster.mirror().current().info.status == ClusterStatus::Live
        && findings
            .iter()
            .all(|it| it.code() != FindingCode::NoLiveData)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(secret: &str, url: &str) -> Group {
        let settings = GroupSettings {
            name: "ops".to_owned(),
            directory: ZnodePath::parse("/zooscope/groups/ops").unwrap(),
            secret: Secret::new(secret.to_owned()),
        };
        Group::new(settings, random_id(), url.to_owned())
    }

    fn path(name: &str) -> ZnodePath {
        ZnodePath::parse(&format!("/zooscope/groups/ops/{name}")).unwrap()
    }

    #[test]
    fn znode_counts_only_with_the_secret_and_for_its_own_session() {
        let member = group("secret", "https://a").member(SessionId(7), &path("a"));
        let data = serde_json::to_string(&member).unwrap();
        let counts = |secret, name, data: &str, ephemeral_owner| {
            let stat = Stat {
                ephemeral_owner,
                ..Stat::default()
            };
            let reader = group(secret, "https://b");
            reader.verify(&path(name), data.as_bytes(), &stat).is_some()
        };

        assert!(counts("secret", "a", &data, 7));
        assert!(!counts("other", "a", &data, 7));
        assert!(!counts("secret", "copy", &data, 7));
        assert!(!counts("secret", "a", &data, 8));
        assert!(!counts("secret", "a", &data, 0));
        assert!(!counts(
            "secret",
            "a",
            &data.replace("https://a", "https://c"),
            7
        ));
    }

    #[test]
    fn console_with_the_oldest_znode_sends() {
        let [a, b] = ["https://a", "https://b"].map(|url| group("secret", url));
        let members =
            [(&b, "earlier-b", 1), (&a, "a", 2), (&b, "b", 3)].map(|(group, name, czxid)| {
                (
                    path(name),
                    Zxid(czxid),
                    group.member(SessionId(czxid), &path(name)),
                )
            });
        let waits_for = |url: &str| {
            Some(GroupRole::StandsBy {
                url: url.to_owned(),
            })
        };

        assert_eq!(
            a.role_among(&members[1..], Some(&path("a"))),
            Some(GroupRole::Sends)
        );
        assert_eq!(
            b.role_among(&members[1..], Some(&path("b"))),
            waits_for("https://a")
        );
        assert_eq!(b.role_among(&members[1..2], None), waits_for("https://a"));
        assert_eq!(b.role_among(&[], None), Some(GroupRole::Sends));

        assert_eq!(a.role_among(&members, None), waits_for("https://b"));
        assert_eq!(
            b.role_among(&members, Some(&path("b"))),
            Some(GroupRole::Sends)
        );
        assert_eq!(b.role_among(&members[..2], Some(&path("b"))), None);
    }

    #[tokio::test(start_paused = true)]
    async fn console_that_cannot_tell_sends() {
        let group = group("secret", "https://b");
        let url = "https://a".to_owned();
        group.decide("prod", GroupRole::StandsBy { url }, true, Instant::now());
        assert!(group.stands_by("prod"));

        tokio::time::advance(MAX_DELAY).await;
        assert!(!group.stands_by("prod"));
    }
}
