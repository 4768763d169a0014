//! Polls the statistics of all servers. Without a ZooKeeper session, it uses the last known list of
//! members.
//!
//! The sampler queries addresses, but reports one [`Sample`] for each server. The two need not
//! correspond: several addresses may lead to one server, and a load balancer leads to several.
//!
//! Each address has an [`Origin`], which says where it comes from. An address from the connect
//! string is `Configured` if it matches a member, and `Unmatched` otherwise. An address from
//! `/zookeeper/config` is `Learned`, or `GuessedPort` if only its host comes from there. An
//! address that may lead to another ensemble counts only after its [`Probation`].
//!
//! When it is unclear whether the answering addresses lead to different servers, the sampler runs a
//! *comparison* ([`identity::compare`]). It queries them in turn several times, and tells from
//! their counters which ones share a server and which ones are load balancers. The result is kept
//! as each address's [`Identity`]. If some members can be reached only through a load balancer, a
//! [`Survey`] counts the servers behind it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::join_all;
use zooscope_protocol::SessionId;
use zooscope_protocol::cluster::ensemble::{BlindSpot, PausedQuery, QuorumRule, ServerRole};
use zooscope_protocol::tree::session::QueryError;

use super::QueryCounts;
use super::budget::QueryBudget;
use super::details::{Details, DetailsPoller, DetailsRequest, Polled};
use super::ensemble::PolledEnsemble;
use super::identity::{self, Destination};
use super::members::{Origin, Target};
use super::probation::{Probation, Progress};
use super::server::{OwnSession, PolledServer};
use super::statistics::Statistics;
use super::survey::{Sightings, Survey};
use super::watch_list::WatchSource;
use crate::options::Options;
use crate::zookeeper::SessionHandle;

const COMPARISON_RETRY_PAUSE: Duration = Duration::from_secs(3);
/// The pause before a server on probation gives its second answer. A healthy member lags less.
const PROBATION_PAUSE: Duration = Duration::from_millis(200);
/// After this many consecutive answers that could all come from one server, an address that was
/// taken for a load balancer is examined again.
const STEADY_ROUNDS: u32 = 10;

#[derive(Debug)]
pub(crate) struct Sampler {
    ensemble: PolledEnsemble,
    /// The sampler's own query counters. They are separate from the exported metrics, which count
    /// the queries that users cause.
    counts: Arc<QueryCounts>,
    /// The state of each address, in the same order as `ensemble.servers`.
    addresses: Vec<Address>,
    comparison_failed_at: Option<Instant>,
    /// The console's session and the addresses that answered in the last round.
    situation: (Option<SessionId>, Vec<String>),
    /// The members that have answered or served the console's session, at whatever address.
    seen: BTreeSet<u64>,
    /// The highest zxids of the servers that are not on probation.
    progress: Progress,
}

/// Everything that the sampler has learned about one address.
#[derive(Debug)]
struct Address {
    name: String,
    origin: Origin,
    contact: Contact,
    /// The server id, as learned from `conf` or from the console's session. It is kept while the
    /// server is down.
    reported_id: Option<u64>,
    /// The id of the member that `/zookeeper/config` formerly listed at this address.
    former_id: Option<u64>,
    identity: Identity,
    poller: DetailsPoller,
    /// The survey of the servers behind this address. It exists while the address is a load
    /// balancer, and is the only way to reach some members.
    survey: Option<Survey>,
    /// The evidence about a doubtful address, until its server counts as a member.
    probation: Option<Probation>,
    /// The last answer during the probation. It becomes the `contact` if the server is admitted.
    withheld: Option<Statistics>,
}

/// The result of the last query to an address.
#[derive(Debug)]
enum Contact {
    NeverReached(Failure),
    Answering(Box<Statistics>),
    /// The last query failed, but a member has answered at this address before, even if only to say
    /// that it is not serving.
    Lost(Failure),
}

