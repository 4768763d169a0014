//! Forwards requests, and replaces `create2` by `create` in transactions.
//!
//! The client (0.11.2) always sends `create2` there, which ZooKeeper 3.4 does not know. Both have the same arguments, and the console
//! does not use the stat that `create2` adds to the result. The formats are those of `zookeeper.jute`.

use std::io;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter};

use super::{BUFFER_BYTES, MAX_REQUEST_BYTES, read_frame, with_length};

// `ZooDefs.OpCode`
const CREATE: i32 = 1;
const DELETE: i32 = 2;
const SET_DATA: i32 = 5;
const CHECK: i32 = 13;
const MULTI: i32 = 14;
const CREATE2: i32 = 15;
const CREATE_CONTAINER: i32 = 19;
const CREATE_TTL: i32 = 21;

/// Ends when the client has closed its side.
pub(super) async fn forward_requests(
    client: impl AsyncRead + Unpin,
    server: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut client = BufReader::with_capacity(BUFFER_BYTES, client);
    let mut server = BufWriter::with_capacity(BUFFER_BYTES, server);
    loop {
        let mut request = match read_frame(&mut client, MAX_REQUEST_BYTES).await {
            Ok(request) => request,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return server.shutdown().await;
            }
            Err(error) => return Err(error),
        };

        replace_create2(&mut request);
        server.write_all(&with_length(&request)).await?;
        if client.buffer().is_empty() {
            server.flush().await?;
        }
    }
}

/// Stops at the end of the transaction, whose header has no valid operation.
fn replace_create2(request: &mut [u8]) -> Option<()> {
    let mut fields = Fields {
        request,
        position: 0,
    };
    let _xid = fields.int()?;
    if fields.int()? != MULTI {
        return None;
    }

    loop {
        let operation = fields.int()?;
        if operation == CREATE2 {
            fields.request[fields.position - 4..fields.position]
                .copy_from_slice(&CREATE.to_be_bytes());
        }
        // The rest of the header is a flag and an error code.
        fields.position += 5;
        fields.skip_arguments(operation)?;
    }
}

struct Fields<'a> {
    request: &'a mut [u8],
    position: usize,
}

impl Fields<'_> {
    fn int(&mut self) -> Option<i32> {
        let bytes = *self.request.get(self.position..)?.first_chunk()?;
        self.position += 4;
        Some(i32::from_be_bytes(bytes))
    }

    /// Strings have the same format. The length of `null` is -1.
    fn skip_buffer(&mut self) -> Option<()> {
        let length = self.int()?;
        self.position += usize::try_from(length).unwrap_or(0);
        Some(())
    }

    fn skip_arguments(&mut self, operation: i32) -> Option<()> {
        // The path.
        self.skip_buffer()?;

        match operation {
            CHECK | DELETE => {}
            SET_DATA => self.skip_buffer()?,
            CREATE2 | CREATE_CONTAINER | CREATE_TTL => {
                self.skip_buffer()?;
                for _ in 0..self.int()? {
                    let _permissions = self.int()?;
                    // The scheme and the id.
                    self.skip_buffer()?;
                    self.skip_buffer()?;
                }
            }
            _ => return None,
        }

        // The version or the flags, and the TTL.
        self.position += if operation == CREATE_TTL { 12 } else { 4 };
        Some(())
    }
}
