//! Reads `[[link]]`: the templates of links to logs and dashboards.

use serde::Deserialize;
use zooscope_protocol::api::link::{LinkTemplate, TemplateError};

use super::{Error, invalid};

const MAX_TABLES: usize = 20;
const MAX_NAME_CHARS: usize = 30;
const MAX_URL_BYTES: usize = 2_000;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LinkTable {
    name: String,
    url: String,
    cluster: Option<String>,
}

pub(super) fn parse_links(tables: &[LinkTable]) -> Result<Vec<LinkTemplate>, Error> {
    if tables.len() > MAX_TABLES {
        return invalid("link", format!("there can be at most {MAX_TABLES} tables"));
    }
    tables.iter().map(parse_link).collect()
}

fn parse_link(LinkTable { name, url, cluster }: &LinkTable) -> Result<LinkTemplate, Error> {
    let name = name.trim();
    if !(1..=MAX_NAME_CHARS).contains(&name.chars().count()) || name.contains(char::is_control) {
        let why = format!("write a label of 1 to {MAX_NAME_CHARS} characters, such as \"Logs\"");
        return invalid("link.name", why);
    }

    let key = format!("link.url of `{name}`");
    if url.len() > MAX_URL_BYTES {
        return invalid(key, format!("can have at most {MAX_URL_BYTES} bytes"));
    }

    let template = LinkTemplate::new(name, cluster.as_deref().unwrap_or("*"), url);
    let template = template.map_err(|error| Error::value(&key, error.to_string()))?;

    // The URL is parsed again here, because the protocol crate has no URL parser and would accept a
    // port such as 99999.
    match reqwest::Url::parse(url) {
        Ok(_) => Ok(template),
        Err(error) => invalid(key, format!("{}: {error}", TemplateError::Host)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use reqwest::Url;
    use zooscope_protocol::api::link::{Link, LinkClient, Period, links};
    use zooscope_protocol::{SessionId, Timestamp};

    use super::*;
    use crate::config::File;

    fn parse(url: &str) -> Result<Vec<LinkTemplate>, Error> {
        parse_links(&[LinkTable {
            name: "Logs".to_owned(),
            url: url.to_owned(),
            cluster: None,
        }])
    }

    fn parse_toml(text: &str) -> Vec<LinkTemplate> {
        parse_links(&toml::from_str::<File>(text).unwrap().link).unwrap()
    }

    fn worker(name: &str) -> LinkClient {
        LinkClient {
            label: Some(name.to_owned()),
            host: Some(format!("{name}.example.com")),
            ip: Some("fd00::7".to_owned()),
            pod: Some(name.to_owned()),
            namespace: Some("billing".to_owned()),
            session: Some(SessionId(0x0100_000a_1b2c_0001)),
        }
    }

    fn period() -> Period {
        let time = |text: &str| text.parse::<Timestamp>().unwrap();
        Period::around(
            Some(time("2026-12-01T03:12:00.000Z")),
            time("2026-12-01T03:21:00.000Z"),
        )
    }

    fn urls(templates: &[LinkTemplate], client: &LinkClient) -> Vec<String> {
        let links = links(templates, "prod", std::slice::from_ref(client), period());
        links.into_iter().map(|link| link.url).collect()
    }

    #[test]
    fn errors_name_the_link_and_the_fault() {
        for (url, fault) in [
            ("javascript:alert(1)//{pod}", "must begin with http"),
            ("//logs.example/{pod}", "must begin with http"),
            ("{host}://logs.example/", "must begin with http"),
            ("https://{host}/", "cannot have a placeholder"),
            ("https://{pod}.logs.example/", "cannot have a placeholder"),
            ("https://logs.example{host}", "cannot have a placeholder"),
            ("https://logs.example:{ip}/", "cannot have a placeholder"),
            ("https:///{host}", "write a host"),
            ("https://logs.example\\/{host}", "write a host"),
            ("https://ann:secret@logs.example/{pod}", "write a host"),
            ("https://logs.example:99999/{pod}", "invalid port"),
            ("https://logs.example/\n{pod}", "one line"),
            ("https://logs.example/{node}", "`{node}` is not"),
            ("https://logs.example/{ pod }", "use {host}, {ip}, {pod}"),
            ("https://logs.example/{{pod}}", "as `{pod}`"),
            ("https://logs.example/${pod}", "as `{pod}`"),
            ("https://logs.example/%7Bpod%7D", "as `{pod}`"),
        ] {
            let error = parse(url).unwrap_err().to_string();
            assert!(error.starts_with("link.url of `Logs`: "), "{error}");
            assert!(error.contains(fault), "{url}: {error}");
        }
    }

    #[test]
    fn values_are_encoded_and_the_session_is_as_in_logs() {
        let templates = parse("http://[::1]:3000/{host}?q={ip} {session}#{from}").unwrap();

        assert_eq!(
            urls(&templates, &worker("a")),
            [
                "http://[::1]:3000/a.example.com?q=fd00%3A%3A7%200x100000a1b2c0001#2026-12-01T03%3A11%3A00.000Z"
            ]
        );
    }

    #[test]
    fn documented_examples_have_the_formats_of_their_tools() {
        let page = std::fs::read_to_string("docs/tasks/configuration.md").unwrap();
        let blocks = page.split("```toml").skip(1);
        let toml: String = blocks.filter_map(|text| text.split("```").next()).collect();
        let urls = urls(&parse_toml(&toml), &worker("worker-1"));
        let parameter = |query: &str, name: &str| {
            let mut pairs = form_urlencoded::parse(query.as_bytes());
            pairs.find(|(key, _)| key == name).unwrap().1.into_owned()
        };

        let grafana = Url::parse(&urls[0]).unwrap();
        let panes = parameter(grafana.query().unwrap(), "panes");
        let pane = &serde_json::from_str::<serde_json::Value>(&panes).unwrap()["a"];
        assert_eq!(
            pane["queries"][0]["expr"],
            r#"{namespace="billing", pod="worker-1"}"#
        );
        assert_eq!(
            pane["range"],
            serde_json::json!({"from": "1796094660000", "to": "1796095320000"})
        );

        let (_, kibana) = urls[1].split_once("#/?").unwrap();
        assert_eq!(
            parameter(kibana, "_g"),
            "(time:(from:'2026-12-01T03:11:00.000Z',to:'2026-12-01T03:22:00.000Z'))"
        );
        assert_eq!(
            parameter(kibana, "_a"),
            r#"(query:(language:kuery,query:'host.name:"worker-1.example.com"'))"#
        );
    }

    #[test]
    fn link_needs_its_cluster_and_all_its_values() {
        let templates = parse_toml(
            "link = [
                { name = 'Pod', url = 'https://a.example/{pod}' },
                { name = 'Team', url = 'https://a.example/{namespace}' },
                { name = 'Servers', url = 'https://a.example/{from_ms}', cluster = 'prod*' },
            ]",
        );
        let labels = |cluster: &str, clients: &[LinkClient]| -> Vec<String> {
            let links = links(&templates, cluster, clients, period());
            links.iter().map(Link::label).collect()
        };

        assert_eq!(
            labels("prod-eu", &[worker("a")]),
            ["Pod", "Team", "Servers"]
        );
        assert_eq!(labels("prod-eu", &[LinkClient::default()]), ["Servers"]);
        assert_eq!(labels("prod-eu", &[]), ["Servers"]);
        assert_eq!(
            labels("test", &[worker("a"), worker("b"), worker("a")]),
            ["Pod: a", "Pod: b", "Team"]
        );
        assert_eq!(
            labels("test", &[LinkClient::default(), worker("b")]),
            ["Pod: b", "Team: b"]
        );
        assert_eq!(labels("test", &[worker(r#"a"} or {b=""#)]), ["Team"]);
    }

    /// Generates a scheme followed by pieces of URLs in any order. Many of these templates are
    /// invalid.
    fn template() -> impl Strategy<Value = String> {
        let origin = r"https?://(logs\.example|logs\.example:3000|\[::1\]|)[/?#]?";
        let piece = r"[/?#&=:@.%\\{} ü]|[a-z]{1,3}|\{(host|ip|pod|namespace)\}";
        let pieces = prop::collection::vec(piece, 0..8);
        (origin, pieces).prop_map(|(origin, pieces)| origin + &pieces.concat())
    }

    fn value() -> impl Strategy<Value = String> {
        prop_oneof![
            4 => "[a-z0-9:._-]{1,12}",
            2 => r#"([/?#&=:@.%\\{}"'<>| \t\n]|\.\.|%2e|evil\.example|\{pod\}){0,5}"#,
            1 => any::<String>(),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn values_cannot_change_the_origin_or_the_structure(url in template(), value in value()) {
            let client = |value: &str| LinkClient {
                host: Some(value.to_owned()),
                ip: Some(value.to_owned()),
                pod: Some(value.to_owned()),
                namespace: Some(value.to_owned()),
                ..LinkClient::default()
            };
            let templates = parse(&url).unwrap_or_default();
            let separators = |url: &str| url.replace(|c| !"/?#&=:@'".contains(c), "");

            for link in urls(&templates, &client(&value)) {
                let harmless = &urls(&templates, &client("x"))[0];
                let is_legal = |c: char| c.is_ascii_graphic() && !"\"<>|\\{}".contains(c);

                prop_assert_eq!(Url::parse(&link).unwrap().origin(), Url::parse(&url).unwrap().origin());
                prop_assert_eq!(separators(&link), separators(harmless));
                prop_assert!(link.chars().all(is_legal), "{}", link);
            }
        }
    }
}