/// Where an address leads. `same_as` is another address of the same server.
#[derive(Debug)]
enum Identity {
    /// The address has not been compared with the others since its answers were last interrupted.
    /// `same_as` is the result of the comparison before that, if there was one.
    Assumed { same_as: Option<String> },
    /// A comparison has shown that the address leads to a single server.
    Compared { same_as: Option<String> },
    /// The address leads to several servers. `steady_rounds` counts the consecutive answers that
    /// could nevertheless all have come from one server.
    Balancer { steady_rounds: u32 },
    /// The address was taken for a load balancer, but its answers have looked like those of one
    /// server for so long that it is compared again.
    SteadyBalancer,
}

/// The answer of one server, regardless of how many addresses lead to it.
#[derive(Debug, Clone)]
pub(crate) struct Sample {
    pub(crate) name: String,
    /// The server's other addresses in the connect string.
    pub(crate) aliases: Vec<String>,
    pub(crate) id: Option<u64>,
    /// Whether one of the server's addresses is in the connect string. This covers both
    /// `Origin::Configured`, which matches a member, and `Origin::Unmatched`, which does not.
    pub(crate) is_configured: bool,
    /// Whether the server has answered at this address, in this round or an earlier one.
    pub(crate) has_answered: bool,
    /// Whether the console should be able to reach this member, so that a missing answer means that
    /// it is down, even if it has never answered at this address.
    ///
    /// This needs two pieces of evidence. The member is known to have run, because it has answered
    /// at some address or served the console's session. And at least one address from
    /// `/zookeeper/config`, of any member, has answered, so the console can reach such addresses.
    pub(crate) is_expected: bool,
    /// Whether the address leads to several servers. The answer then has no counters.
    pub(crate) is_balanced: bool,
    pub(crate) answer: Result<Statistics, Failure>,
    pub(crate) details: Details,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    NotServing,
    Silent,
    /// The connection was closed without an answer. A server does that at its connection limit, and
    /// so does a proxy whose server is down.
    Closed,
    /// The console cannot see the server for this reason, which says nothing about the server's
    /// health.
    Blind(BlindSpot),
}

impl Sample {
    pub(crate) fn unaddressed(name: String, id: Option<u64>) -> Self {
        Self {
            name,
            aliases: Vec::new(),
            id,
            is_configured: false,
            has_answered: false,
            is_expected: false,
            is_balanced: false,
            answer: Err(Failure::Blind(BlindSpot::NoAddress)),
            details: Details::default(),
        }
    }

    fn is_serving(&self) -> bool {
        matches!(&self.answer, Ok(statistics) if statistics.role.is_serving())
    }

    /// Returns the statistics of this one server, or the reason why further queries cannot reach
    /// it.
    pub(crate) fn own_statistics(&self) -> Result<&Statistics, QueryError> {
        if self.is_balanced {
            return Err(QueryError::LoadBalanced);
        }

        self.answer.as_ref().map_err(|failure| match failure {
            Failure::NotServing => QueryError::NotServing,
            Failure::Closed => QueryError::Closed,
            Failure::Blind(BlindSpot::NoInterface) => QueryError::TurnedOff,
            Failure::Blind(BlindSpot::ProxyFailed) => QueryError::ProxyFailed,
            Failure::Blind(BlindSpot::TlsFailed) => QueryError::TlsFailed,
            Failure::Blind(BlindSpot::LoadBalanced) => QueryError::LoadBalanced,
            Failure::Silent | Failure::Blind(_) => QueryError::Unreachable,
        })
    }

    pub(crate) fn has_address(&self, address: &str) -> bool {
        self.name == address || self.aliases.iter().any(|alias| alias == address)
    }
}

impl From<QueryError> for Failure {
    fn from(error: QueryError) -> Self {
        match error {
            QueryError::NotServing => Self::NotServing,
            QueryError::Unreachable | QueryError::Timeout => Self::Silent,
            QueryError::Closed => Self::Closed,
            QueryError::TurnedOff => Self::Blind(BlindSpot::NoInterface),
            QueryError::ProxyFailed => Self::Blind(BlindSpot::ProxyFailed),
            QueryError::LoadBalanced => Self::Blind(BlindSpot::LoadBalanced),
            QueryError::TlsFailed => Self::Blind(BlindSpot::TlsFailed),
            QueryError::NotAllowed
            | QueryError::AnswerTooLong { .. }
            | QueryError::InvalidAnswer
            | QueryError::Paused
            | QueryError::TooManyWatches { .. } => Self::Blind(BlindSpot::NoStatistics),
        }
    }
}

