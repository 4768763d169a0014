//! The reads that can be sent together in a batch, and their results.

use tokio::time::Instant;
use zooscope_protocol::{Stat, ZnodePath};

use super::Error;

/// The size of a stat and the framing around it.
pub(crate) const STAT_BYTES: usize = 88;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Read {
    /// Reads the data and the stat.
    Data(ZnodePath),
    /// Reads only the stat. A multi-read has no such operation, so this is a request of its own.
    Stat(ZnodePath),
    Children(ZnodePath, ChildCount),
}

/// The number of children that a directory's stat has shown, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ChildCount {
    pub(crate) children: usize,
    pub(crate) at: Instant,
}

#[derive(Debug, Clone)]
pub(crate) enum ReadResult {
    /// The data and the stat. The data is `None` for `null`.
    Data(Option<Vec<u8>>, Stat),
    Stat(Stat),
    /// The names in no particular order.
    Children(Vec<String>),
    /// Only this read of the batch failed.
    Failed(Error),
}

impl Read {
    pub(crate) fn path(&self) -> &ZnodePath {
        let (Self::Data(path) | Self::Stat(path) | Self::Children(path, _)) = self;
        path
    }

    pub(crate) fn into_path(self) -> ZnodePath {
        let (Self::Data(path) | Self::Stat(path) | Self::Children(path, _)) = self;
        path
    }
}

impl ChildCount {
    /// Takes the count from a stat that has just been read.
    pub(crate) fn of(stat: &Stat) -> Self {
        Self {
            children: stat.num_children.unsigned_abs() as usize,
            at: Instant::now(),
        }
    }
}

impl ReadResult {
    /// Returns the result of a [`Read::Data`].
    pub(crate) fn into_data(self) -> Result<(Option<Vec<u8>>, Stat), Error> {
        match self {
            Self::Data(data, stat) => Ok((data, stat)),
            Self::Failed(error) => Err(error),
            Self::Stat(_) | Self::Children(_) => Err(Error::Unsupported),
        }
    }

    /// The size of the znode's whole data, or `None` if the result has no data.
    pub(crate) fn data_bytes(&self) -> Option<usize> {
        match self {
            Self::Data(_, stat) => Some(data_bytes(stat)),
            Self::Stat(_) | Self::Children(_) | Self::Failed(_) => None,
        }
    }

    /// The size that this result had in ZooKeeper's reply.
    pub(crate) fn reply_bytes(&self) -> usize {
        match self {
            Self::Data(_, stat) => data_bytes(stat) + STAT_BYTES,
            Self::Stat(_) => STAT_BYTES,
            Self::Children(names) => names_bytes(names),
            Self::Failed(_) => 0,
        }
    }
}

pub(crate) fn data_bytes(stat: &Stat) -> usize {
    usize::try_from(stat.data_length).unwrap_or_default()
}

pub(crate) fn names_bytes(names: &[String]) -> usize {
    names.iter().map(|name| name.len() + 4).sum()
}
