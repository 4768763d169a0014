//! A ZooKeeper with a console and the clients of one library. Compares the console with the library
//! and with the server's watches, and forces releases.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::OnceCell;
use zooscope_protocol::action::remedy::Remedy;
use zooscope_protocol::action::{EffectCode, SessionTarget};
use zooscope_protocol::api::QueueBody;
use zooscope_protocol::{Action, Lock, LockKind, Member, MemberState, Plan, SessionId};

use crate::{Console, Fixture, ObjectState, Peer, TIMEOUT, eventually, zookeeper};

#[derive(Debug)]
pub struct LockFixture {
    pub base: Fixture,
    pub peer: Peer,
}

pub type SharedLockFixture = OnceCell<LockFixture>;

impl LockFixture {
    pub async fn get(
        shared: &'static SharedLockFixture,
        peer: impl AsyncFnOnce(&str) -> Peer,
    ) -> &'static Self {
        let start = async || {
            // The tests look at idle locks, whose empty containers the server would delete once a
            // minute.
            let mut options = zookeeper::options();
            options
                .java
                .push("-Dznode.container.checkIntervalMs=86400000".to_owned());

            let fixture = Fixture::start_with(options, "").await;
            let peer = peer(&fixture.zookeeper.connect()).await;
            Self {
                base: fixture,
                peer,
            }
        };
        shared.get_or_init(start).await
    }

    pub fn console(&self) -> &Console {
        &self.base.console
    }

    /// Creates one object and session for each kind, named `PATH#0`, `PATH#1`, …
    pub async fn create_contenders(
        &self,
        path: &str,
        kinds: &[&str],
        options: Value,
    ) -> Vec<String> {
        let mut names = Vec::new();
        for (number, kind) in kinds.iter().enumerate() {
            let name = format!("{path}#{number}");
            self.peer
                .create_client(&name, kind, path, options.clone())
                .await;
            names.push(name);
        }

        names
    }

    /// Lets the contenders queue for the lock in this order. The first one gets the lock.
    pub async fn queue_contenders(
        &self,
        path: &str,
        kinds: &[&str],
        options: Value,
    ) -> Vec<String> {
        let names = self.create_contenders(path, kinds, options).await;
        let objects: Vec<&str> = names.iter().map(String::as_str).collect();
        self.peer
            .queue_up(&self.base.client().await, path, &objects)
            .await;
        names
    }

    /// Waits until the holders, waiters and watches of the lock match what the library and the
    /// server report, and returns the lock.
    pub async fn verified_lock(&self, path: &str) -> Lock {
        eventually(
            &format!("the watches at {path} match"),
            TIMEOUT,
            async || {
                let lock = matching_lock(self.console(), &self.peer, path).await;
                let watches = self.watches().await;
                // Both maps lead from the session of each waiter to the paths that it watches.
                // `expected` is what the console shows, and `actual` is what the server reports.
                let expected: BTreeMap<_, _> = lock
                    .waiters
                    .iter()
                    .filter_map(|waiter| expected_watch(path, waiter))
                    .collect();

                let actual: BTreeMap<_, _> = expected
                    .keys()
                    .map(|session: &String| {
                        let watched = watches.iter().filter(|(watched, sessions)| {
                            watched.starts_with(path) && sessions.contains(session)
                        });
                        (
                            session.clone(),
                            watched.map(|(watched, _)| watched.clone()).collect(),
                        )
                    })
                    .collect();

                if expected == actual {
                    Ok(lock)
                } else {
                    Err(format!("expected {expected:?}, found {actual:?}"))
                }
            },
        )
        .await
    }

    /// Waits until the lock has these holders and waiters, in this order.
    pub async fn wait_for_order(&self, path: &str, holders: &[&str], waiters: &[&str]) -> Lock {
        let matches = |lock: &Lock| {
            identities(&lock.holders) == holders && identities(&lock.waiters) == waiters
        };
        self.console().wait_for_lock(path, matches).await
    }

    pub async fn wait_for_depth(
        &self,
        path: &str,
        depth: u32,
        in_flight: Option<u32>,
    ) -> QueueBody {
        eventually(
            &format!("{path} has {depth} items"),
            TIMEOUT,
            async || match self.console().queue(path).await {
                Some(body) if (body.queue.depth, body.queue.in_flight) == (depth, in_flight) => {
                    Ok(body)
                }
                other => Err(other.map(|body| (body.queue.depth, body.queue.in_flight))),
            },
        )
        .await
    }

    /// Returns the data of a queue's items, in the order that the console shows.
    pub async fn item_texts(&self, path: &str) -> Vec<String> {
        let items = self.console().items(path).await;
        items
            .iter()
            .map(|item| item.preview.text().unwrap_or_default().to_owned())
            .collect()
    }

    pub async fn take_items(&self, queue: &str, count: usize) -> Vec<String> {
        let mut taken = Vec::new();
        for _ in 0..count {
            taken.push(
                self.peer
                    .take(queue)
                    .await
                    .as_str()
                    .unwrap_or("nothing")
                    .to_owned(),
            );
        }

        taken
    }

    /// Lets one client close a barrier while another waits at it, and checks that the console shows
    /// no lock there. A barrier is one znode that clients watch, and it has no holder.
    pub async fn verify_barrier(&self, path: &str, kind: &str) {
        let names = self.create_contenders(path, &[kind; 2], json!({})).await;
        self.peer
            .command(json!({"do": "close", "object": names[0]}))
            .await;
        self.peer.start_acquiring(&names[1]).await;

        let waiting = self.session_of(&names[1]).await;
        eventually("the library watches the barrier", TIMEOUT, async || {
            let watches = self.watches().await;
            watches
                .get(path)
                .is_some_and(|sessions| sessions.contains(&waiting))
                .then_some(())
                .ok_or(watches)
        })
        .await;

        self.assert_not_recognised(path).await;
        self.peer
            .command(json!({"do": "open", "object": names[0]}))
            .await;
        self.peer.wait_for_state(&names[1], ObjectState::Idle).await;
    }

    /// Three clients enter a double barrier and leave it again.
    pub async fn verify_double_barrier(&self, path: &str, library: &str, kind: &str) {
        let peer = &self.peer;
        let names = self
            .create_contenders(path, &[kind; 3], json!({"members": 3}))
            .await;
        for (index, name) in names[..2].iter().enumerate() {
            peer.start_acquiring(name).await;
            zookeeper::wait_for_children(&self.base.client().await, path, index + 1).await;
        }

        let lock = self.verified_lock(path).await;
        assert_eq!(
            (lock.kind, lock.held_by, lock.waiter_count),
            (LockKind::Barrier, 0, 2)
        );
        assert!(
            lock.recipe.0.contains(&format!("{library}.{kind}")),
            "{}",
            lock.recipe
        );

        for waiter in &lock.waiters {
            assert_eq!(
                waiter.waits_for.as_ref().unwrap().as_str(),
                format!("{path}/ready")
            );
        }

        peer.start_acquiring(&names[2]).await;
        for name in &names {
            peer.wait_for_state(name, ObjectState::Holding).await;
        }

        let lock = self.verified_lock(path).await;
        assert_eq!(
            (lock.kind, lock.held_by, lock.waiter_count),
            (LockKind::Barrier, 3, 0)
        );

        for name in &names {
            peer.release(name).await.unwrap();
        }
        for name in &names {
            peer.wait_for_state(name, ObjectState::Idle).await;
        }
        self.wait_for_order(path, &[], &[]).await;
    }

    /// Waits until the mirror contains the znode, and checks that it is neither a lock nor a queue.
    pub async fn assert_not_recognised(&self, path: &str) {
        self.console().wait_for_znode(path).await;
        assert_eq!(
            self.console().lock(path).await.map(|body| body.lock.recipe),
            None,
            "{path}"
        );

        assert_eq!(
            self.console()
                .queue(path)
                .await
                .map(|body| body.queue.recipe),
            None,
            "{path}"
        );
    }

    pub async fn library_state(&self, object: &str) -> Value {
        self.peer
            .command(json!({"do": "describe", "object": object}))
            .await
    }

    pub async fn session_of(&self, object: &str) -> String {
        self.peer
            .report()
            .await
            .get(object)
            .expect("an object in the report")
            .session
            .clone()
    }

    /// The sessions that watch each path, according to the server. It does not report watches on
    /// children.
    pub async fn watches(&self) -> BTreeMap<String, BTreeSet<String>> {
        let reply = self
            .base
            .zookeeper
            .four_letter_word("wchp")
            .await
            .expect("the server answers");

        // Each path is followed by its sessions, indented.
        let mut watches: Vec<(String, BTreeSet<String>)> = Vec::new();
        for line in reply.lines().filter(|line| !line.is_empty()) {
            match (line.strip_prefix("\t0x"), watches.last_mut()) {
                (Some(id), Some((_, sessions))) => drop(sessions.insert(format!("0x{id:0>16}"))),
                _ => watches.push((line.to_owned(), BTreeSet::new())),
            }
        }

        watches.into_iter().collect()
    }

    /// Releases a lock, and waits until others hold it.
    pub async fn hand_over(&self, from: &str, to: &[&str]) {
        self.peer
            .release(from)
            .await
            .expect("the library releases the lock");
        for object in to {
            self.peer.wait_for_state(object, ObjectState::Holding).await;
        }
    }

    /// Releases a holder by force, and returns the plan. `holder` is its index among the holders.
    pub async fn force_release(&self, path: &str, holder: usize) -> Plan {
        let lock = matching_lock(self.console(), &self.peer, path).await;
        let member = lock.holders[holder].clone();
        self.assert_planned_effects(
            &[path],
            &release_action(&member),
            &[member.session.unwrap()],
        )
        .await
    }

    /// Evicts the session of an object.
    pub async fn evict(&self, paths: &[&str], object: &str) -> Plan {
        for path in paths {
            matching_lock(self.console(), &self.peer, path).await;
        }
        let session: SessionId =
            serde_json::from_value(json!(self.session_of(object).await)).unwrap();
        self.assert_planned_effects(paths, &Action::Evict(SessionTarget { session }), &[session])
            .await
    }

    /// Executes an action that removes `old_holders` from the locks at `paths`, and returns its
    /// plan. Asserts that the deleted znodes no longer hold, that exactly the sessions which the
    /// plan names acquire, and that the old holders still believe they hold.
    async fn assert_planned_effects(
        &self,
        paths: &[&str],
        action: &Action,
        old_holders: &[SessionId],
    ) -> Plan {
        let before = self.object_states(paths).await;
        let (plan, _) = self.console().execute_action(action).await;

        // No polling is needed here, because the console replies only once its mirror shows the
        // outcome.
        for path in paths {
            for holder in self
                .console()
                .lock(path)
                .await
                .into_iter()
                .flat_map(|body| body.lock.holders)
            {
                assert!(
                    plan.work
                        .deleted_znodes()
                        .all(|znode| znode.czxid != holder.czxid),
                    "{path}"
                );
            }
        }

        let predicted = plan
            .effects
            .iter()
            .filter(|clause| clause.code() == EffectCode::NextHolder);
        let predicted: BTreeSet<String> = predicted
            .map(|clause| session_in(&clause.to_string()))
            .collect();

        let acquired = eventually(
            &format!("{predicted:?} acquire at {paths:?}"),
            TIMEOUT,
            async || {
                let states = self.object_states(paths).await;
                let new_holder = |(object, (session, state)): (&String, &(String, ObjectState))| {
                    let held = before
                        .get(object)
                        .is_some_and(|(_, state)| *state == ObjectState::Holding);
                    (*state == ObjectState::Holding && !held).then(|| session.clone())
                };

                let acquired: BTreeSet<String> = states.iter().filter_map(new_holder).collect();
                if predicted.is_subset(&acquired) {
                    Ok(acquired)
                } else {
                    Err(states)
                }
            },
        )
        .await;

        assert_eq!(
            acquired, predicted,
            "{paths:?}: exactly the predicted clients acquire"
        );

        eventually("the mirror shows the new holders", TIMEOUT, async || {
            let mut shown = BTreeSet::new();
            for path in paths {
                let holders = self
                    .console()
                    .lock(path)
                    .await
                    .into_iter()
                    .flat_map(|body| body.lock.holders);
                shown.extend(holders.filter_map(|holder| Some(holder.session?.to_string())));
            }

            if predicted.is_subset(&shown) {
                Ok(())
            } else {
                Err(shown)
            }
        })
        .await;

        // The plan must warn that the old holder is not notified.
        assert!(
            clause_codes(&plan).contains(&"old_holder_not_notified"),
            "{:?}",
            plan.warnings
        );

        self.assert_still_holding(paths, old_holders).await;

        plan
    }

    async fn assert_still_holding(&self, paths: &[&str], old_holders: &[SessionId]) {
        let report = self.peer.report().await;
        let old = old_holders
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>();
        for object in report
            .0
            .values()
            .filter(|object| paths.contains(&object.path.as_str()))
        {
            if old.contains(&object.session) {
                assert_eq!(
                    (object.state, object.holds),
                    (ObjectState::Holding, Some(true)),
                    "{object:?}"
                );
            }
        }
    }

    /// The old holder releases a lock that it has lost. This succeeds, and the new holder keeps the
    /// lock.
    pub async fn release_lost_lock(&self, path: &str, object: &str) {
        let before = holder_paths(self, path).await;
        self.peer
            .release(object)
            .await
            .unwrap_or_else(|error| panic!("{object} cannot release: {error}"));

        let lock = matching_lock(self.console(), &self.peer, path).await;
        assert_eq!(
            holder_paths(self, path).await,
            before,
            "{path}: the new holder keeps the lock"
        );
        assert!(!lock.holders.is_empty() || before.is_empty());
    }

    async fn object_states(&self, paths: &[&str]) -> BTreeMap<String, (String, ObjectState)> {
        let report = self.peer.report().await;
        let objects = report
            .0
            .into_iter()
            .filter(|(_, object)| paths.contains(&object.path.as_str()));
        objects
            .map(|(name, object)| (name, (object.session, object.state)))
            .collect()
    }

    /// Releases the holder twice by force, then uses the lock normally.
    pub async fn force_release_down_the_queue(&self, path: &str, kind: &str) {
        let names = self.queue_contenders(path, &[kind; 3], json!({})).await;
        let plan = self.force_release(path, 0).await;
        let expected = "old_holder_not_notified no_undo unknown_application next_holder still_waiting late_release session_stays_open";
        let mut codes = clause_codes(&plan);
        // Ignore the warning `holder_unchecked`, which appears if a busy server lists its watches
        // too late.
        codes.retain(|code| *code != "holder_unchecked");
        assert_eq!(codes.join(" "), expected);

        self.release_lost_lock(path, &names[0]).await;
        let plan = self.force_release(path, 0).await;
        assert!(
            plan.effects[0]
                .to_string()
                .contains(&self.session_of(&names[2]).await)
        );

        self.release_lost_lock(path, &names[1]).await;
        self.peer.release(&names[2]).await.unwrap();

        for name in &names {
            self.peer.hold(name).await;
            self.peer.release(name).await.unwrap();
        }
    }

    /// A writer acquires after the last reader before it. Readers behind a writer acquire together.
    pub async fn force_release_readers_and_writers(&self) {
        let path = "/freed/readers";
        let names = self
            .queue_contenders(path, &["ReadLock", "ReadLock", "WriteLock"], json!({}))
            .await;
        let first = self.force_release(path, 0).await;
        assert!(clause_codes(&first).contains(&"next_still_waits"));

        // The client still reports that it holds the lock, but its znode is gone.
        self.peer.release(&names[0]).await.unwrap();
        let second = self.force_release(path, 0).await;
        assert!(clause_codes(&second).contains(&"next_holder"));

        self.release_lost_lock(path, &names[1]).await;
        self.peer.release(&names[2]).await.unwrap();

        let path = "/freed/writer";
        let kinds = ["WriteLock", "ReadLock", "ReadLock", "WriteLock"];
        let names = self.queue_contenders(path, &kinds, json!({})).await;
        let plan = self.force_release(path, 0).await;
        assert_eq!(
            clause_codes(&plan)
                .iter()
                .filter(|code| **code == "next_holder")
                .count(),
            2,
            "both readers"
        );

        self.release_lost_lock(path, &names[0]).await;
        for name in &names[1..3] {
            self.peer.release(name).await.unwrap();
        }

        self.peer
            .wait_for_state(&names[3], ObjectState::Holding)
            .await;
        self.peer.release(&names[3]).await.unwrap();
    }
}