impl Sampler {
    pub(crate) fn new(options: &Arc<Options>, budget: &Arc<QueryBudget>) -> Self {
        let counts = Arc::default();
        Self {
            ensemble: PolledEnsemble::new(options, budget, &counts),
            counts,
            addresses: Vec::new(),
            comparison_failed_at: None,
            situation: (None, Vec::new()),
            seen: BTreeSet::new(),
            progress: Progress::default(),
        }
    }

    /// Updates the list of members. `config` is the data of `/zookeeper/config`, or `None` if
    /// `session` cannot read it.
    pub(crate) async fn update_members(&mut self, config: Option<&[u8]>, session: &SessionHandle) {
        let own = OwnSession::of(session);
        self.ensemble.update_members(config, &own).await;
    }

    /// Returns the quorum rule, or `None` if the members are unknown.
    pub(crate) fn rule(&self) -> Option<QuorumRule> {
        self.ensemble.rule.clone()
    }

    fn members(&self) -> Vec<u64> {
        let rule = self.ensemble.rule.as_ref();
        rule.map(QuorumRule::members).unwrap_or_default()
    }

    pub(crate) fn has_balancer(&self) -> bool {
        let mut addresses = self.addresses.iter();
        addresses.any(|address| address.identity.is_balancer())
    }

    /// Returns what is known about the servers behind a load balancer. If there are several load
    /// balancers, the one that shows the most servers is used.
    pub(crate) fn sightings(&self) -> Sightings {
        let surveys = self.addresses.iter().flat_map(|address| &address.survey);
        let sightings = surveys.map(Survey::sightings);
        sightings.max_by_key(Sightings::servers).unwrap_or_default()
    }

    /// The number of queries since the start.
    pub(crate) fn query_count(&self) -> u64 {
        self.counts.total()
    }

    /// Whether the samples with an answer are known to be from different servers.
    pub(crate) fn are_servers_distinct(&self) -> bool {
        let answering = || {
            self.addresses
                .iter()
                .filter(|address| address.contact.is_answering())
        };

        // Addresses that match members count as distinct if more than one answers. A load balancer
        // can share a member's host, but then it is the only address that answers.
        answering().all(|address| address.identity.is_compared())
            || answering().count() > 1
                && answering().all(|address| matches!(address.origin, Origin::Configured(_)))
    }

    /// Queries all servers, and returns one sample for each. `session` is the mirror's session, if
    /// that is working.
    pub(crate) async fn sample(
        &mut self,
        request: DetailsRequest,
        session: Option<&SessionHandle>,
    ) -> Vec<Sample> {
        self.follow_targets();
        self.select_surveys();
        let session_id = session.map(SessionHandle::id);
        self.query_statistics(session_id).await;

        let mut probations = self.addresses.iter().flat_map(|address| &address.probation);
        if probations.any(Probation::needs_second_answer) {
            tokio::time::sleep(PROBATION_PAUSE).await;
            self.query_statistics(session_id).await;
        }

        self.notice_changes(session_id);
        self.query_details(request, session.map(OwnSession::of))
            .await;

        let is_paused = self
            .comparison_failed_at
            .is_some_and(|at| at.elapsed() < COMPARISON_RETRY_PAUSE);
        if !self.are_servers_distinct() && !is_paused {
            self.compare_addresses().await;
        }

        self.share_identities();

        let mut samples = self.distinct_samples();
        self.remember_members(&mut samples, session_id);
        self.fit_to_members(&mut samples, session_id);
        samples
    }

    /// Returns a source from which the watches of a sample's server can be listed.
    pub(crate) fn watch_source(&self, sample: &Sample) -> Result<WatchSource, QueryError> {
        let total = sample.own_statistics()?.watches;

        let mut servers = self.ensemble.servers.iter();
        let server = servers.find(|server| server.target.server.to_string() == sample.name);
        let server = server.ok_or(QueryError::Unreachable)?;
        Ok(WatchSource::new(server, total))
    }

