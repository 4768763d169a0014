//! Asks the API server of Kubernetes for the pods with an IP address, and decides which of them had
//! that address at a given time.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Instant;

use reqwest::header::DATE;
use reqwest::{StatusCode, Url};
use serde::Deserialize;
use tokio_rustls::rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;
use zooscope_host::{error_chain, text};
use zooscope_protocol::Timestamp;
use zooscope_protocol::tree::location::{Pod, is_dns_name};

use crate::http_client;

/// Kubernetes and the HTTP header `Date` round their times down to whole seconds.
pub(super) const ROUNDING_MS: i64 = 1_000;
/// The size limit for an answer. It is large, because a query for a node's address returns all pods
/// on that node that use `hostNetwork`.
const MAX_ANSWER_BYTES: usize = 8 * 1024 * 1024;

/// How to reach the API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kubernetes {
    /// The URL of the API server. Its scheme is `https`.
    pub api_server: Url,
    /// The file with the token. It is read again for each request, because the kubelet replaces the
    /// token.
    pub token_file: PathBuf,
    /// The only certificates that are trusted.
    pub ca: Vec<CertificateDer<'static>>,
}

#[derive(Debug, Clone)]
pub(super) struct ApiServer {
    client: reqwest::Client,
    pods_url: String,
    token_file: PathBuf,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    #[error(
        "the service account may not list pods in all namespaces; allow it (in the Helm chart: rbac.listPods), or remove [cluster.kubernetes]"
    )]
    Forbidden,
    #[error("the API server does not accept the token; check cluster.kubernetes.token_file")]
    Unauthorized,
    #[error("cannot read cluster.kubernetes.token_file: {0}")]
    Token(std::io::Error),
    #[error("the request to the API server failed: {0}")]
    Request(String),
}

/// The pods whose status lists a given address. A finished pod still lists the address that it had.
#[derive(Debug)]
pub(super) struct PodList {
    /// The time on the API server's clock, read at some moment between the start of the look-up and
    /// `received`.
    pub(super) date: Timestamp,
    pub(super) received: Instant,
    pub(super) items: Vec<PodObject>,
}

/// The owner of an IP address at some moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Owner {
    /// One pod had the address. Its creation time is included, because a StatefulSet gives the same
    /// name to a pod's successor.
    Pod(Pod, Timestamp),
    /// The address belongs to no pod, or belongs to a node.
    NoPod,
    /// A pod has the address now, but may have got it after the moment in question. DNS would not
    /// help, because it would name the same pod.
    Unknown,
    /// More than one pod may have had the address at that moment.
    Several,
}

#[derive(Deserialize)]
struct ListObject {
    items: Vec<PodObject>,
}

#[derive(Debug, Deserialize)]
pub(super) struct PodObject {
    metadata: Metadata,
    #[serde(default)]
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: String,
    namespace: String,
    creation_timestamp: Time,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    node_name: Option<String>,
    host_network: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    phase: String,
    #[serde(rename = "hostIP")]
    host_ip: String,
    /// The addresses of the pod's node. Kubernetes reports them since version 1.29.
    #[serde(rename = "hostIPs")]
    host_ips: Vec<Address>,
    #[serde(rename = "podIPs")]
    pod_ips: Vec<Address>,
    start_time: Option<Time>,
    init_container_statuses: Vec<Container>,
    container_statuses: Vec<Container>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    state: ContainerState,
    last_state: ContainerState,
}