/// Returns the session of a waiter, and the path that it should be watching. The set is empty if it
/// waits for the directory itself, because the server does not report watches on children.
fn expected_watch(path: &str, waiter: &Member) -> Option<(String, BTreeSet<String>)> {
    let session = waiter.session?.to_string();
    let watched = waiter.waits_for.as_ref().map(|watched| watched.to_string());
    let children = |watched: &String| watched == path || *watched == format!("{path}/leases");
    Some((
        session,
        watched
            .filter(|watched| !children(watched))
            .into_iter()
            .collect(),
    ))
}

pub fn identities(members: &[Member]) -> Vec<&str> {
    members
        .iter()
        .map(|member| member.identity.as_deref().unwrap_or("nobody"))
        .collect()
}

/// Returns the names of a lock's contenders, the holders first.
pub fn contender_names(lock: &Lock) -> Vec<&str> {
    [identities(&lock.holders), identities(&lock.waiters)].concat()
}

/// Returns the paths of a lock's contenders, the holders first.
pub fn contender_paths(lock: &Lock) -> Vec<&str> {
    lock.holders
        .iter()
        .chain(&lock.waiters)
        .map(|member| member.path.as_str())
        .collect()
}

pub fn strings(reply: &Value) -> Vec<&str> {
    reply
        .as_array()
        .expect("a list")
        .iter()
        .map(|text| text.as_str().expect("a text"))
        .collect()
}