    /// Returns the paused queries of each address, including the queries for session details.
    pub(crate) fn paused_queries(&self) -> BTreeMap<String, Vec<PausedQuery>> {
        let all = self.ensemble.servers.iter().map(|server| {
            let paused = server.budget.lock().paused(Instant::now());
            (server.target.server.to_string(), paused)
        });
        all.filter(|(_, paused)| !paused.is_empty()).collect()
    }

    /// Records in the budgets which addresses are load balancers, so that the other pollers know it
    /// too.
    fn share_identities(&self) {
        let members = u32::try_from(self.members().len()).unwrap_or_default();
        let are_distinct = self.are_servers_distinct();
        let answering = self
            .addresses
            .iter()
            .filter(|address| address.contact.is_answering() && !address.identity.is_balancer());
        // Every member is taken to answer at its own address if the answering servers are distinct
        // and there are at least as many of them as members. The range starts at 1 to exclude an
        // empty list of members, which means that they are unknown. If the console does not see all
        // members, the budget keeps allowing the leader's `mntr` despite many watches, because only
        // that query can then show that a member is lost.
        let sees_all_members =
            are_distinct && (1..=answering.count()).contains(&self.members().len());

        for (address, server) in self.addresses.iter().zip(&self.ensemble.servers) {
            let is_known =
                address.identity.is_compared() || are_distinct && address.contact.is_answering();
            let mut budget = server.budget.lock();
            budget.sees_all_members = sees_all_members;
            budget.servers = match address.identity.is_balancer() {
                true => Some(members.max(2)),
                false => is_known.then_some(1),
            };
        }
    }

    /// Brings `addresses` in line with the servers to query. An address keeps its state unless its
    /// origin has changed. If it no longer matches a member, it remembers that member's id.
    fn follow_targets(&mut self) {
        let mut known = std::mem::take(&mut self.addresses);
        for server in &self.ensemble.servers {
            let new = Address::new(server);
            let index = known.iter().position(|old| old.name == new.name);
            self.addresses
                .push(match index.map(|index| known.swap_remove(index)) {
                    Some(old) if old.origin == new.origin => old,
                    Some(old) if new.origin == Origin::Unmatched => Address {
                        former_id: old.id(),
                        ..new
                    },
                    _ => new,
                });
        }
    }

    /// Runs a survey at each load balancer while some member has never answered at an address of
    /// its own, and ends all other surveys.
    fn select_surveys(&mut self) {
        let is_reached = |id: u64| {
            let mut addresses = self.addresses.iter();
            addresses.any(|address| address.contact.has_answered() && address.id() == Some(id))
        };
        let is_needed = !self.members().into_iter().all(is_reached);

        for address in &mut self.addresses {
            if is_needed && address.identity.is_balancer() {
                address.survey.get_or_insert_default();
            } else {
                address.survey = None;
            }
        }
    }

    /// Asks the last known leader before the others. Otherwise new writes would look like lag.
    async fn query_statistics(&mut self, session: Option<SessionId>) {
        let members = self.members().len();

        let mut leaders = Vec::new();
        let mut others = Vec::new();
        for (address, server) in self.addresses.iter_mut().zip(&mut self.ensemble.servers) {
            match address.role() {
                Some(ServerRole::Leader) if address.survey.is_none() => {
                    leaders.push(address.query(server, members, session));
                }
                _ => others.push(address.query(server, members, session)),
            }
        }

        join_all(leaders).await;
        join_all(others).await;
        self.admit_members();
    }

    /// Ends the probation of each address whose server is in step with the ensemble, and tells the
    /// other pollers which addresses lead elsewhere.
    fn admit_members(&mut self) {
        let answers = self.addresses.iter().flat_map(|it| it.contact.answer());
        let members = answers.filter(|answer| answer.role != ServerRole::Standalone);
        self.progress
            .record(members.filter_map(|answer| answer.zxid).max());

        for (address, server) in self.addresses.iter_mut().zip(&self.ensemble.servers) {
            let answer = address.withheld.take();
            let zxid = answer.as_ref().and_then(|answer| answer.zxid);

            if let Some(probation) = &mut address.probation
                && probation.admits(zxid, &self.progress)
                && let Some(answer) = answer.filter(|it| it.role != ServerRole::Standalone)
            {
                address.probation = None;
                address.contact = Contact::Answering(Box::new(answer));
            }
            server.budget.lock().is_stranger = address.is_suspect();
        }
    }

