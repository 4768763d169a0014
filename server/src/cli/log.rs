//! `zooscope log`: lists the transactions of a data directory, sums them up, or finds a deletion.
//!
//! The list is read directly from the logs, in constant memory. Sums and deletions need the tree,
//! so they replay the files.

mod line;
mod list;
mod reports;

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use zooscope_protocol::{SessionId, ZnodePath};

use self::line::Kind;
use super::Failure;
use super::files::viewer_visibility;
use super::moment::Moment;
use crate::access::Visibility;

#[derive(Debug, Args)]
pub(crate) struct LogFlags {
    /// Only changes of this znode and below it.
    #[arg(value_parser = ZnodePath::parse_typed)]
    path: Option<ZnodePath>,
    /// A data directory of ZooKeeper. Repeat it for a separate `dataLogDir`, or for several
    /// servers.
    #[arg(long, value_name = "DIR", required = true)]
    from: Vec<PathBuf>,
    /// Only transactions of this session.
    #[arg(long, value_name = "0x…")]
    session: Option<SessionId>,
    /// Only these kinds, separated by commas.
    #[arg(long, value_delimiter = ',')]
    kind: Vec<Kind>,
    /// The first moment: a zxid such as 0x1a, a time, or a duration before the end of the files.
    #[arg(long, value_name = "TIME|ZXID", value_parser = Moment::parse, allow_hyphen_values = true)]
    since: Option<Moment>,
    /// The last moment, in the same forms.
    #[arg(long, value_name = "TIME|ZXID", value_parser = Moment::parse, allow_hyphen_values = true)]
    until: Option<Moment>,
    /// Also print the written data, and the ACLs of new znodes.
    #[arg(long)]
    data: bool,
    /// Print the password hashes in ACLs.
    #[arg(long, conflicts_with = "config")]
    hashes: bool,
    /// Print one JSON object for each line.
    #[arg(long)]
    json: bool,
    /// Sum up the changes: what grew, or which session wrote most.
    #[arg(long, value_name = "BY", conflicts_with_all = ["kind", "data", "hashes"])]
    sum: Option<SumBy>,
    /// The number of path segments by which `--sum path` groups. Default: two more than PATH has.
    #[arg(long, requires = "sum", value_parser = clap::value_parser!(u8).range(1..))]
    depth: Option<u8>,
    /// Find the last deletion of this znode, and print the command that exports it as it was
    /// before.
    #[arg(long, value_name = "PATH", value_parser = ZnodePath::parse_typed)]
    #[arg(conflicts_with_all = ["path", "session", "kind", "since", "data", "hashes", "sum"])]
    deletion: Option<ZnodePath>,
    /// Leave out the znodes and data that this configuration hides from viewers, in any of its
    /// clusters.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum SumBy {
    Path,
    Session,
}

/// The rules of a configuration that hide or mask paths, applied to the unparsed paths in the logs.
#[derive(Debug, Default)]
struct Rules(Visibility);

pub(crate) fn run(flags: &LogFlags) -> Result<(), Failure> {
    let rules = Rules::load(flags)?;

    match (&flags.deletion, flags.sum) {
        (Some(path), _) => reports::print_deletion(flags, &rules, path),
        (None, Some(by)) => reports::print_sums(flags, &rules, by),
        (None, None) => list::print(flags, &rules),
    }
}

impl Rules {
    fn load(flags: &LogFlags) -> Result<Self, Failure> {
        viewer_visibility(flags.config.as_deref()).map(Self)
    }

    fn can_see(&self, path: &str) -> bool {
        self.allows(path, Visibility::can_see)
    }

    fn can_see_data(&self, path: &str) -> bool {
        self.allows(path, Visibility::can_see_data)
    }

    /// Whether `check` allows a path. No pattern can be matched against an invalid path, so such a
    /// path is hidden whenever there is any rule.
    fn allows(&self, path: &str, check: fn(&Visibility, &ZnodePath) -> bool) -> bool {
        self.0.is_unrestricted() || ZnodePath::parse(path).is_ok_and(|path| check(&self.0, &path))
    }
}