pub fn assert_states(members: &[Member], state: MemberState) {
    assert!(
        members.iter().all(|member| member.state == state),
        "{members:?}"
    );
}

/// Waits until the console shows the holders and waiters that the library reports.
pub async fn matching_lock(console: &Console, peer: &Peer, path: &str) -> Lock {
    eventually(
        &format!("{path} matches {}", peer.library),
        TIMEOUT,
        async || {
            let report = peer.report().await;
            let lock = console.lock(path).await.ok_or("no lock")?.lock;
            let shown = (session_ids(&lock.holders), session_ids(&lock.waiters));
            let reported = (report.holders(path), report.waiters(path));
            if shown == reported {
                Ok(lock)
            } else {
                Err(format!("shown {shown:?}, reported {reported:?}"))
            }
        },
    )
    .await
}

fn session_ids(members: &[Member]) -> BTreeSet<String> {
    members
        .iter()
        .filter_map(|member| member.session)
        .map(|session| session.to_string())
        .collect()
}

pub fn release_action(holder: &Member) -> Action {
    Action::Release(holder.into())
}

/// Returns the codes of a plan's warnings, followed by those of its effects. The effect that
/// creates the marker directory is left out, because only the first action in a cluster has it.
pub fn clause_codes(plan: &Plan) -> Vec<&str> {
    let warnings = plan.warnings.iter().map(|warning| warning.code().into());
    let effects = plan
        .effects
        .iter()
        .filter(|effect| effect.code() != EffectCode::CreatesMarkerDirectory)
        .map(|effect| effect.code().into());
    warnings.chain(effects).collect()
}

async fn holder_paths(fixture: &LockFixture, path: &str) -> BTreeSet<String> {
    let lock = fixture.console().lock(path).await;
    let holders = lock.into_iter().flat_map(|body| body.lock.holders);
    holders.map(|holder| holder.path.to_string()).collect()
}

/// Returns the first session id in a sentence. An id has 18 characters: `0x` and 16 hex digits.
fn session_in(sentence: &str) -> String {
    let start = sentence
        .find("0x")
        .unwrap_or_else(|| panic!("no session in {sentence}"));
    sentence[start..start + 18].to_owned()
}

pub async fn wait_for_fix(fixture: &LockFixture, path: &str, limit: Duration) -> Remedy {
    eventually(&format!("a fix of {path} is offered"), limit, async || {
        let fixes = fixture
            .console()
            .lock(path)
            .await
            .and_then(|lock| lock.fixes)
            .unwrap_or_default();
        fixes.into_iter().next().ok_or(())
    })
    .await
}