    /// Forgets where unmatched addresses lead whenever a server comes or goes. A DNS name or a
    /// proxy may then switch to another server, whose counters can look continuous by chance.
    fn notice_changes(&mut self, session: Option<SessionId>) {
        let answering = self
            .addresses
            .iter()
            .filter(|address| address.contact.is_answering());
        let situation = (
            session,
            answering.map(|address| address.name.clone()).collect(),
        );
        if situation == self.situation || self.members().is_empty() {
            return;
        }
        self.situation = situation;

        for address in &mut self.addresses {
            let is_single = !address.identity.is_balancer();
            if address.origin == Origin::Unmatched && is_single && address.contact.is_answering() {
                address.identity.record_break();
                address.reported_id = None;
                address.poller.details.settings = Polled::default();
            }
        }
    }

    /// Queries the details of each server once. It skips load balancers, and addresses whose server
    /// answers at its main address.
    async fn query_details(&mut self, request: DetailsRequest, own: Option<OwnSession>) {
        let is_redundant = |address: &Address| match address.identity.same_as() {
            Some(name) => self
                .address(name)
                .is_some_and(|main| main.contact.is_answering()),
            None => address.identity.is_balancer(),
        };
        let redundant: Vec<bool> = self.addresses.iter().map(is_redundant).collect();

        let mut queries = Vec::new();
        let pairs = self.addresses.iter_mut().zip(&mut self.ensemble.servers);
        for ((address, server), is_redundant) in pairs.zip(redundant) {
            if is_redundant {
                address.poller = DetailsPoller::default();
            } else {
                queries.push(address.query_details(server, request, own.as_ref()));
            }
        }
        join_all(queries).await;
    }

    async fn compare_addresses(&mut self) {
        let mut answering = Vec::new();
        for (address, server) in self.addresses.iter().zip(&mut self.ensemble.servers) {
            if address.contact.is_answering() {
                answering.push((server, address.id()));
            }
        }
        // The first address of a server represents it, so the addresses that are known to be
        // members come first.
        answering.sort_by_key(|(server, _)| match server.target.origin {
            Origin::Configured(_) => 0,
            Origin::Learned(_) | Origin::GuessedPort(_) => 1,
            Origin::Unmatched => 2,
        });

        let Some(destinations) = identity::compare(answering).await else {
            self.comparison_failed_at = Some(Instant::now());
            return;
        };

        // If an address is listed twice, its first entry wins.
        let destinations: BTreeMap<_, _> = destinations.into_iter().rev().collect();
        for address in &mut self.addresses {
            if let Some(found) = destinations.get(&address.name) {
                address.identity.record_comparison(found);
            }
        }
    }

    fn address(&self, name: &str) -> Option<&Address> {
        self.addresses.iter().find(|address| address.name == name)
    }

    /// Returns one sample for each server. The sample is named after an address that answers or has
    /// answered, preferably the member's own address.
    fn distinct_samples(&self) -> Vec<Sample> {
        let mut groups: Vec<Vec<&Address>> = Vec::new();
        for address in &self.addresses {
            let is_same = |other: &&Address| address.is_same_server(other);
            match groups.iter_mut().find(|group| group.iter().any(is_same)) {
                Some(group) => group.push(address),
                None => groups.push(vec![address]),
            }
        }

        let samples = groups.iter().filter_map(|group| {
            let main = group.iter().min_by_key(|address| {
                (
                    !address.contact.is_answering(),
                    !address.contact.has_answered(),
                    address.origin == Origin::Unmatched,
                )
            })?;
            let configured = || {
                group
                    .iter()
                    .filter(|address| address.origin.is_configured())
            };
            let aliases = configured().filter(|address| address.name != main.name);

            let is_balanced = main.identity.is_balancer();
            let answer = match main.contact.answer().cloned() {
                Ok(statistics) if is_balanced => Ok(statistics.without_counters()),
                answer => answer,
            };

            Some(Sample {
                name: main.name.clone(),
                aliases: aliases.map(|address| address.name.clone()).collect(),
                id: main
                    .id()
                    .or_else(|| group.iter().find_map(|address| address.id())),
                is_configured: configured().next().is_some(),
                has_answered: main.contact.has_answered(),
                is_expected: false,
                is_balanced,
                answer,
                details: main.poller.details.clone(),
            })
        });
        samples.collect()
    }

