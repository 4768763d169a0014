//! Runs random copies and moves, several at once, while clients write, consume and delete, and
//! while the console is sometimes killed. The transfers run within a cluster, between two clusters,
//! and between two names of one ensemble. The results are compared with the clients' own log.
//!
//! `ZOOSCOPE_TRANSFER_SECONDS` sets the duration. The test reads the API as plain JSON, so that
//! `ZOOSCOPE_BIN` can be another version.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use harness::console::CLUSTER;
use harness::random::Random;
use harness::two_clusters::{OTHER_CLUSTER, wait_until_all_live};
use harness::wait::env_seconds;
use harness::zookeeper::{self, PERSISTENT, options, walk};
use harness::{ApiClient, Console, Peer, confirmation, eventually, print_line};
use serde_json::{Value, json};
use zookeeper_client::Client;

use crate::crashes::RECOVERY_TIMEOUT;

const WORKERS: usize = 3;
const SETTINGS: usize = 24;
const ITEMS: usize = 12;
/// The console knows the first ensemble under two cluster names. This is the chroot of the second
/// name.
const JAIL: &str = "/jail";

/// A cluster of the console, with direct clients of its ensemble. The clients use no chroot.
struct Place {
    cluster: &'static str,
    chroot: &'static str,
    client: Client,
    kazoo: Rc<Peer>,
    is_first_ensemble: bool,
}

struct Campaign {
    api: ApiClient,
    places: [Place; 3],
    random: RefCell<Random>,
    /// How many rounds have ended in each way.
    endings: RefCell<BTreeMap<String, u32>>,
    /// Examples of each kind of fault.
    faults: RefCell<BTreeMap<&'static str, Vec<String>>>,
}

/// The writes that ZooKeeper has confirmed to the clients. Znodes are named by their path below the
/// source.
#[derive(Debug, Clone, Default)]
struct Log {
    /// The last value of each znode that no client has deleted or consumed. Each value starts with
    /// a number that increases with every write.
    values: BTreeMap<String, Vec<u8>>,
    /// Deleted settings and consumed items.
    removed: BTreeSet<String>,
    writes: u32,
}

