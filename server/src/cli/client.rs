//! Sends requests to a running console, or to a read-only one inside this process.

use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::ConnectInfo;
use axum::http::{HeaderMap, Request, Response, header};
use clap::{Arg, Args};
use futures::TryStreamExt as _;
use parking_lot::Mutex;
use reqwest::{RequestBuilder, StatusCode, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tower::ServiceExt as _;
use zooscope_cluster::Files;
use zooscope_host::secret::{PADDING_WARNING, Secret};
use zooscope_host::temporary::TemporaryFolder;
use zooscope_host::{desktop, shell_word};
use zooscope_model::LeaveOut;
use zooscope_protocol::api::command::{self, Command, Method, UploadExport};
use zooscope_protocol::api::request::{self, ClustersRequest, Download};
use zooscope_protocol::api::{
    AGE_HEADER, CERTAINTY_HEADER, CSRF_HEADER, ClusterBody, Freshness, STATUS_HEADER, ZXID_HEADER,
};
use zooscope_protocol::cluster::files::FilesInfo;
use zooscope_protocol::{ClusterStatus, Role, Timestamp, ZnodePath};
use zooscope_replay::DataDirectory;

use super::source::{FilesMoment, Source};
use super::{Failure, one_line};
use crate::access::access_key::SavedAccess;
use crate::config::{self, Config};
use crate::http::server::Peer;
use crate::{clock, http_client};

const DEFAULT_URL: &str = "http://127.0.0.1:9180";
/// The `data_dir` of the Debian package.
const PACKAGE_DATA_DIR: &str = "/var/lib/zooscope";
/// The timeout of an ordinary request. It is longer than the server's own timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(40);
/// The timeout of uploads, comparisons, plans and lists of items. It is longer than the server's
/// own timeout for them.
const SLOW_REQUEST_TIMEOUT: Duration = Duration::from_secs(610);
/// The server has no timeout for an export, which may need a request to ZooKeeper for each znode.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command lets the mirror try again after a connection attempt has failed or has found
/// only a read-only server.
const RETRY_TIMEOUT: Duration = Duration::from_millis(1_500);

#[derive(Debug, Args)]
pub(super) struct ConnectionFlags {
    /// The address of a running console. Default: $ZOOSCOPE_URL, or without a token the console in
    /// this user's data folder, or http://127.0.0.1:9180.
    #[arg(long, conflicts_with_all = ["zookeeper", "config"])]
    url: Option<String>,
    /// A file with a token for the console. Default: the token in $ZOOSCOPE_TOKEN, or the key in
    /// the data folder of a console on this machine.
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Read this ZooKeeper directly, as HOST:PORT[,HOST:PORT…][/chroot].
    #[arg(long, value_name = "CONNECT")]
    zookeeper: Option<String>,
    #[command(flatten)]
    login: config::LoginFlags,
    /// Read ZooKeeper directly, with the address, credentials and recipes in this configuration.
    /// With --from, show only what it lets viewers see.
    #[arg(long, value_name = "FILE")]
    pub(super) config: Option<PathBuf>,
    /// The cluster, if there are several.
    #[arg(long, value_name = "NAME", env = "ZOOSCOPE_CLUSTER")]
    cluster: Option<String>,
}

impl ConnectionFlags {
    /// Returns the flags that chose the console and the cluster, to append to a command that the
    /// user can copy. Each flag is preceded by a space.
    pub(super) fn repeated(&self) -> String {
        let flags = [("url", &self.url), ("cluster", &self.cluster)];
        let given = |(name, value): (&str, &Option<String>)| {
            Some(format!(
                " --{name} {}",
                shell_word(&one_line(value.as_ref()?))
            ))
        };
        flags.into_iter().filter_map(given).collect()
    }

    /// Fails if a flag names a console or a ZooKeeper server. Commands that read only files call
    /// this.
    pub(super) fn check_no_server(&self) -> Result<(), Failure> {
        if self.url.is_some() || self.zookeeper.is_some() {
            return Err(Failure::usage(
                "--from: this command then reads only files; remove --url and --zookeeper",
            ));
        }
        Ok(())
    }
}

/// Hides the flags for reading ZooKeeper directly from the help of a command that needs a console.
/// The command still accepts them, so that it can explain why it cannot use them.
pub(super) fn hide_direct_flags(flag: Arg) -> Arg {
    match flag.get_long() {
        Some(
            "zookeeper"
            | "config"
            | "user"
            | "password-file"
            | "scheme"
            | "allow-unencrypted-password",
        ) => flag.hide(true),
        _ => flag,
    }
}

pub(super) struct Client {
    url: Url,
    pub(super) cluster: String,
    /// The cluster of the source in a comparison or a copy.
    source_cluster: Option<String>,
    transport: Transport,
    /// The cluster's setting `leave_out`, if this process mirrors the tree. The mirror also leaves
    /// out the subtrees that the command does not need, but those are not reported.
    leave_out: Option<LeaveOut>,
    /// The worst freshness of any answer since the last call of [`Self::take_source`].
    freshness: Mutex<Option<Freshness>>,
    /// The description of the files, if the cluster shows a data directory instead of live servers.
    pub(super) files: Option<FilesInfo>,
    /// The files, if this process has loaded them itself.
    pub(super) directory: Option<Arc<DataDirectory>>,
    /// The moment of the first answer from files since the last call of [`Self::take_source`].
    moment: Mutex<Option<FilesMoment>>,
}

enum Transport {
    Remote {
        http: reqwest::Client,
        token: Option<Secret>,
    },
    InProcess {
        router: Router,
        _data_dir: TemporaryFolder,
    },
}

pub(super) type Observer<'a> = &'a mut (dyn FnMut(&[u8]) + Send);

/// The method and the body of a request that changes something.
struct Payload {
    method: Method,
    media_type: &'static str,
    bytes: Bytes,
}

/// An answer as the console has sent it. `--json` prints this, so that it keeps the fields and
/// codes of a newer console.
pub(super) struct Json<T> {
    pub(super) value: Value,
    answer: PhantomData<T>,
}

impl<T: DeserializeOwned> Json<T> {
    /// Wraps JSON that a command has put together from several answers.
    pub(super) fn new(value: Value) -> Self {
        Self {
            value,
            answer: PhantomData,
        }
    }

    pub(super) fn parse(&self) -> Result<T, Failure> {
        from_json(&self.value)
    }
}

impl Client {
    pub(super) async fn connect(
        flags: &ConnectionFlags,
        needs_console: bool,
    ) -> Result<Self, Failure> {
        Self::connect_with_source(flags, needs_console, None).await
    }

    pub(super) async fn connect_with_source(
        flags: &ConnectionFlags,
        needs_console: bool,
        source_cluster: Option<&str>,
    ) -> Result<Self, Failure> {
        Self::connect_for(flags, needs_console, source_cluster, &ZnodePath::root()).await
    }

    /// Connects to a running console, or starts one in this process if the flags or the environment
    /// name a ZooKeeper or a configuration. The latter reads only the subtree at `focus`, and the
    /// children of its ancestors.
    pub(super) async fn connect_for(
        flags: &ConnectionFlags,
        needs_console: bool,
        source_cluster: Option<&str>,
        focus: &ZnodePath,
    ) -> Result<Self, Failure> {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let url = flags.url.clone().or_else(|| variable("ZOOSCOPE_URL"));
        let mut source = config::Flags {
            zookeeper: Vec::from_iter(flags.zookeeper.clone()),
            config: flags.config.clone(),
            ..config::Flags::default()
        };

        // `source` equals the default if no flag asks to read ZooKeeper directly. Only then can the
        // environment ask for that.
        if source == config::Flags::default() && url.is_none() && !needs_console {
            let clusters = variable("ZOOSCOPE_ZOOKEEPER");
            source.zookeeper = clusters
                .iter()
                .flat_map(|all| all.split(';'))
                .map(str::to_owned)
                .collect();
            source.config = path_variable("ZOOSCOPE_CONFIG");
        }

        flags.login.check(source.zookeeper.len())?;
        source.login = flags.login.clone();

        if source != config::Flags::default() {
            if needs_console {
                return Err(Failure::usage(
                    "this command needs a running console; use --url instead of --zookeeper or --config",
                ));
            }
            return Self::in_process(&source, flags, source_cluster, focus).await;
        }

        let token = flags
            .token_file
            .as_deref()
            .map(Secret::from_file)
            .transpose()
            .map_err(Failure::usage)?;
        let token = token.or_else(|| variable("ZOOSCOPE_TOKEN").map(Secret::new));
        // The user's own console is looked up only if there is no token, because a console that has
        // an access key accepts no tokens.
        let url = url.or_else(|| token.is_none().then(find_console_url).flatten());
        let url = parse_url(url.as_deref().unwrap_or(DEFAULT_URL), token.is_some())?;
        let token = token.or_else(|| find_access_key(&url));
        let http = http_client::for_url(url.as_str()).map_err(Failure::runtime)?;
        let transport = Transport::Remote { http, token };

        Self::new(url, transport, flags.cluster.as_deref(), source_cluster).await
    }

    async fn new(
        url: Url,
        transport: Transport,
        cluster: Option<&str>,
        source_cluster: Option<&str>,
    ) -> Result<Self, Failure> {
        let mut client = Self {
            url,
            cluster: String::new(),
            source_cluster: source_cluster.map(str::to_owned),
            transport,
            leave_out: None,
            freshness: Mutex::default(),
            files: None,
            directory: None,
            moment: Mutex::default(),
        };

        let clusters = client.clusters().await?;
        let mut infos = clusters.iter().map(|cluster| &cluster.info);
        client.cluster = choose_cluster(cluster, infos.clone().map(|info| &*info.name))?;
        client.files = infos
            .find(|info| info.name == client.cluster)
            .and_then(|info| info.files);

        Ok(client)
    }

    async fn in_process(
        source: &config::Flags,
        flags: &ConnectionFlags,
        source_cluster: Option<&str>,
        focus: &ZnodePath,
    ) -> Result<Self, Failure> {
        let mut config = Config::load_for_reading(source)?;
        if source.config.is_some()
            && !Config::load_policy_for_files(source)?.is_unrestricted(Role::Viewer)
        {
            note!(
                "This reads ZooKeeper directly, so it also shows the znodes and data that the configuration hides."
            );
        }

        let cluster = choose_cluster(
            flags.cluster.as_deref(),
            config.clusters.iter().map(|cluster| &*cluster.name),
        )?;
        config
            .clusters
            .retain(|known| known.name == cluster || source_cluster == Some(&known.name));
        if config
            .clusters
            .iter()
            .any(config::Cluster::has_padded_password)
        {
            note!("The password for ZooKeeper {PADDING_WARNING}.");
        }

        let own = config.clusters.iter().find(|known| known.name == cluster);
        let leave_out = own.map(|own| own.leave_out.clone());
        for cluster in &mut config.clusters {
            cluster.leave_out = cluster.leave_out.clone().with_focus(focus);
        }

        Ok(Self {
            leave_out,
            ..Self::start_console(config, None, &cluster, source_cluster).await?
        })
    }

    /// Starts a console inside this process that shows the state at the end of `files`.
    pub(super) async fn open_files(flags: &ConnectionFlags, files: Files) -> Result<Self, Failure> {
        let source = config::Flags {
            config: flags.config.clone(),
            ..config::Flags::default()
        };
        let mut config = Config::load_for_reading(&source)?.into_files()?;

        if flags.config.is_some() {
            config.policy = Config::load_policy_for_files(&source)?;
            // Mask every path where an application might keep secrets. The application may not be
            // recognised, because it may have been partly deleted before the first replayed
            // transaction.
            config.policy.mask_possible_secrets(crate::open::CLUSTER);
            config.auth.loopback_role = Role::Viewer;
            note!(
                "This is what the configuration lets a viewer see, without the data at paths where known applications keep secrets. Without --config, nothing is hidden or masked."
            );
        }

        let directory = Some(Arc::clone(&files.directory));
        let client = Self::start_console(config, Some(files), crate::open::CLUSTER, None).await?;
        Ok(Self {
            directory,
            ..client
        })
    }

    async fn start_console(
        mut config: Config,
        files: Option<Files>,
        cluster: &str,
        source_cluster: Option<&str>,
    ) -> Result<Self, Failure> {
        let data_dir = crate::open::create_data_dir()?;
        config.data_dir = data_dir.path().to_owned();

        let address = config.listen.address;
        let console = match files {
            Some(files) => crate::start_files(config, address, files).await?,
            None => crate::start(config, address).await?,
        };
        let router = crate::http::router(console);
        let transport = Transport::InProcess {
            router,
            _data_dir: data_dir,
        };

        let url = parse_url(DEFAULT_URL, false)?;
        Self::new(url, transport, Some(cluster), source_cluster).await
    }

    /// Returns the current time, or for a data directory the time at which its files end.
    pub(super) fn now(&self) -> Timestamp {
        self.files.map_or_else(clock::now, |files| files.until)
    }

    pub(super) fn is_direct(&self) -> bool {
        matches!(self.transport, Transport::InProcess { .. })
    }

    /// Whether the configuration may leave out the subtree at this path. If not, the subtree is
    /// missing from the mirror only because the command does not need it.
    pub(super) fn may_leave_out(&self, path: &ZnodePath) -> bool {
        let leave_out = self.leave_out.as_ref();
        leave_out.is_none_or(|leave_out| leave_out.top_of(path).is_some())
    }

    async fn clusters(&self) -> Result<Vec<ClusterBody>, Failure> {
        let mut clusters = self.read(&ClustersRequest {}).await?;
        if self.leave_out.as_ref().is_some_and(LeaveOut::is_empty) {
            for cluster in &mut clusters {
                cluster.info.has_left_out_subtrees = false;
            }
        }
        Ok(clusters)
    }

    pub(super) async fn status(&self, name: &str) -> Result<ClusterBody, Failure> {
        let cluster = self
            .clusters()
            .await?
            .into_iter()
            .find(|cluster| cluster.info.name == name);
        cluster.ok_or_else(|| Failure::usage(format!("there is no cluster called `{name}`")))
    }

    /// Waits until the mirrors of the cluster and of the source cluster are live, or until more
    /// waiting is unlikely to help.
    pub(super) async fn wait_for_mirror(&self) -> Result<(), Failure> {
        if let Some(name) = &self.source_cluster {
            self.wait_for_cluster(name).await?;
        }
        self.wait_for_cluster(&self.cluster).await
    }

    async fn wait_for_cluster(&self, name: &str) -> Result<(), Failure> {
        let start = Instant::now();
        loop {
            let info = self.status(name).await?.info;
            let timeout = match info.status {
                ClusterStatus::Live | ClusterStatus::Failed | ClusterStatus::TooLarge => {
                    Duration::ZERO
                }
                ClusterStatus::Scanning => Duration::MAX,
                ClusterStatus::ReadOnly => RETRY_TIMEOUT,
                ClusterStatus::Connecting if info.error.is_some() => RETRY_TIMEOUT,
                ClusterStatus::Connecting | ClusterStatus::Stale => CONNECT_TIMEOUT,
            };
            if start.elapsed() >= timeout {
                return Ok(());
            }
            // The pause is 2% of the time waited so far, so that a short wait ends promptly and a
            // long one sends few requests.
            tokio::time::sleep((start.elapsed() / 50).max(Duration::from_millis(5))).await;
        }
    }

    /// Whether all answers since the last call of [`Self::take_source`] were live.
    pub(super) fn is_live(&self) -> bool {
        self.freshness.lock().is_some_and(Freshness::is_live)
    }

    /// Returns how fresh the answers since the last call were, and where they came from. Returns
    /// `None` if there were no answers.
    pub(super) async fn take_source(&self) -> Option<Source> {
        let freshness = self.freshness.lock().take()?;
        let files = self.moment.lock().take();

        // A failure of this request is ignored, because the earlier answers are valid even if the
        // console has stopped since.
        let info = self
            .status(&self.cluster)
            .await
            .ok()
            .map(|cluster| cluster.info);
        Some(Source {
            freshness,
            info,
            files,
            is_in_process: matches!(self.transport, Transport::InProcess { .. }),
        })
    }

    pub(super) async fn read<R>(&self, request: &R) -> Result<R::Answer, Failure>
    where
        R: request::Request<Answer: DeserializeOwned>,
    {
        self.read_json(request).await?.parse()
    }

    pub(super) async fn read_json<R: request::Request>(
        &self,
        request: &R,
    ) -> Result<Json<R::Answer>, Failure> {
        let bytes = self.send(&request.url(&self.cluster), None).await?;
        Ok(Json {
            value: parse_json(&bytes)?,
            answer: PhantomData,
        })
    }

    /// Reads all pages of a list, and merges them into one. `page_after` makes the request for the
    /// page that follows a cursor.
    pub(super) async fn read_all<R: request::Request>(
        &self,
        page_after: impl Fn(Option<String>) -> R,
    ) -> Result<Json<R::Answer>, Failure> {
        let mut items = Vec::new();
        let mut after = None;

        loop {
            let mut page = self.read_json(&page_after(after)).await?;
            let page_items = page.value.get_mut("items").and_then(Value::as_array_mut);
            items.append(page_items.context("the console's answer is not a page")?);

            after = page.value["next"].as_str().map(str::to_owned);
            if after.is_none() {
                page.value["items"] = items.into();
                return Ok(page);
            }
        }
    }

    /// Returns a file. `observe` gets each piece of it as soon as that arrives.
    pub(super) async fn download(
        &self,
        request: &impl request::Request<Answer = Download>,
        observe: Observer<'_>,
    ) -> Result<Bytes, Failure> {
        self.send_observed(&request.url(&self.cluster), None, observe)
            .await
    }

    /// Sends a command, and returns its answer.
    pub(super) async fn write<C: Command<Body: Serialize>>(
        &self,
        command: &C,
        body: &C::Body,
    ) -> Result<Json<C::Answer>, Failure> {
        let json = command::json_body(body).context("cannot encode the request")?;
        let payload = Payload {
            method: C::METHOD,
            media_type: "application/json",
            bytes: json.unwrap_or_default().into(),
        };

        let bytes = self
            .send(&command.url(&self.cluster), Some(payload))
            .await?;
        Ok(Json {
            value: if bytes.is_empty() {
                Value::Null
            } else {
                parse_json(&bytes)?
            },
            answer: PhantomData,
        })
    }

    pub(super) async fn upload(
        &self,
        name: Option<String>,
        file: Vec<u8>,
    ) -> Result<Value, Failure> {
        let payload = Payload {
            method: UploadExport::METHOD,
            media_type: "application/octet-stream",
            bytes: file.into(),
        };
        let address = UploadExport { name }.url(&self.cluster);
        parse_json(&self.send(&address, Some(payload)).await?)
    }

    /// Sends a request, and returns the body of the answer. `address` is a path below `/api/v1`,
    /// including its query.
    async fn send(&self, address: &str, body: Option<Payload>) -> Result<Bytes, Failure> {
        self.send_observed(address, body, &mut |_| {}).await
    }

    async fn send_observed(
        &self,
        address: &str,
        body: Option<Payload>,
        observe: Observer<'_>,
    ) -> Result<Bytes, Failure> {
        let (path, query) = address.split_once('?').unwrap_or((address, ""));
        let base_path = self.url.path().trim_end_matches('/');

        let mut url = self.url.clone();
        url.set_path(&format!("{base_path}/api/v1{path}"));
        url.set_query(Some(query));

        let is_post = body.is_some();
        let (status, headers, bytes) =
            self.transport
                .send(&url, body, observe)
                .await
                .map_err(|error| {
                    let advice = if is_post {
                        "check the audit log before you try again"
                    } else {
                        "check --url, or read ZooKeeper directly with --zookeeper"
                    };
                    let cause = error.root_cause();

                    Failure::runtime(format!(
                        "the console at {} does not answer: {cause}; {advice}",
                        self.url
                    ))
                })?;

        if let Some(freshness) = read_freshness(&headers) {
            let mut worst = self.freshness.lock();
            *worst = Some(worst.map_or(freshness, |earlier| worse(earlier, freshness)));
        }
        if let Some(moment) = self.read_moment(&headers, &url) {
            self.moment.lock().get_or_insert(moment);
        }
        if status.is_success() {
            return Ok(bytes);
        }

        let problem = parse_json(&bytes).unwrap_or_default();
        let Some((detail, code)) = problem["detail"].as_str().zip(problem["code"].as_str()) else {
            return Err(Failure::runtime(format!(
                "{} answered {status}; check --url",
                self.url
            )));
        };

        let message = one_line(&format!("{detail} ({code})"));
        let failure = match status {
            StatusCode::UNAUTHORIZED => Failure::usage(format!(
                "{message}; put a token or the key into ZOOSCOPE_TOKEN, or read directly with --zookeeper"
            )),
            StatusCode::BAD_REQUEST => Failure::usage(message),
            _ => Failure::runtime(message),
        };

        // A newer console may have codes that this version does not know.
        let refusal = code.parse().ok();
        let fact = from_json(&problem["fact"]).ok();
        Err(Failure {
            refusal,
            fact,
            ..failure
        })
    }

    fn read_moment(&self, headers: &HeaderMap, url: &Url) -> Option<FilesMoment> {
        let text = |name: &str| headers.get(name)?.to_str().ok();
        let at = match url.query_pairs().find(|(name, _)| name == "at") {
            Some((_, at)) => at.parse().ok()?,
            None => self.files?.until,
        };

        Some(FilesMoment {
            at,
            zxid: text(ZXID_HEADER)?.parse().ok()?,
            certainty: serde_json::from_value(text(CERTAINTY_HEADER)?.into()).ok()?,
        })
    }
}

impl Transport {
    async fn send(
        &self,
        url: &Url,
        body: Option<Payload>,
        observe: Observer<'_>,
    ) -> anyhow::Result<(StatusCode, HeaderMap, Bytes)> {
        let origin = url.origin().ascii_serialization();
        let request = match &body {
            Some(payload) => Request::builder()
                .method(<&str>::from(payload.method))
                .uri(url.as_str())
                .header(CSRF_HEADER, "1")
                .header(header::CONTENT_TYPE, payload.media_type),
            None => Request::get(url.as_str()),
        };
        let bytes = body.map(|payload| payload.bytes).unwrap_or_default();

        let (head, body) = match self {
            Self::Remote { http, token } => {
                let request = request.body(bytes)?.try_into()?;
                let request = RequestBuilder::from_parts(http.clone(), request);
                let request = match token {
                    Some(token) => request.bearer_auth(token.expose()),
                    None => request.header(header::ORIGIN, origin),
                };
                let response = request.timeout(timeout(url)).send().await?;

                Response::from(response).map(Body::new).into_parts()
            }
            Self::InProcess { router, .. } => {
                let peer = ConnectInfo(Peer::in_process());
                let request = request
                    .header(header::HOST, url.authority())
                    .header(header::ORIGIN, origin)
                    .extension(peer);
                let response = router
                    .clone()
                    .oneshot(request.body(Body::from(bytes))?)
                    .await?;
                response.into_parts()
            }
        };

        let mut pieces = body.into_data_stream();
        let mut bytes = Vec::new();
        while let Some(piece) = pieces.try_next().await? {
            observe(&piece);
            bytes.extend_from_slice(&piece);
        }
        Ok((head.status, head.headers, bytes.into()))
    }
}

fn path_variable(name: &str) -> Option<PathBuf> {
    let path = PathBuf::from(std::env::var_os(name).filter(|path| !path.is_empty())?);
    Some(desktop::resolve_path(&path, Path::new("")).unwrap_or(path))
}

fn configured_data_dir() -> Option<PathBuf> {
    let flags = config::Flags {
        data_dir: path_variable("ZOOSCOPE_DATA_DIR"),
        config: path_variable("ZOOSCOPE_CONFIG"),
        ..config::Flags::default()
    };
    Config::load_data_dir(&flags).ok()
}

/// Returns the address of the console in this user's data folder. Only a console that has an access
/// key can be found.
fn find_console_url() -> Option<String> {
    let saved = SavedAccess::read_own(&configured_data_dir()?)?;

    // Say which console is used, because the user may expect the one at the default address, such
    // as a demo, a tunnel or a service.
    if saved.url != DEFAULT_URL {
        note!(
            "Using your console at {}; --url chooses another one.",
            one_line(&saved.url)
        );
    }
    Some(saved.url)
}

/// Returns the access key of the console at this address, if this user can read the console's data
/// folder.
fn find_access_key(url: &Url) -> Option<Secret> {
    let configured = configured_data_dir();

    let folders = configured.into_iter().chain([PACKAGE_DATA_DIR.into()]);
    let mut saved = folders.filter_map(|folder| SavedAccess::read(&folder).ok());
    saved.find(|saved| saved.is_for(url)).map(|saved| saved.key)
}

fn timeout(url: &Url) -> Duration {
    match url.path().rsplit('/').next() {
        Some("export") => EXPORT_TIMEOUT,
        Some("uploads" | "compare" | "plans" | "items") => SLOW_REQUEST_TIMEOUT,
        _ => REQUEST_TIMEOUT,
    }
}

fn read_freshness(headers: &HeaderMap) -> Option<Freshness> {
    let text = |name: &str| headers.get(name)?.to_str().ok();
    let status = serde_json::from_value(text(STATUS_HEADER)?.into()).ok()?;
    Some(Freshness {
        status,
        age_ms: text(AGE_HEADER).and_then(|age| age.parse().ok()),
    })
}

/// Combines the freshness of two answers. Returns the first one that is not live. If both are live,
/// the result has the greater of their ages.
fn worse(earlier: Freshness, later: Freshness) -> Freshness {
    if !earlier.is_live() {
        return earlier;
    }
    if !later.is_live() {
        return later;
    }

    Freshness {
        age_ms: earlier.age_ms.max(later.age_ms),
        ..earlier
    }
}

fn parse_url(text: &str, has_token: bool) -> Result<Url, Failure> {
    let url = Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url
        .ok_or_else(|| Failure::usage(format!("--url: write an address such as {DEFAULT_URL}")))?;
    let is_loopback = url.host_str().is_some_and(http_client::is_loopback);
    if has_token && url.scheme() == "http" && !is_loopback {
        return Err(Failure::usage(
            "--url: the token would be sent unencrypted; use an https:// address",
        ));
    }

    Ok(url)
}

fn choose_cluster<'a>(
    wanted: Option<&str>,
    names: impl Iterator<Item = &'a str>,
) -> Result<String, Failure> {
    let names: Vec<&str> = names.collect();
    match (wanted, &names[..]) {
        (None, [only]) => Ok((*only).to_owned()),
        (Some(name), _) if names.contains(&name) => Ok(name.to_owned()),
        _ => Err(Failure::usage(format!(
            "--cluster: choose one of {}",
            names.join(", ")
        ))),
    }
}

fn parse_json(bytes: &[u8]) -> Result<Value, Failure> {
    Ok(serde_json::from_slice(bytes).context("the answer is not JSON; check --url")?)
}

pub(super) fn from_json<T: DeserializeOwned>(json: &Value) -> Result<T, Failure> {
    Ok(T::deserialize(json)
        .context("cannot read the console's answer; use the same version of zooscope")?)
}