    /// Adds the members that answer, or that serve the console's session, to `seen`. Then it sets
    /// [`Sample::is_expected`] for each sample.
    fn remember_members(&mut self, samples: &mut [Sample], session: Option<SessionId>) {
        let answering = samples.iter().filter(|sample| sample.answer.is_ok());
        self.seen.extend(answering.filter_map(|sample| sample.id));
        self.seen.extend(session.map(SessionId::server_id));

        let members = self.members();
        self.seen.retain(|id| members.contains(id));

        // `is_configured` is true for every address in the connect string, matched or not. So this
        // asks whether any address from `/zookeeper/config` has ever answered.
        let mut addresses = self.addresses.iter();
        let are_reachable = addresses
            .any(|address| address.contact.has_answered() && !address.origin.is_configured());
        for sample in samples {
            sample.is_expected =
                are_reachable && sample.id.is_some_and(|id| self.seen.contains(&id));
        }
    }

    /// Adjusts the samples so that each member of the ensemble is represented once. It does nothing
    /// while the members are unknown. The steps are:
    ///
    /// 1. Remove the samples of load balancers, with two exceptions.
    /// 2. Add a placeholder for each member whose id no sample has.
    /// 3. Let each sample without an id stand for one of the members that were never reached.
    /// 4. Mark the remaining unreached members as hidden by a load balancer, if one is surveyed.
    /// 5. Sort the samples by id.
    fn fit_to_members(&self, samples: &mut Vec<Sample>, session: Option<SessionId>) {
        let members = self.members();
        if members.is_empty() {
            return;
        }

        // A load balancer is not a server, so its sample is normally removed. The first exception
        // is a dead end: a survey is running, but there is no session and no server is serving. The
        // load balancer's answer is then the only evidence left.
        let is_surveyed = self
            .addresses
            .iter()
            .any(|address| address.survey.is_some());
        let is_dead_end =
            is_surveyed && session.is_none() && !samples.iter().any(Sample::is_serving);
        samples.retain(|sample| {
            // The second exception is an answer from a standalone server. That server runs alone,
            // outside the ensemble, so no member's sample would show it.
            let is_alone =
                matches!(&sample.answer, Ok(found) if found.role == ServerRole::Standalone);
            !sample.is_balanced || is_dead_end || is_alone
        });

        for id in members {
            if samples.iter().all(|sample| sample.id != Some(id)) {
                samples.push(Sample::unaddressed(format!("server.{id}"), Some(id)));
            }
        }

        // An unnamed sample, that is, one without an id, is assumed to be one of the unreached
        // members, although it is unknown which one. Listing both would count that server twice. So
        // the samples of the unreached members are removed, and only those in excess of the unnamed
        // ones come back, without an id.
        let is_unreached =
            |sample: &Sample| !sample.is_configured && !sample.is_expected && !sample.has_answered;
        let is_unnamed = |sample: &&Sample| sample.id.is_none() && !sample.is_balanced;
        let unnamed = samples.iter().filter(is_unnamed).count();
        if unnamed > 0 {
            let unreached = samples
                .extract_if(.., |sample| is_unreached(sample))
                .count();
            for number in 1..=unreached.saturating_sub(unnamed) {
                samples.push(Sample::unaddressed(
                    format!("unreached server {number}"),
                    None,
                ));
            }
        }

        // While a survey runs, the unreached members are presumably behind the load balancer. That
        // is given as the reason for their missing answers, so that they do not look down.
        for sample in samples
            .iter_mut()
            .filter(|sample| is_surveyed && is_unreached(sample))
        {
            sample.answer = Err(Failure::Blind(BlindSpot::LoadBalanced));
        }

        // Samples are sorted by id, so that a server keeps its position and colour in the UI,
        // whichever address leads to it.
        samples.sort_by_key(|sample| (sample.id.is_none(), sample.id));
    }
}

