//! Sends a batch of reads in *parts*. Each part has a reply of a bounded size, and only a few parts
//! of a session are in flight.

use futures::stream::{FuturesOrdered, StreamExt as _};
use tokio::sync::Semaphore;

use super::{ConnectOptions, Error, Read, ReadResult, ReplySizes};

/// ZooKeeper builds the replies to all pending requests, however slowly the client receives them.
/// So this number bounds the heap that a session's reads take.
const MAX_PARTS_IN_FLIGHT: usize = 4;
/// [`SplitBatch::read_more`] sends no further part once it has received this much.
const MAX_BYTES_AT_ONCE: usize = 1024 * 1024;

/// Splits the batches of one session.
#[derive(Debug)]
pub(crate) struct Splitter {
    sizes: ReplySizes,
    max_reply_bytes: usize,
    in_flight: Semaphore,
}

/// Whether the caller knows that the znodes of a batch were small a moment ago.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ZnodeSizes {
    Small,
    /// The first part is sent alone, so that its reply shows large znodes before more are
    /// requested.
    Unknown,
}

/// A batch that is being read.
#[derive(Debug)]
pub(crate) struct SplitBatch<'a> {
    splitter: &'a Splitter,
    reads: &'a [Read],
    sizes: ZnodeSizes,
    /// The results of the first reads.
    pub(crate) results: Vec<ReadResult>,
    /// The size of all replies so far.
    pub(crate) received_bytes: usize,
    largest_data: usize,
}

impl Splitter {
    pub(crate) fn new(options: &ConnectOptions) -> Self {
        Self {
            sizes: options.reply_sizes.clone(),
            max_reply_bytes: options.max_reply_bytes,
            in_flight: Semaphore::new(MAX_PARTS_IN_FLIGHT),
        }
    }

    pub(crate) fn split<'a>(&'a self, reads: &'a [Read], sizes: ZnodeSizes) -> SplitBatch<'a> {
        SplitBatch {
            splitter: self,
            reads,
            sizes,
            results: Vec::with_capacity(reads.len()),
            received_bytes: 0,
            largest_data: 0,
        }
    }
}

impl<'a> SplitBatch<'a> {
    pub(crate) fn is_complete(&self) -> bool {
        self.results.len() == self.reads.len()
    }

    /// Sends parts with `send`, until the batch is complete, about 1 MiB has arrived, or a part has
    /// failed. Call it again to continue, also after an error.
    ///
    /// The server executes the reads in their order. To keep that true, the replies behind a failed
    /// part are discarded, and the next call begins with that part.
    ///
    /// # Errors
    /// Returns the error of the failed part, unless that part can be sent again in smaller ones.
    pub(crate) async fn read_more<F>(&mut self, send: impl Fn(&'a [Read]) -> F) -> Result<(), Error>
    where
        F: Future<Output = Result<Vec<ReadResult>, Error>>,
    {
        let splitter = self.splitter;
        let max_bytes = self.received_bytes + MAX_BYTES_AT_ONCE;
        let mut unsent = &self.reads[self.results.len()..];
        let mut in_flight = FuturesOrdered::new();
        let mut may_pipeline = self.sizes == ZnodeSizes::Small;
        let mut failure = None;

        loop {
            while failure.is_none() && !unsent.is_empty() && self.received_bytes < max_bytes {
                // A part in flight frees its permit only while it is polled, so waiting for a
                // permit beside such a part could take for ever.
                let permit = match (in_flight.is_empty(), may_pipeline) {
                    (true, _) => splitter.in_flight.acquire().await.ok(),
                    (false, true) => splitter.in_flight.try_acquire().ok(),
                    (false, false) => None,
                };
                let Some(permit) = permit else { break };

                let part = self.take_part(&mut unsent);
                let reply = send(part);
                in_flight.push_back(async move {
                    let reply = reply.await;
                    drop(permit);
                    (part, reply)
                });
            }

            let Some((part, reply)) = in_flight.next().await else {
                return failure.map_or(Ok(()), |(part, error)| self.fail(part, error));
            };
            may_pipeline = true;

            match reply {
                Ok(results) if results.len() == part.len() => {
                    self.measure(part, &results);
                    if failure.is_none() {
                        self.results.extend(results);
                    }
                }
                Ok(_) => return Err(Error::InvalidReply("it lacks results".to_owned())),
                Err(error) => failure = failure.or(Some((part, error))),
            }
        }
    }

    fn take_part(&self, unsent: &mut &'a [Read]) -> &'a [Read] {
        let Splitter {
            sizes,
            max_reply_bytes,
            ..
        } = self.splitter;

        let count = sizes.count_fitting(unsent, *max_reply_bytes, self.largest_data);
        let (part, rest) = unsent.split_at(count);
        *unsent = rest;
        part
    }

    fn measure(&mut self, part: &[Read], results: &[ReadResult]) {
        for (read, result) in part.iter().zip(results) {
            self.received_bytes += result.reply_bytes();
            if let Some(bytes) = result.data_bytes() {
                self.largest_data = self.largest_data.max(bytes);
                self.splitter.sizes.record_data(read.path(), bytes);
            }
        }
    }

    fn fail(&self, part: &[Read], error: Error) -> Result<(), Error> {
        match (part, &error) {
            ([read], Error::ReplyTooLong) => {
                tracing::warn!(path = %read.path(), "the data or the listing of this znode is longer than reply_mib");
                Err(error)
            }
            // A server answers `BadArguments` if a multi-read exceeds `multiRead.maxOps` or
            // `multiRead.maxResponseBytes` (since 3.8.8 and 3.9.7).
            ([_, _, ..], Error::ReplyTooLong | Error::BadArguments(_)) => {
                self.splitter.sizes.record_refusal(part.len());
                Ok(())
            }
            _ => Err(error),
        }
    }
}
