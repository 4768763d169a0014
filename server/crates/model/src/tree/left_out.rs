//! The subtrees that the console does not mirror, because the setting `leave_out` excludes them.
//! The tree contains the *top* znode of such a subtree, but nothing below it.

use std::sync::Arc;

use zooscope_protocol::zookeeper::path_pattern::PathPatternError;
use zooscope_protocol::{LeftOut, PathPattern, ZnodePath};

use super::{Record, Tree, Znode};

/// The children of `/` that are never left out. The console needs their znodes: the members and
/// quotas of the ensemble, and the markers of its own actions.
pub(crate) const ALWAYS_MIRRORED: [&str; 2] = ["zookeeper", "zooscope"];

/// The patterns of `leave_out`. A clone is cheap.
///
/// A pattern names the top of a subtree: `/a`, `/a/*` and `/a/**` all leave out everything below
/// `/a`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeaveOut {
    texts: Arc<[String]>,
    tops: Arc<[PathPattern]>,
    /// A path to concentrate on. If it is set, every subtree that branches off the way from the
    /// root to this path is left out too.
    focus: Option<ZnodePath>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LeaveOutError {
    #[error("the pattern `{pattern}` is not valid: {error}")]
    Invalid {
        pattern: String,
        error: PathPatternError,
    },
    #[error("`{0}` would leave out the whole tree; name a subtree, for example `/app/logs`")]
    WholeTree(String),
    #[error("`{0}` cannot be left out, because the console needs /zookeeper and /zooscope")]
    Reserved(String),
    #[error(
        "write at most {} patterns; a `*` matches many znodes",
        LeaveOut::MAX_PATTERNS
    )]
    TooMany,
}

/// Where a path is, relative to the left-out subtrees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Mirrored,
    /// The top of a left-out subtree: the znode is mirrored, but its children are not.
    Top,
    /// A direct child of a top. It is not mirrored, but creating or deleting it changes the stat of
    /// the top.
    Child,
    Deeper,
}

/// Whether the tree has the children of a znode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Coverage {
    #[default]
    Full,
    /// The children are left out, but the stat gives their number.
    LeftOut,
    /// The children are left out, and their number is withheld too, because it may include hidden
    /// znodes.
    LeftOutUncounted,
}

impl LeaveOut {
    /// The maximum number of patterns. Each watch event is matched against all of them.
    pub const MAX_PATTERNS: usize = 100;

    /// Parses the configured patterns.
    ///
    /// # Errors
    /// A [`LeaveOutError`] for the first invalid pattern.
    pub fn parse(patterns: &[impl AsRef<str>]) -> Result<Self, LeaveOutError> {
        if patterns.len() > Self::MAX_PATTERNS {
            return Err(LeaveOutError::TooMany);
        }

        let texts = || patterns.iter().map(AsRef::as_ref);
        Ok(Self {
            tops: texts().map(parse_top).collect::<Result<_, _>>()?,
            texts: texts().map(str::to_owned).collect(),
            focus: None,
        })
    }

    /// Also leaves out all subtrees that neither contain `path` nor lie within it. The patterns do
    /// not reflect this, so the result must not be used for a recording.
    pub fn with_focus(self, path: &ZnodePath) -> Self {
        let focus = Some(path.clone()).filter(|path| !path.is_root());
        Self { focus, ..self }
    }

    /// The patterns as the operator wrote them.
    pub fn patterns(&self) -> &[String] {
        &self.texts
    }

    pub fn is_empty(&self) -> bool {
        self.tops.is_empty() && self.focus.is_none()
    }

    pub fn place(&self, path: &ZnodePath) -> Place {
        match self.levels_below_top(path) {
            None => Place::Mirrored,
            Some(0) => Place::Top,
            Some(1) => Place::Child,
            Some(_) => Place::Deeper,
        }
    }

    /// Returns the top of the left-out subtree that contains a path, which may be the path itself.
    /// If such subtrees are nested, the outermost counts.
    pub fn top_of(&self, path: &ZnodePath) -> Option<ZnodePath> {
        let levels = self.levels_below_top(path)?;
        std::iter::successors(Some(path.clone()), ZnodePath::parent).nth(levels)
    }

    /// Like [`Self::top_of`], but `None` for a top itself.
    pub fn top_above(&self, path: &ZnodePath) -> Option<ZnodePath> {
        self.top_of(path).filter(|top| top != path)
    }

    /// Returns the patterns that match the tops of the left-out subtrees. A pattern that ends with
    /// `**` also matches the paths below a top.
    pub(crate) fn tops(&self) -> &[PathPattern] {
        &self.tops
    }

    /// Sets the coverage of a record that was read at `path`. An ephemeral znode has no children to
    /// leave out.
    pub fn apply(&self, path: &ZnodePath, mut record: Record) -> Record {
        let is_top = self.place(path) == Place::Top && record.stat.owner().is_none();
        record.coverage = if is_top {
            Coverage::LeftOut
        } else {
            Coverage::Full
        };
        record
    }