#[derive(Debug, Default, Deserialize)]
struct ContainerState {
    running: Option<Run>,
    terminated: Option<Run>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Run {
    started_at: Option<Time>,
    finished_at: Option<Time>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Address {
    ip: String,
}

/// A time in milliseconds, which is parsed from RFC 3339.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
struct Time(i64);

impl ApiServer {
    pub(super) fn new(settings: Kubernetes) -> Result<Self, String> {
        let base = settings.api_server.as_str().trim_end_matches('/');
        Ok(Self {
            client: http_client::for_kubernetes(&settings.ca)?,
            pods_url: format!("{base}/api/v1/pods"),
            token_file: settings.token_file,
        })
    }

    /// Lists the pods that have an address. For a dual-stack pod, the field selector matches only
    /// its first address.
    pub(super) async fn pods_at(&self, address: IpAddr) -> Result<PodList, Failure> {
        let failed = |error: reqwest::Error| Failure::Request(error_chain(&error.without_url()));

        // With `resourceVersion=0`, the API server answers from its cache, and does not read all
        // pods from etcd.
        let url = format!(
            "{}?resourceVersion=0&fieldSelector=status.podIP%3D{address}",
            self.pods_url
        );
        let token = self.token().await.map_err(Failure::Token)?;
        let request = self.client.get(url).bearer_auth(token.trim());
        let mut response = request.send().await.map_err(failed)?;
        let received = Instant::now();

        match response.status() {
            StatusCode::OK => {}
            StatusCode::FORBIDDEN => return Err(Failure::Forbidden),
            StatusCode::UNAUTHORIZED => return Err(Failure::Unauthorized),
            status => return Err(Failure::Request(format!("it answered {status}"))),
        }

        let date = response.headers().get(DATE);
        let date =
            date.and_then(|date| chrono::DateTime::parse_from_rfc2822(date.to_str().ok()?).ok());
        let date = date.ok_or_else(|| Failure::Request("its answer has no date".to_owned()))?;

        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            if body.len() + chunk.len() > MAX_ANSWER_BYTES {
                return Err(Failure::Request("its answer is too long".to_owned()));
            }
            body.extend_from_slice(&chunk);
        }

        // The parser's message could quote a secret from the environment of a pod.
        let list: ListObject = serde_json::from_slice(&body)
            .map_err(|_| Failure::Request("its answer is no list of pods".to_owned()))?;
        Ok(PodList {
            date: Timestamp(date.timestamp_millis()),
            received,
            items: list.items,
        })
    }

    async fn token(&self) -> std::io::Result<Zeroizing<String>> {
        let path = self.token_file.clone();
        let token = tokio::task::spawn_blocking(move || text::read(&path));
        Ok(Zeroizing::new(token.await??))
    }
}

impl PodList {
    /// Returns the owner of the address at a moment. The moment is known only as a range of
    /// milliseconds on the API server's clock.
    pub(super) fn owner_at(&self, moment: Option<RangeInclusive<i64>>) -> Owner {
        // A pod with `hostNetwork` uses the address of its node. It is never named as the owner,
        // but can make another owner ambiguous.
        let (on_node, own): (Vec<&PodObject>, Vec<_>) =
            self.items.iter().partition(|pod| pod.spec.host_network);
        let is_in_use = own.iter().any(|pod| !pod.has_finished());
        let unnamed = match is_in_use {
            true => Owner::Unknown,
            false => Owner::NoPod,
        };
        let Some(moment) = moment else { return unnamed };

        let mut candidates = own.into_iter().filter(|pod| pod.may_have_run(&moment));
        let Some(pod) = candidates.next() else {
            return unnamed;
        };

        let is_shared =
            candidates.next().is_some() || on_node.iter().any(|pod| pod.may_have_run(&moment));
        match pod.to_pod() {
            _ if is_shared => Owner::Several,
            Some(found) if pod.has_run(&moment) => Owner::Pod(found, pod.created()),
            _ => Owner::Unknown,
        }
    }

    pub(super) fn is_running(&self, pod: &Pod, created: Timestamp) -> bool {
        self.items.iter().any(|item| {
            let has_name =
                item.metadata.name == pod.name && item.metadata.namespace == pod.namespace;
            has_name && item.created() == created && !item.has_finished()
        })
    }
}

impl Owner {
    /// Combines two answers about who had the address at the same moment. If they name different
    /// pods, the owner is ambiguous. Otherwise a pod from the first answer remains the owner, even
    /// if it has ended and the later answer no longer lists it.
    pub(super) fn and(self, later: Self) -> Self {
        match (self, later) {
            (Self::Pod(first, _), Self::Pod(second, _))
                if first.name != second.name || first.namespace != second.namespace =>
            {
                Self::Several
            }
            (Self::Several, _) | (_, Self::Several) => Self::Several,
            (first @ Self::Pod(..), _) => first,
            (_, later) => later,
        }
    }
}

impl PodObject {
    fn to_pod(&self) -> Option<Pod> {
        let Metadata {
            name, namespace, ..
        } = &self.metadata;

        (is_dns_name(name) && is_dns_name(namespace)).then(|| Pod {
            name: name.clone(),
            namespace: namespace.clone(),
            node: self.spec.node_name.clone().filter(|node| is_dns_name(node)),
            source_addresses: self.source_addresses(),
            has_ended: false,
        })
    }

    fn source_addresses(&self) -> Vec<IpAddr> {
        let status = &self.status;
        let listed = status.pod_ips.iter().chain(&status.host_ips);
        let texts = listed.map(|address| &address.ip).chain([&status.host_ip]);

        let addresses: BTreeSet<IpAddr> = texts.filter_map(|text| text.parse().ok()).collect();
        Vec::from_iter(addresses)
    }

    fn created(&self) -> Timestamp {
        Timestamp(self.metadata.creation_timestamp.0)
    }

    /// Whether the pod may have had the address at some time within `moment`.
    fn may_have_run(&self, moment: &RangeInclusive<i64>) -> bool {
        let has_ended = self.has_finished()
            && self
                .end()
                .is_none_or(|end| end + ROUNDING_MS <= *moment.start());
        self.start() <= *moment.end() && !has_ended
    }