impl Contact {
    fn after(&self, answer: Result<Statistics, Failure>) -> Self {
        match (self, answer) {
            (_, Ok(statistics)) => Self::Answering(Box::new(statistics)),
            (_, Err(Failure::NotServing)) => Self::Lost(Failure::NotServing),
            // An address whose server turns out not to be a member goes back to "never reached". It
            // may have counted as lost before, because an unrelated standalone server also says
            // "not serving" while it starts, and can only be recognized afterwards.
            (_, Err(failure @ Failure::Blind(BlindSpot::NoAddress)))
            | (Self::NeverReached(_), Err(failure)) => Self::NeverReached(failure),
            (Self::Answering(_) | Self::Lost(_), Err(failure)) => Self::Lost(failure),
        }
    }

    fn answer(&self) -> Result<&Statistics, Failure> {
        match self {
            Self::Answering(statistics) => Ok(statistics),
            Self::NeverReached(failure) | Self::Lost(failure) => Err(*failure),
        }
    }

    fn is_answering(&self) -> bool {
        matches!(self, Self::Answering(_))
    }

    fn has_answered(&self) -> bool {
        !matches!(self, Self::NeverReached(_))
    }
}

impl Identity {
    fn record_comparison(&mut self, found: &Destination) {
        *self = match (&*self, found) {
            // One comparison cannot rule out a load balancer, because a few answers in a row may
            // come from one server by chance.
            (Self::Balancer { .. }, _) => return,
            (_, Destination::SeveralServers) => Self::Balancer { steady_rounds: 0 },
            (_, Destination::SameAs(name)) => Self::Compared {
                same_as: Some(name.clone()),
            },
            (_, Destination::OwnServer) => Self::Compared { same_as: None },
        };
    }

    /// Records that the latest answer could have come from the same server as the previous one.
    fn record_steady_round(&mut self) {
        if let Self::Balancer { steady_rounds } = self {
            *steady_rounds += 1;
            if *steady_rounds >= STEADY_ROUNDS {
                *self = Self::SteadyBalancer;
            }
        }
    }

    /// Records that the latest answer is missing, or may come from another server than the previous
    /// one.
    fn record_break(&mut self) {
        match self {
            Self::Compared { same_as } => {
                *self = Self::Assumed {
                    same_as: same_as.take(),
                }
            }
            Self::Balancer { steady_rounds } => *steady_rounds = 0,
            Self::Assumed { .. } | Self::SteadyBalancer => {}
        }
    }

    fn is_compared(&self) -> bool {
        matches!(self, Self::Compared { .. } | Self::Balancer { .. })
    }

    fn is_balancer(&self) -> bool {
        matches!(self, Self::Balancer { .. } | Self::SteadyBalancer)
    }

    fn same_as(&self) -> Option<&str> {
        match self {
            Self::Assumed { same_as } | Self::Compared { same_as } => same_as.as_deref(),
            Self::Balancer { .. } | Self::SteadyBalancer => None,
        }
    }
}

impl Address {
    fn new(server: &PolledServer) -> Self {
        Self {
            name: server.target.server.to_string(),
            origin: server.target.origin,
            contact: Contact::NeverReached(Failure::Silent),
            reported_id: None,
            former_id: None,
            identity: Identity::Assumed { same_as: None },
            poller: DetailsPoller::default(),
            survey: None,
            probation: is_doubtful(&server.target).then(Probation::default),
            withheld: None,
        }
    }

    fn is_suspect(&self) -> bool {
        self.probation.as_ref().is_some_and(Probation::is_suspect)
    }

    fn role(&self) -> Option<ServerRole> {
        self.contact.answer().ok().map(|statistics| statistics.role)
    }

    fn id(&self) -> Option<u64> {
        if self.identity.is_balancer() {
            return None;
        }

        self.reported_id
            .or(self.origin.member_id())
            .or(self.former_id)
    }

    fn main_name(&self) -> &str {
        self.identity.same_as().unwrap_or(&self.name)
    }

