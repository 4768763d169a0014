//! A minimal ZooKeeper client. Thousands of them take little processor time from the programs that
//! are measured.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::sync::Mutex;

pub(super) const SESSION_TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const ANY_VERSION: i32 = -1;

const EVENT_XID: i32 = -1;
const PING_XID: i32 = -2;
const ALL_PERMISSIONS: i32 = 31;
const READ_BUFFER_BYTES: usize = 256;

/// The request types, with the numbers of ZooKeeper's `ZooDefs.OpCode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Operation {
    Create = 1,
    Delete = 2,
    Exists = 3,
    SetData = 5,
    Ping = 11,
    CreateContainer = 19,
    CloseSession = -11,
}

/// The kinds of znodes, with the flags of ZooKeeper's `CreateMode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Persistent = 0,
    Ephemeral = 1,
    EphemeralSequential = 3,
    Container = 4,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("ZooKeeper refused a request with the code {0}")]
    Refused(i32),
    #[error("a client lost its connection: {0}")]
    Connection(#[from] io::Error),
}

/// A session that sends one request at a time. It is unusable after a request was cancelled.
#[derive(Debug)]
pub(super) struct Session(Mutex<BufReader<TcpStream>>);

impl Session {
    pub(super) async fn open(connect: &str) -> Result<Self, Error> {
        let stream = TcpStream::connect(connect).await?;
        stream.set_nodelay(true)?;
        let stream = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
        let session = Self(Mutex::new(stream));

        // The fields of the connect request are the protocol version and the last zxid (together 12
        // bytes), the timeout, the session id, its password, and the flag for read-only mode.
        let timeout = (SESSION_TIMEOUT.as_millis() as i32).to_be_bytes();
        let request: [&[u8]; 5] = [&[0; 12], &timeout, &[0; 8], &sized(&[0; 16]), &[0]];
        session.exchange(&request.concat()).await?;
        Ok(session)
    }

    /// Creates a znode, and returns its path, including any sequence number.
    pub(super) async fn create(&self, path: &str, data: &str, mode: Mode) -> Result<String, Error> {
        let operation = match mode {
            Mode::Container => Operation::CreateContainer,
            _ => Operation::Create,
        };
        // The ACL is a list, which starts with the number of its entries.
        let acl: [&[u8]; 4] = [
            &1_i32.to_be_bytes(),
            &ALL_PERMISSIONS.to_be_bytes(),
            &sized(b"world"),
            &sized(b"anyone"),
        ];
        let fields: [&[u8]; 4] = [
            &sized(path.as_bytes()),
            &sized(data.as_bytes()),
            &acl.concat(),
            &(mode as i32).to_be_bytes(),
        ];
        let reply = self.call(operation, &fields).await?;

        let mut reply = reply.as_slice();
        let mut created = vec![0; reply.read_u32().await? as usize];
        reply.read_exact(&mut created).await?;
        Ok(String::from_utf8_lossy(&created).into_owned())
    }

    pub(super) async fn set_data(&self, path: &str, data: &str, version: i32) -> Result<(), Error> {
        let fields: [&[u8]; 3] = [
            &sized(path.as_bytes()),
            &sized(data.as_bytes()),
            &version.to_be_bytes(),
        ];
        self.call(Operation::SetData, &fields).await.map(drop)
    }

    pub(super) async fn delete(&self, path: &str) -> Result<(), Error> {
        let fields: [&[u8]; 2] = [&sized(path.as_bytes()), &ANY_VERSION.to_be_bytes()];
        self.call(Operation::Delete, &fields).await.map(drop)
    }

    /// Sets a watch on a znode. The session ignores the event.
    pub(super) async fn watch(&self, path: &str) -> Result<(), Error> {
        let fields: [&[u8]; 2] = [&sized(path.as_bytes()), &[1]];
        self.call(Operation::Exists, &fields).await.map(drop)
    }

    pub(super) async fn ping(&self) -> Result<(), Error> {
        self.call(Operation::Ping, &[]).await.map(drop)
    }

    pub(super) async fn close(self) -> Result<(), Error> {
        self.call(Operation::CloseSession, &[]).await.map(drop)
    }

    /// Returns the reply without its header.
    async fn call(&self, operation: Operation, fields: &[&[u8]]) -> Result<Vec<u8>, Error> {
        let xid = match operation {
            Operation::Ping => PING_XID,
            _ => 1,
        };
        let request: [&[u8]; 3] = [
            &xid.to_be_bytes(),
            &(operation as i32).to_be_bytes(),
            &fields.concat(),
        ];
        let reply = self.exchange(&request.concat()).await?;

        let mut reply = reply.as_slice();
        let _xid = reply.read_i32().await?;
        let _zxid = reply.read_i64().await?;
        match reply.read_i32().await? {
            0 => Ok(reply.to_vec()),
            code => Err(Error::Refused(code)),
        }
    }

    async fn exchange(&self, request: &[u8]) -> io::Result<Vec<u8>> {
        let mut stream = self.0.lock().await;
        stream.write_all(&sized(request)).await?;

        loop {
            let mut reply = vec![0; stream.read_u32().await? as usize];
            stream.read_exact(&mut reply).await?;
            if !reply.starts_with(&EVENT_XID.to_be_bytes()) {
                return Ok(reply);
            }
        }
    }
}

/// Returns the bytes with their length in front, as ZooKeeper encodes strings, data and whole
/// requests.
fn sized(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}