    /// Whether the pod certainly had the address during all of `moment`.
    fn has_run(&self, moment: &RangeInclusive<i64>) -> bool {
        // A pod can wait long for its address, but has it before its first container starts.
        let starts = self.runs().filter_map(|run| Some(run.started_at?.0));
        let has_container = match starts.min() {
            Some(start) => start <= *moment.start(),
            None => self.status.phase != "Pending",
        };

        let has_lasted = !self.has_finished() || self.end() >= Some(*moment.end());
        self.start() + ROUNDING_MS <= *moment.start() && has_container && has_lasted
    }

    /// Returns the start of the pod, but no time before its creation. The start time in the status
    /// comes from the node's clock, which may be behind.
    fn start(&self) -> i64 {
        let created = self.metadata.creation_timestamp.0;
        let accepted = self.status.start_time.map(|time| time.0);
        accepted.unwrap_or(created).max(created)
    }

    fn end(&self) -> Option<i64> {
        self.runs().filter_map(|run| Some(run.finished_at?.0)).max()
    }

    fn has_finished(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }

    fn runs(&self) -> impl Iterator<Item = &Run> {
        let status = &self.status;
        let containers = status
            .init_container_statuses
            .iter()
            .chain(&status.container_statuses);

        let states = containers.flat_map(|container| [&container.state, &container.last_state]);
        states.flat_map(|state| state.running.iter().chain(&state.terminated))
    }
}

impl TryFrom<String> for Time {
    type Error = chrono::ParseError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let time = chrono::DateTime::parse_from_rfc3339(&text)?;
        Ok(Self(time.timestamp_millis()))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Formats a number of seconds since 1970 in RFC 3339.
    fn time(second: i64) -> String {
        let time = chrono::DateTime::from_timestamp(second, 0).unwrap();
        time.to_rfc3339()
    }

    pub(in crate::locations) fn running(name: &str, since: i64) -> Value {
        json!({
            "metadata": { "name": name, "namespace": "shop", "creationTimestamp": time(since) },
            "spec": { "nodeName": "node-1" },
            "status": { "phase": "Running", "startTime": time(since) },
        })
    }

    pub(in crate::locations) fn list(pods: &[Value], second: i64, received: Instant) -> PodList {
        PodList {
            date: Timestamp(second * 1_000),
            received,
            items: serde_json::from_value(json!(pods)).unwrap(),
        }
    }

    fn with(mut pod: Value, part: &str, field: &str, value: Value) -> Value {
        pod[part][field] = value;
        pod
    }

    fn finished(name: &str, until: i64) -> Value {
        let run = json!({ "startedAt": time(10), "finishedAt": time(until) });
        let containers = json!([{ "state": { "terminated": run }, "lastState": {} }]);

        let pod = with(running(name, 10), "status", "phase", json!("Succeeded"));
        with(pod, "status", "containerStatuses", containers)
    }

    fn named(name: &str, since: i64) -> Owner {
        let pod = Pod {
            name: name.to_owned(),
            namespace: "shop".to_owned(),
            node: Some("node-1".to_owned()),
            source_addresses: Vec::new(),
            has_ended: false,
        };
        Owner::Pod(pod, Timestamp(since * 1_000))
    }

    #[test]
    fn pod_is_named_only_if_it_alone_had_the_address() {
        let on_node = with(running("a", 10), "spec", "hostNetwork", json!(true));
        let evicted = with(running("old", 10), "status", "phase", json!("Failed"));
        let pending = with(running("a", 10), "status", "phase", json!("Pending"));
        let slow_node = with(running("a", 110), "status", "startTime", json!(time(50)));
        let scheduled_late = with(running("a", 10), "status", "startTime", json!(time(110)));
        let container = json!([{ "state": { "running": { "startedAt": time(110) } } }]);
        let started_late = with(running("a", 10), "status", "containerStatuses", container);

        // The numbers are the seconds at which a pod has started or finished. The moment in
        // question is second 100.5, so a start that is rounded down to 100 may lie after it.
        for (pods, owner) in [
            (vec![], Owner::NoPod),
            (vec![running("a", 99)], named("a", 99)),
            (vec![running("a", 100)], Owner::Unknown),
            (vec![running("a", 110)], Owner::Unknown),
            (vec![running("a", 10), running("b", 110)], named("a", 10)),
            (vec![running("a", 10), running("b", 50)], Owner::Several),
            (vec![on_node], Owner::NoPod),
            (vec![finished("old", 50)], Owner::NoPod),
            (vec![finished("old", 50), running("a", 60)], named("a", 60)),
            (vec![evicted, running("a", 60)], named("a", 60)),
            (
                vec![finished("old", 105), running("a", 110)],
                named("old", 10),
            ),
            (vec![finished("old", 105), running("a", 60)], Owner::Several),
            (vec![pending], Owner::Unknown),
            (vec![slow_node], Owner::Unknown),
            (vec![scheduled_late], Owner::Unknown),
            (vec![started_late], Owner::Unknown),
            (vec![running("--all", 10)], Owner::Unknown),
        ] {
            let list = list(&pods, 200, Instant::now());
            assert_eq!(list.owner_at(Some(100_500..=100_500)), owner, "{pods:?}");
        }
    }
}