/// One subtree, and its transfer.
struct Round<'a> {
    campaign: &'a Campaign,
    name: String,
    kind: &'static str,
    /// The cluster of the subtree, and its path including any chroot. The same holds for `target`.
    source: (&'a Place, String),
    target: (&'a Place, String),
    value_bytes: usize,
    log: RefCell<Log>,
}

/// How a job has ended.
enum Ending {
    Refused,
    /// The console was killed.
    Interrupted,
    /// The job has ended. The value is its final progress, with all results.
    Finished(Value),
}

impl Campaign {
    fn pick(&self, count: usize) -> usize {
        self.random.borrow_mut().pick(0..count)
    }

    /// Sends a request to the console, and returns the status and the body. Returns `None` if the
    /// console is down.
    async fn call(&self, path: &str, body: Option<&Value>) -> Option<(u16, Value)> {
        let request = match body {
            Some(body) => self.api.request("POST", path).json(body),
            None => self.api.request("GET", path),
        };

        let response = request
            .headers(self.api.frontend_headers())
            .send()
            .await
            .ok()?;
        Some((response.status().as_u16(), response.json().await.ok()?))
    }

    async fn plan(
        &self,
        kind: &str,
        from: &(&Place, String),
        to: &(&Place, String),
    ) -> Option<Value> {
        let relative = |(place, path): &(&Place, String)| path[place.chroot.len()..].to_owned();
        let request = json!({
            "type": kind,
            "from": {"cluster": from.0.cluster, "path": relative(from)},
            "to": relative(to),
            "different": "replace",
            // A move that was killed may have copied items that it has not deleted.
            "merge_items": true,
        });

        let url = format!("/clusters/{}/plans", to.0.cluster);
        let (status, plan) = self.call(&url, Some(&request)).await?;
        (status == 200).then_some(plan)
    }

    async fn execute(&self, cluster: &str, plan: &Value) -> Ending {
        let digest = plan["digest"].as_str().unwrap();
        let url = format!("/clusters/{cluster}/plans/{digest}");
        let body = confirmation(plan["confirm"]["expected"].as_str().unwrap(), &digest[..32]);

        match self
            .call(&format!("{url}/execute"), Some(&json!(body)))
            .await
        {
            Some((200, _)) => {}
            Some(_) => return Ending::Refused,
            None => return self.wait_for_restart().await,
        }

        loop {
            let Some((200, mut job)) = self.call(&format!("{url}?limit=1000"), None).await else {
                return self.wait_for_restart().await;
            };
            if job["state"] == "finished" {
                return Ending::Finished(job["progress"].take());
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the restarted console is live. By then, the last transaction of the killed
    /// console has either been committed or failed.
    async fn wait_for_restart(&self) -> Ending {
        eventually("the console is back", RECOVERY_TIMEOUT, async || {
            let (_, clusters) = self.call("/clusters", None).await.ok_or(Value::Null)?;
            let is_live = |cluster: &Value| cluster["status"] == "live";
            let are_live = clusters
                .as_array()
                .is_some_and(|all| all.iter().all(is_live));
            are_live.then_some(()).ok_or(clusters)
        })
        .await;
        Ending::Interrupted
    }

    fn has_completed_move(&self) -> bool {
        self.endings.borrow().contains_key("complete move")
    }

    /// Returns whether the campaign should continue. It runs past `end` until one move has
    /// completed, because few moves do, and a busy machine may need longer for the first.
    fn is_running(&self, end: Instant) -> bool {
        let now = Instant::now();
        now < end || (!self.has_completed_move() && now < end + RECOVERY_TIMEOUT)
    }

    /// Plays random rounds until the campaign ends.
    async fn work(&self, worker: usize, end: Instant) {
        for number in (0..).take_while(|_| self.is_running(end)) {
            self.wait_for_restart().await;

            let name = format!("{worker}-{number}");
            let path = |side: &str| format!("{JAIL}/{name}/{side}");
            let mut round = Round {
                campaign: self,
                kind: ["copy", "move", "move"][self.pick(3)],
                source: (&self.places[self.pick(3)], path("a")),
                target: (&self.places[self.pick(3)], path("b")),
                // Large values need several transactions.
                value_bytes: if self.pick(6) == 0 { 50_000 } else { 16 },
                log: RefCell::default(),
                name,
            };

            match self.pick(8) {
                0 => round.move_both_ways().await,
                1 => round.move_into_itself().await,
                _ => round.transfer_among_clients().await,
            }
            round.delete_all().await;
        }
    }
}

/// Reads the data of each znode, keyed by its path below `top`.
async fn read((place, top): &(&Place, String)) -> BTreeMap<String, Vec<u8>> {
    let znodes = walk(&place.client, top).await.into_iter();
    znodes
        .map(|(path, znode)| (path[top.len()..].to_owned(), znode.data))
        .collect()
}

impl Round<'_> {
    fn report(&self, fault: &'static str, name: &str) {
        let (from, to) = (self.source.0.cluster, self.target.0.cluster);
        let example = format!("{} {} from {from} to {to}: {name}", self.kind, self.name);

        let mut faults = self.campaign.faults.borrow_mut();
        faults.entry(fault).or_default().push(example);
    }

    fn count(&self, ending: &str) {
        let mut endings = self.campaign.endings.borrow_mut();
        *endings.entry(ending.to_owned()).or_default() += 1;
    }

    fn next_value(&self) -> Vec<u8> {
        let mut log = self.log.borrow_mut();
        log.writes += 1;

        let mut value = format!("{:08}", log.writes).into_bytes();
        value.resize(self.value_bytes, b' ');
        value
    }

    async fn create_setting(&self, name: String) {
        let (place, top) = &self.source;
        let value = self.next_value();

        zookeeper::put(&place.client, &format!("{top}{name}"), &value).await;
        self.log.borrow_mut().values.insert(name, value);
    }

    async fn create_settings(&self) {
        for number in 0..SETTINGS {
            self.create_setting(format!("/settings/{}/{number}", number % 3))
                .await;
        }
    }

    /// Creates a queue in which the data of each item is its own name.
    async fn create_queue(&self) {
        let (place, top) = &self.source;
        let path = format!("{top}/queue");
        place
            .kazoo
            .create("clients", &self.name, "Queue", &path, json!({}))
            .await;

        for number in 0..ITEMS {
            let name = format!("/queue/entry-100-{number:010}");
            place.kazoo.put(&self.name, &name).await;
            self.log
                .borrow_mut()
                .values
                .insert(name.clone(), name.into_bytes());
        }
    }

    /// Sends one random request as a client. The request fails if its znode was moved away.
    async fn act(&self) {
        let (place, top) = &self.source;
        let number = self.campaign.pick(SETTINGS);
        let name = format!("/settings/{}/{number}", number % 3);
        let path = format!("{top}{name}");

        let removed = match self.campaign.pick(5) {
            0 => place.client.delete(&path, None).await.ok().map(|()| name),
            1 | 2 => {
                let taken = place
                    .kazoo
                    .try_command(json!({"do": "take", "object": self.name}));
                taken
                    .await
                    .ok()
                    .and_then(|reply| Some(reply["data"].as_str()?.to_owned()))
            }
            _ => {
                let value = self.next_value();
                if place.client.set_data(&path, &value, None).await.is_ok() {
                    self.log.borrow_mut().values.insert(name, value);
                }
                None
            }
        };

        if let Some(name) = removed {
            let mut log = self.log.borrow_mut();
            log.values.remove(&name);
            log.removed.insert(name);
        }
    }

    async fn transfer_among_clients(&self) {
        let campaign = self.campaign;
        self.create_queue().await;
        self.create_settings().await;
        self.create_setting("/last/written".to_owned()).await;

        let Some(plan) = campaign.plan(self.kind, &self.source, &self.target).await else {
            return self.count("not planned");
        };
        let at_plan = self.log.borrow().clone();
        // In three of four rounds, a client changes the source: a few times between the plan and
        // the start, and then for as long as the job runs.
        let is_busy = campaign.pick(4) > 0;
        for _ in 0..if is_busy { campaign.pick(6) } else { 0 } {
            self.act().await;
        }

        let at_start = self.log.borrow().clone();
        let has_ended = Cell::new(false);
        let job = async {
            let ending = campaign.execute(self.target.0.cluster, &plan).await;
            has_ended.set(true);
            ending
        };
        let clients = async {
            while is_busy && !has_ended.get() {
                self.act().await;
                tokio::time::sleep(Duration::from_millis(campaign.pick(40) as u64)).await;
            }
        };
        let (ending, ()) = tokio::join!(job, clients);

        let (left, arrived) = (read(&self.source).await, read(&self.target).await);
        self.check_nothing_is_lost(&[&left, &arrived]);
        self.check_nothing_is_outdated(&at_start, &arrived);
        self.check_nothing_came_back(&plan, &ending, &at_start, &arrived);

        let Ending::Finished(progress) = ending else {
            return self.count(if matches!(ending, Ending::Refused) {
                "refused"
            } else {
                "interrupted"
            });
        };
        if progress["done"] != progress["count"] || progress["excluded"].as_u64() > Some(0) {
            return self.count(&format!("incomplete {}", self.kind));
        }

        self.count(&format!("complete {}", self.kind));
        for name in at_plan
            .values
            .keys()
            .filter(|name| !arrived.contains_key(*name))
        {
            self.report("a complete job has missed a confirmed write", name);
        }
    }

    fn check_nothing_is_lost(&self, trees: &[&BTreeMap<String, Vec<u8>>]) {
        for (name, value) in &self.log.borrow().values {
            if !trees.iter().any(|tree| tree.get(name) == Some(value)) {
                self.report("a confirmed value is lost", name);
            }
        }
    }

    /// Checks that no copy is older than the value that its source had when the job started. Values
    /// start with the number of their write, so an older one compares as less.
    fn check_nothing_is_outdated(&self, at_start: &Log, arrived: &BTreeMap<String, Vec<u8>>) {
        for (name, value) in &at_start.values {
            if arrived.get(name).is_some_and(|copy| copy < value) {
                self.report("a value was copied after it had been replaced", name);
            }
        }
    }

    /// Checks that no znode which a client removed has reappeared in the target. A copy may contain
    /// znodes that were removed after it began. So may a move between clusters, if its result or
    /// its plan reports that.
    fn check_nothing_came_back(
        &self,
        plan: &Value,
        ending: &Ending,
        at_start: &Log,
        arrived: &BTreeMap<String, Vec<u8>>,
    ) {
        let (place, top) = &self.source;
        let is_reported = |name: &str| match ending {
            _ if place.cluster == self.target.0.cluster => false,
            Ending::Finished(progress) => {
                let path = format!("{}{name}", &top[place.chroot.len()..]);
                let mut results = progress["results"].as_array().unwrap().iter();
                results.any(|result| {
                    result["path"] == path && result.to_string().contains("was already copied")
                })
            }
            Ending::Interrupted => plan["warnings"]
                .to_string()
                .contains("move_between_clusters"),
            Ending::Refused => false,
        };

        for name in self
            .log
            .borrow()
            .removed
            .iter()
            .filter(|name| arrived.contains_key(*name))
        {
            if at_start.removed.contains(name) || self.kind == "move" && !is_reported(name) {
                self.report("a consumed or deleted znode came back", name);
            }
        }
    }

    /// Moves two equal subtrees onto each other at the same time.
    async fn move_both_ways(&mut self) {
        let campaign = self.campaign;
        self.kind = "move both ways";
        self.create_settings().await;

        let (place, top) = &self.target;
        let values = self.log.borrow().values.clone();
        for (name, value) in values {
            zookeeper::put(&place.client, &format!("{top}{name}"), &value).await;
        }

        let mut plans = Vec::new();
        for (from, to) in [(&self.source, &self.target), (&self.target, &self.source)] {
            let plan = campaign.plan("move", from, to).await;
            plans.extend(plan.map(|plan| (to.0.cluster, plan)));
        }
        join_all(
            plans
                .iter()
                .map(|(cluster, plan)| campaign.execute(cluster, plan)),
        )
        .await;

        self.check_nothing_is_lost(&[&read(&self.source).await, &read(&self.target).await]);
        self.count(self.kind);
    }

    /// Moves a subtree into one of its own children, which is addressed through another cluster
    /// name of the same ensemble.
    async fn move_into_itself(&mut self) {
        let campaign = self.campaign;
        let mut names = campaign
            .places
            .iter()
            .filter(|place| place.is_first_ensemble);
        self.kind = "move into itself";
        self.source.0 = names.next().unwrap();
        self.target = (names.next().unwrap(), format!("{}/old", self.source.1));

        self.create_setting("/config".to_owned()).await;
        self.create_setting("/old/config".to_owned()).await;
        if let Some(plan) = campaign.plan("move", &self.source, &self.target).await {
            campaign.execute(self.target.0.cluster, &plan).await;
        }

        self.check_nothing_is_lost(&[&read(&self.source).await, &read(&self.target).await]);
        self.count(self.kind);
    }

    /// Deletes the znodes of the round, because the servers have little memory.
    async fn delete_all(&self) {
        for place in [self.source.0, self.target.0] {
            let znodes = walk(&place.client, &format!("{JAIL}/{}", self.name)).await;
            join_all(
                znodes
                    .keys()
                    .rev()
                    .map(|path| place.client.delete(path, None)),
            )
            .await;
        }
    }
}

#[tokio::test]
async fn transfers_among_clients_lose_and_revive_nothing() {
    let (first, second) = tokio::join!(zookeeper::start(options()), zookeeper::start(options()));
    let mut clients = Vec::new();
    for server in [&first, &second] {
        let client = zookeeper::client(&server.connect()).await;
        client.create(JAIL, b"", &PERSISTENT).await.unwrap();

        let kazoo = Peer::kazoo(&server.connect()).await;
        kazoo
            .command(json!({"do": "client", "client": "clients", "timeout": 30}))
            .await;
        clients.push((client, Rc::new(kazoo)));
    }

    // Each cluster has its name, its chroot and the index of its ensemble.
    let names = [(CLUSTER, "", 0), ("jail", JAIL, 0), (OTHER_CLUSTER, "", 1)];
    let flags = names.map(|(name, chroot, index)| {
        format!("{name}={}{chroot}", [&first, &second][index].connect())
    });
    let mut console = Console::start_with(&flags.each_ref().map(String::as_str), &[]).await;
    wait_until_all_live(&console, RECOVERY_TIMEOUT).await;

    let campaign = Campaign {
        api: console.with_headers(&[]),
        places: names.map(|(cluster, chroot, index)| Place {
            cluster,
            chroot,
            client: clients[index].0.clone(),
            kazoo: clients[index].1.clone(),
            is_first_ensemble: index == 0,
        }),
        random: RefCell::new(Random::seeded("random transfers")),
        endings: RefCell::default(),
        faults: RefCell::default(),
    };

    let end = Instant::now() + env_seconds("ZOOSCOPE_TRANSFER_SECONDS", 45);
    let kills = async {
        loop {
            let next = Instant::now() + Duration::from_millis(4_000 + campaign.pick(8_000) as u64);
            if next > end {
                return;
            }

            tokio::time::sleep_until(next.into()).await;
            console.assert_no_panic();
            console.restart().await;
            wait_until_all_live(&console, RECOVERY_TIMEOUT).await;
        }
    };
    tokio::join!(
        kills,
        join_all((0..WORKERS).map(|worker| campaign.work(worker, end)))
    );

    let endings = campaign.endings.borrow().clone();
    print_line(&format!("random transfers: {endings:?}"));

    let summary = |(fault, examples): (&&str, &Vec<String>)| {
        format!(
            "{fault}: {} times, such as {:?}",
            examples.len(),
            &examples[..examples.len().min(4)]
        )
    };
    let faults: Vec<String> = campaign.faults.borrow().iter().map(summary).collect();
    assert!(faults.is_empty(), "{faults:#?}");

    assert!(campaign.has_completed_move(), "{endings:?}");
}