    /// Returns how many levels a path is below the outermost top that contains it, which is 0 for
    /// the top itself. `None` if the path is in no left-out subtree.
    fn levels_below_top(&self, path: &ZnodePath) -> Option<usize> {
        if self.is_empty() || is_always_mirrored(path) {
            return None;
        }

        let depths = self.tops.iter().filter_map(|top| first_match(top, path));
        // The first znode at which the path branches off the way to the focus is a top too. This is
        // its depth.
        let branch = self.focus.as_ref().and_then(|focus| {
            let mut names = focus.segments().zip(path.segments());
            Some(names.position(|(wanted, name)| wanted != name)? + 1)
        });
        depths.chain(branch).min().map(|depth| path.depth() - depth)
    }
}

fn parse_top(text: &str) -> Result<PathPattern, LeaveOutError> {
    let parse = |pattern| {
        PathPattern::parse(pattern).map_err(|error| LeaveOutError::Invalid {
            pattern: text.to_owned(),
            error,
        })
    };

    let whole = parse(text)?;
    let top = match text.strip_suffix("/*") {
        Some("") => parse("/")?,
        Some(parent) => parse(parent)?,
        None => whole,
    };

    // A pattern that matches before it has read any segment matches the root.
    if top.accepts(top.start()) {
        return Err(LeaveOutError::WholeTree(text.to_owned()));
    }
    if is_always_mirrored(&top.literal_prefix()) {
        return Err(LeaveOutError::Reserved(text.to_owned()));
    }
    Ok(top)
}

fn is_always_mirrored(path: &ZnodePath) -> bool {
    let first = path.segments().next();
    first.is_some_and(|name| ALWAYS_MIRRORED.contains(&name))
}

/// The depth of the outermost znode at or above `path` that matches.
fn first_match(pattern: &PathPattern, path: &ZnodePath) -> Option<usize> {
    let mut progress = pattern.start();
    for (index, name) in path.segments().enumerate() {
        progress = pattern.step(progress, name);
        if pattern.accepts(progress) {
            return Some(index + 1);
        }
        if progress.is_dead_end() {
            break;
        }
    }
    None
}

impl Znode {
    /// Whether this znode is the top of a left-out subtree. If so, the tree has none of its
    /// children.
    pub fn is_left_out(&self) -> bool {
        self.coverage() != Coverage::Full
    }

    /// Whether the tree contains all children of this znode. If not, a child that is missing from
    /// the tree may still exist.
    pub fn shows_children(&self) -> bool {
        self.readable() && !self.is_left_out()
    }

    /// Whether there is a left-out subtree at or below this znode, which makes its totals lower
    /// bounds. Takes constant time.
    pub fn is_partial(&self) -> bool {
        self.left_out_count() > 0
    }

    /// Returns the number of left-out subtrees at or below this znode. Takes constant time.
    pub fn left_out_count(&self) -> u64 {
        self.size().left_out
    }

    /// Describes the left-out subtree whose top is this znode, if it is one. `path` must be the
    /// path of this znode.
    pub fn left_out(&self, path: &ZnodePath) -> Option<LeftOut> {
        let stat = self.stat();
        let children = match self.coverage() {
            Coverage::Full => return None,
            Coverage::LeftOut if stat.is_known() => u32::try_from(stat.num_children).ok(),
            Coverage::LeftOut | Coverage::LeftOutUncounted => None,
        };

        Some(LeftOut {
            path: path.clone(),
            children,
        })
    }
}

impl Tree {
    /// The left-out subtree whose top is at or above a path.
    pub fn left_out_at(&self, path: &ZnodePath) -> Option<LeftOut> {
        let mut znode = self.root();
        let mut depth = 0;
        for name in path.segments() {
            let Some(child) = znode.child(name).filter(|child| child.is_partial()) else {
                break;
            };
            znode = child;
            depth += 1;
        }
        if !znode.is_left_out() {
            return None;
        }

        let mut ancestors = std::iter::successors(Some(path.clone()), ZnodePath::parent);
        znode.left_out(&ancestors.nth(path.depth() - depth)?)
    }

    /// The left-out subtree whose top is above a path. If there is one, the tree cannot tell
    /// whether the znode exists.
    pub fn left_out_above(&self, path: &ZnodePath) -> Option<LeftOut> {
        self.left_out_at(path).filter(|top| top.path != *path)
    }

    /// Returns the left-out subtrees at or below `top`, in the order of [`Self::walk`]. The search
    /// enters only directories that contain such a subtree.
    pub fn left_out_in(&self, top: &ZnodePath) -> impl Iterator<Item = LeftOut> + use<'_> {
        let start = self.get(top).filter(|znode| znode.is_partial());
        let own = start.and_then(|znode| znode.left_out(top));
        let mut open = Vec::from_iter(start.map(|znode| (top.clone(), znode.children())));

        let below = std::iter::from_fn(move || {
            loop {
                let (parent, children) = open.last_mut()?;
                let Some((name, child)) = children.find(|(_, child)| child.is_partial()) else {
                    open.pop();
                    continue;
                };
                let Ok(path) = parent.child(name) else {
                    continue;
                };

                match child.left_out(&path) {
                    Some(left_out) => return Some(left_out),
                    None => open.push((path, child.children())),
                }
            }
        });
        own.into_iter().chain(below)
    }
}
