//! The examples in `server/packaging/proxy`, with the real proxies.

use std::collections::BTreeMap;

use harness::console::NO_ZOOKEEPER;
use harness::idp::{AuthorizationRequest, CLIENT_SECRET, IdentityProvider, TokenSignature};
use harness::reverse_proxy::{example, start_nginx};
use harness::service::{Service, unused_port};
use harness::tls_server::CertificateAuthority;
use harness::user::{PASSWORD, users_config};
use harness::{Console, encode_query, write_private_file};
use reqwest::{RequestBuilder, Response};
use serde_json::{Value, json};
use zooscope_protocol::Role;

const HOST: &str = "ops.example.com";

/// A console, and a client with cookies for the proxy in front of it.
struct Site {
    port: u16,
    origin: String,
    /// The replacements that turn the addresses and file names in the examples into those of the
    /// test.
    replacements: Vec<(&'static str, String)>,
    http: reqwest::Client,
    cookies: BTreeMap<String, String>,
    _console: Console,
    _authority: CertificateAuthority,
}

impl Site {
    async fn start(config: &str) -> Self {
        let console = Console::start_with_config(NO_ZOOKEEPER, config).await;
        let authority = CertificateAuthority::generate();
        let port = unused_port();
        let files = authority.issue_certificate(HOST);
        let origin = format!("https://{HOST}:{port}");
        let replacements = vec![
            ("127.0.0.1:9180", console.address().to_owned()),
            ("listen 443", format!("listen 127.0.0.1:{port}")),
            (":443 {", format!(":{port} {{\nbind 127.0.0.1")),
            ("https://ops.example.com", origin.clone()),
            (
                "/etc/zooscope/tls.crt",
                files.certificate.display().to_string(),
            ),
            ("/etc/zooscope/tls.key", files.key.display().to_string()),
        ];

        let root =
            reqwest::Certificate::from_pem(&std::fs::read(authority.file()).unwrap()).unwrap();
        let http = reqwest::Client::builder()
            .redirect(reqwest::redirect::Policy::none())
            .no_proxy();
        let http = http
            .tls_certs_only([root])
            .resolve(HOST, ([127, 0, 0, 1], port).into())
            .build()
            .unwrap();

        Self {
            port,
            origin,
            replacements,
            http,
            cookies: BTreeMap::new(),
            _console: console,
            _authority: authority,
        }
    }

    async fn start_with_password() -> Self {
        Self::start(
            &(example("zooscope.toml", &[]) + &users_config(&[("ann", Role::Operator, false)])),
        )
        .await
    }

    fn get(&self, path: &str) -> RequestBuilder {
        self.http.get(format!("{}{path}", self.origin))
    }

    fn post(&self, path: &str, body: &Value) -> RequestBuilder {
        self.http
            .post(format!("{}{path}", self.origin))
            .header("x-zooscope", "1")
            .json(body)
    }

    async fn send(&mut self, request: RequestBuilder) -> Response {
        let cookies: Vec<String> = self
            .cookies
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let response = request
            .header("origin", &self.origin)
            .header("cookie", cookies.join("; "))
            .send()
            .await
            .unwrap();

        for line in response.headers().get_all("set-cookie") {
            let (name, value) = line
                .to_str()
                .unwrap()
                .split(';')
                .next()
                .unwrap()
                .split_once('=')
                .unwrap();
            self.cookies.insert(name.to_owned(), value.to_owned());
        }

        response
    }

    async fn sign_in(&mut self) {
        let response = self
            .send(self.post(
                "/zooscope/api/v1/login",
                &json!({"user": "ann", "password": PASSWORD}),
            ))
            .await;
        let cookie = response.headers()["set-cookie"].to_str().unwrap();

        assert!(
            cookie.starts_with("__Secure-zooscope-") && cookie.contains("Path=/zooscope;"),
            "{cookie}"
        );
    }

