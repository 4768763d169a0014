//! A proxy in front of a real server that answers chosen status queries itself, so that no test has
//! to overload a real server.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::service::unused_port;
use crate::{HTTP, TIMEOUT, eventually};

/// A running stand-in. One port serves sessions, four-letter words and the commands of the
/// AdminServer. Clones refer to the same stand-in.
#[derive(Debug, Clone)]
pub struct StandIn {
    port: u16,
    target: String,
    admin_port: Option<u16>,
    answers: Arc<Mutex<HashMap<String, Answer>>>,
    arrivals: Arc<Mutex<HashMap<String, Vec<Instant>>>>,
}

#[derive(Debug, Clone)]
pub enum Answer {
    Real,
    /// The real server's answer, delayed by this time.
    Late(Duration),
    Text(String),
    /// The refusal that a server gives for a word that is not in its whitelist.
    Refusal,
    /// No answer at all. The real server does not get the query.
    Silence,
}

impl StandIn {
    /// Starts a stand-in for the server at `target`, which is `HOST:PORT`. The server's AdminServer
    /// must listen on 127.0.0.1.
    pub async fn start(target: &str, admin_port: Option<u16>) -> Self {
        let stand_in = Self {
            port: unused_port(),
            target: target.to_owned(),
            admin_port,
            answers: Arc::default(),
            arrivals: Arc::default(),
        };
        let listener = TcpListener::bind(stand_in.connect()).await.unwrap();

        let serving = stand_in.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(serving.clone().serve(client));
            }
        });
        stand_in
    }

    pub fn connect(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the first lines of the console's `[[cluster]]` table for the cluster `test`.
    pub fn cluster_config(&self) -> String {
        let admin = match self.admin_port {
            Some(_) => format!("http://{{host}}:{}/commands", self.port),
            None => "off".to_owned(),
        };
        format!(
            "[[cluster]]\nname = 'test'\nzookeeper = '{}'\nadmin = '{admin}'\n",
            self.connect()
        )
    }

    /// Sets the answer to a query, which is a four-letter word or a command of the AdminServer.
    pub fn answer(&self, query: &str, answer: Answer) {
        self.answers.lock().insert(query.to_owned(), answer);
    }

    /// Makes the watch summaries report `count` watches. The lists of watches still come from the
    /// real server.
    pub fn report_watches(&self, count: u64) {
        let summary = json!({"command": "watch_summary", "num_total_watches": count});
        self.answer("watch_summary", Answer::Text(summary.to_string()));
        self.answer("wchs", Answer::Text(format!("Total watches:{count}\n")));
    }

    pub fn arrivals(&self, query: &str) -> Vec<Instant> {
        self.arrivals.lock().get(query).cloned().unwrap_or_default()
    }

    /// Returns how often the stand-in was asked to list its watches, with any query.
    pub fn listings(&self) -> usize {
        let queries = ["wchp", "wchc", "watches", "watches_by_path"];
        queries.map(|query| self.arrivals(query).len()).iter().sum()
    }

    pub async fn wait_for_more(&self, query: &str, more: usize) {
        let wanted = self.arrivals(query).len() + more;
        eventually(&format!("{query} arrives"), TIMEOUT * 4, async || {
            let count = self.arrivals(query).len();
            (count >= wanted).then_some(()).ok_or(count)
        })
        .await;
    }

    async fn serve(self, mut client: TcpStream) -> io::Result<()> {
        // The first four bytes tell the protocols apart. They are the start of an HTTP request, a
        // four-letter word, or the length of a session's first request.
        let mut start = [0; 4];
        client.read_exact(&mut start).await?;
        if &start == b"GET " {
            return self.serve_command(client).await;
        }
        if let Some(text) = self.own_answer(&String::from_utf8_lossy(&start)).await {
            return client.write_all(text.as_bytes()).await;
        }

        let mut server = TcpStream::connect(&self.target).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        server.write_all(&start).await?;
        copy_bidirectional(&mut client, &mut server).await.map(drop)
    }

    async fn serve_command(&self, mut client: TcpStream) -> io::Result<()> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(client.read_u8().await?.into());
        }
        let (path, _) = head.split_once(' ').unwrap();

        let url = format!("http://127.0.0.1:{}{path}", self.admin_port.unwrap());
        let real = async { HTTP.get(url).send().await?.text().await };
        let body = match self.own_answer(path.trim_start_matches("/commands/")).await {
            Some(text) => text,
            None => real.await.map_err(io::Error::other)?,
        };

        let reply = format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{body}");
        client.write_all(reply.as_bytes()).await
    }

    /// Returns the stand-in's own answer to a query, or `None` if the real server is to answer it.
    async fn own_answer(&self, query: &str) -> Option<String> {
        self.arrivals
            .lock()
            .entry(query.to_owned())
            .or_default()
            .push(Instant::now());

        let answer = self.answers.lock().get(query).cloned()?;
        match answer {
            Answer::Real => None,
            Answer::Late(delay) => {
                tokio::time::sleep(delay).await;
                None
            }
            Answer::Text(text) => Some(text),
            Answer::Refusal => Some(format!(
                "{query} is not executed because it is not in the whitelist.\n"
            )),
            Answer::Silence => std::future::pending().await,
        }
    }
}