    /// Returns whether two addresses lead to the same server. There are two ways to tell.
    ///
    /// The first is that they have the same main name, because a comparison has linked one to the
    /// other, or both to a third address.
    ///
    /// The second is that they have the same server id. This does not count if both answer and a
    /// comparison has found them to be separate servers, because servers of different ensembles can
    /// have the same id.
    fn is_same_server(&self, other: &Self) -> bool {
        let is_distinct =
            |address: &Self| address.contact.is_answering() && address.identity.is_compared();

        // The id of an address is ignored if a comparison has shown that it leads to the same
        // server as another address. That id may come from the console's session, and a name with
        // several IP addresses can send the session to one server, and the queries to another.
        let own_id = |address: &Self| {
            address
                .id()
                .filter(|_| address.identity.same_as().is_none())
        };
        let has_same_id = own_id(self).is_some() && own_id(self) == own_id(other);
        self.main_name() == other.main_name()
            || has_same_id && !(is_distinct(self) && is_distinct(other))
    }

    async fn query(
        &mut self,
        server: &mut PolledServer,
        members: usize,
        session: Option<SessionId>,
    ) {
        let answer = match &mut self.survey {
            Some(survey) => survey.poll(server, members, session).await,
            None => server.statistics().await,
        };
        let answer = match answer {
            Ok(found) if self.probation.is_some() => {
                self.withheld = Some(found);
                Err(Failure::Blind(BlindSpot::NoAddress))
            }
            Ok(found) if is_doubtful(&server.target) && found.role == ServerRole::Standalone => {
                Err(Failure::Blind(BlindSpot::NoAddress))
            }
            // The outage of another ensemble's server is not that of a member.
            Err(_) if self.is_suspect() => Err(Failure::Blind(BlindSpot::NoAddress)),
            answer => answer.map_err(Failure::from),
        };

        let has_several = self
            .survey
            .as_ref()
            .is_some_and(Survey::has_several_servers);
        // Two successive answers are continuous if the role is the same, and neither the count of
        // received packets nor the zxid has fallen. Two answers that are not continuous are taken
        // for a restart, although an election or a switch to another server looks the same. If
        // either query failed, there is nothing to compare, and both flags are false.
        let is_continuous = matches!((self.contact.answer(), &answer), (Ok(earlier), Ok(later)) if identity::is_continuous(earlier, later));
        let has_restarted = self.contact.is_answering() && answer.is_ok() && !is_continuous;
        self.contact = self.contact.after(answer);
        if is_continuous && !has_several {
            return self.identity.record_steady_round();
        }

        // An answer is missing, the answers are not continuous, or the survey sees several servers.
        // An earlier comparison can therefore no longer be relied on.
        self.identity.record_break();
        if !self.identity.is_balancer() {
            // The server may have restarted with other settings, or the address may lead to another
            // one, so the details are read afresh. The reported id is kept while the server is
            // down, and is forgotten once the address answers.
            self.poller = DetailsPoller::default();
            self.reported_id.take_if(|_| self.contact.is_answering());
            // The old pauses and refusals of queries may not apply to a restarted server.
            if has_restarted {
                server.budget.lock().restart();
            }
        }
    }

    async fn query_details(
        &mut self,
        server: &mut PolledServer,
        request: DetailsRequest,
        own: Option<&OwnSession>,
    ) {
        let Ok(statistics) = self.contact.answer() else {
            return;
        };
        self.poller
            .poll(server, statistics, request, own.map(|own| own.id))
            .await;

        if self.origin == Origin::Unmatched && statistics.role != ServerRole::Standalone {
            let by_settings = self
                .poller
                .details
                .settings
                .value()
                .and_then(|settings| settings.id);
            let own = own.filter(|own| own.server.as_ref() == Some(&server.target.server));
            self.reported_id = by_settings
                .or(own.map(|own| own.id.server_id()))
                .or(self.reported_id);
        }
    }
}

/// Returns whether an address may be that of an unrelated server: a guessed port, or a loopback
/// address, which may be meant for another machine.
fn is_doubtful(target: &Target) -> bool {
    let host = &target.server.host;

    match target.origin {
        Origin::GuessedPort(_) => true,
        Origin::Learned(_) => {
            host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        }
        Origin::Configured(_) | Origin::Unmatched => false,
    }
}