    async fn assert_operator_can_work(&mut self) {
        let page = self
            .send(self.get("/zooscope/"))
            .await
            .text()
            .await
            .unwrap();
        assert!(page.contains("\"/zooscope/assets/frontend-"));

        let freeze = self.post(
            "/zooscope/api/v1/freeze",
            &json!({"on": true, "reason": "a test"}),
        );
        let user: Value = self
            .send(freeze.header("x-forwarded-groups", "zookeeper-admins"))
            .await
            .json()
            .await
            .unwrap();
        assert!(
            user["role"] == "operator" && user["frozen"].is_object(),
            "{user}"
        );

        let stream = self
            .get("/zooscope/api/v1/clusters/test/stream")
            .header("connection", "Upgrade")
            .header("upgrade", "websocket")
            .header("sec-websocket-version", "13")
            .header("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA==")
            .header("sec-websocket-protocol", "zooscope.v1");
        assert_eq!(self.send(stream).await.status(), 101);
    }
}

#[tokio::test]
async fn nginx_example_works() {
    let mut site = Site::start_with_password().await;
    let nginx = start_nginx(&example("nginx.conf", &site.replacements));
    nginx.wait_for_port(site.port).await;
    site.sign_in().await;
    site.assert_operator_can_work().await;
}

#[tokio::test]
async fn proxy_that_removes_the_base_path_is_explained() {
    let mut site = Site::start_with_password().await;

    // With a slash after the address, nginx removes the prefix.
    let address = &mut site.replacements[0].1;
    address.push('/');
    let nginx = start_nginx(&example("nginx.conf", &site.replacements));
    nginx.wait_for_port(site.port).await;

    let response = site.send(site.get("/zooscope/")).await;
    assert_eq!(response.status(), 404);
    assert!(response.headers().contains_key("content-security-policy"));

    let text = response.text().await.unwrap();
    assert!(
        text.contains("served below /zooscope") && text.contains("proxy"),
        "{text}"
    );
}

#[tokio::test]
async fn caddy_example_works() {
    let mut site = Site::start_with_password().await;
    let config = format!(
        "{{\nadmin off\nauto_https disable_redirects\n}}\n{}",
        example("Caddyfile", &site.replacements)
    );
    let caddy = Service::start("caddy run", &[("Caddyfile", &config)]);
    caddy.wait_for_port(site.port).await;
    site.sign_in().await;
    site.assert_operator_can_work().await;
}

#[tokio::test]
async fn oauth2_proxy_example_works() {
    let idp = IdentityProvider::start().await;
    let folder = tempfile::tempdir().unwrap();
    let secret = "s".repeat(32);
    let file = write_private_file(folder.path(), "secret", &secret)
        .display()
        .to_string();
    let mut site = Site::start(&example(
        "oauth2/zooscope.toml",
        &[("/etc/zooscope/proxy-secret", file)],
    ))
    .await;

    let port = unused_port();
    site.replacements.extend([
        ("127.0.0.1:4180;", format!("127.0.0.1:{port};")),
        ("\"127.0.0.1:4180\"", format!("\"127.0.0.1:{port}\"")),
        ("https://login.example.com", idp.issuer.clone()),
        ("PROXY_SECRET", secret.clone()),
    ]);

    let command = format!(
        "oauth2-proxy --config config --client-secret {CLIENT_SECRET} --cookie-secret {secret}"
    );
    let proxy = Service::start(
        &command,
        &[(
            "config",
            &example("oauth2/oauth2-proxy.cfg", &site.replacements),
        )],
    );

    let nginx = start_nginx(&example("oauth2/nginx.conf", &site.replacements));
    proxy.wait_for_port(port).await;
    nginx.wait_for_port(site.port).await;

    let page = "/zooscope/c/test/locks?q=a&sort=held";
    let response = site
        .send(site.get(page).header("x-forwarded-user", "ann"))
        .await;
    let mut request = AuthorizationRequest::parse(response.headers()["location"].to_str().unwrap());
    request.parameters.entry("nonce".to_owned()).or_default();

    let mut claims = idp.claims(&request, "ann", &["staff", "sre"]);
    claims["email"] = "ann@example.com".into();
    idp.set_user_info(claims.clone());
    let code = idp.issue_code(&request, Some(&claims), TokenSignature::Rsa);
    let state = encode_query(request.get("state"));
    let response = site
        .send(site.get(&format!("/oauth2/callback?code={code}&state={state}")))
        .await;
    assert!(
        response
            .headers()
            .get("location")
            .is_some_and(|location| location == page),
        "{response:?} {}",
        proxy.log()
    );

    site.assert_operator_can_work().await;
}
