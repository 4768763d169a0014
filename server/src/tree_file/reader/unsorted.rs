//! Sorts the znodes of another tool's file, in which a child may come before its parent.

use std::collections::HashMap;

use zooscope_protocol::action::refusal::FileDefect;
use zooscope_protocol::{AclEntry, ZnodePath};

use super::{FileBuilder, ReadError, ZNODE_OVERHEAD_BYTES};
use crate::tree_file::format::ZnodeLine;

/// Collects the znodes of a file until all are known and can be sorted.
pub(super) struct UnsortedZnodes<'a, 'b> {
    builder: &'a mut FileBuilder<'b>,
    lines: HashMap<ZnodePath, ZnodeLine>,
    /// The closest common ancestor of the znodes so far.
    top: Option<ZnodePath>,
}

impl<'a, 'b> UnsortedZnodes<'a, 'b> {
    pub(super) fn new(builder: &'a mut FileBuilder<'b>) -> Self {
        Self {
            builder,
            lines: HashMap::new(),
            top: None,
        }
    }

    /// Moves the top up until it is an ancestor of this path, or the path itself.
    pub(super) fn include(&mut self, path: &ZnodePath) {
        let top = self.top.get_or_insert_with(|| path.clone());
        while !path.is_within(top) {
            *top = top.parent().unwrap_or_default();
        }
    }

    pub(super) fn add(&mut self, line: ZnodeLine) -> Result<(), ReadError> {
        // These checks come before the sorting, while the line in the file is still known.
        FileBuilder::check_depth(&line.path)?;
        if let Some(acl) = &line.acl {
            FileBuilder::check_acl(acl)?;
        }

        self.builder
            .reserve(size_of_val(&line) + heap_bytes(&line))?;

        self.builder.file.has_acls |= line.acl.is_some();
        self.include(&line.path);

        match self.lines.insert(line.path.clone(), line) {
            Some(_) => Err(FileDefect::DuplicatePath.into()),
            None => Ok(()),
        }
    }

    pub(super) fn skip(&mut self, path: ZnodePath) -> Result<(), ReadError> {
        self.builder
            .reserve(ZNODE_OVERHEAD_BYTES + path.as_str().len())?;
        self.builder.file.skipped.insert(path);
        Ok(())
    }

    /// Adds the znodes to the file, each after its parent. Missing parents become placeholders.
    pub(super) fn finish(self) -> Result<(), ReadError> {
        let top = self.top.ok_or(FileDefect::NoZnodes)?;
        let builder = self.builder;
        builder.file.top = top.clone();

        let mut lines: Vec<ZnodeLine> = self.lines.into_values().collect();
        lines.sort_unstable_by(|a, b| a.path.segments().cmp(b.path.segments()));

        for line in lines {
            let is_empty = builder.file.entries.is_empty();
            let ancestors = std::iter::successors(line.path.parent(), ZnodePath::parent);
            let is_missing = |path: &ZnodePath| is_empty || builder.file.tree.get(path).is_none();
            let missing = ancestors.take_while(|path| path.is_within(&top) && is_missing(path));

            for path in missing.collect::<Vec<_>>().into_iter().rev() {
                builder.add(ZnodeLine::placeholder(path))?;
            }
            builder.spare_bytes += heap_bytes(&line);
            builder.add(line)?;
        }

        Ok(())
    }
}

fn heap_bytes(line: &ZnodeLine) -> usize {
    let entry_bytes = |entry: &AclEntry| size_of_val(entry) + entry.scheme.len() + entry.id.len();
    let acl_bytes: usize = line.acl.iter().flatten().map(entry_bytes).sum();
    let data_bytes = line.base64.as_ref().map_or(0, |data| data.0.len());

    line.path.as_str().len() + data_bytes + acl_bytes
}
