//! The output of `tree` and `stat`.

use anyhow::Context as _;
use zooscope_protocol::api::request::{ChildrenRequest, NodeRequest};
use zooscope_protocol::api::{ChildrenBody, NodeBody};
use zooscope_protocol::text::size::format_size;
use zooscope_protocol::tree::znode::{ChildSort, RecipeState};
use zooscope_protocol::{
    AclEntry, Child, LeftOut, LockKind, Node, RefusalCode, Timestamp, View, ZnodePath, Zxid,
};

use super::Failure;
use super::changes::acl_entry;
use super::client::{Client, Json};
use super::terminal::{Stream, Tone, hang, one_line, pad, width};

const UNKNOWN: &str = "-";
const STAT_NAME_WIDTH: usize = 16;

/// A znode that the tree has yet to draw.
struct Branch {
    path: ZnodePath,
    child: Child,
    level: u8,
    /// The prefix of the znode's line, which has the vertical lines of its ancestors.
    indent: String,
    is_last: bool,
}

/// Reads a znode with at most `bytes` of its data.
pub(super) async fn read_node(
    client: &Client,
    path: &ZnodePath,
    bytes: usize,
) -> Result<Json<NodeBody>, Failure> {
    let request = NodeRequest {
        path: path.clone(),
        bytes: Some(bytes),
        at: None,
    };
    client.read_json(&request).await
}

pub(super) async fn read_children(
    client: &Client,
    path: &ZnodePath,
) -> Result<Json<ChildrenBody>, Failure> {
    let page_after = |after| ChildrenRequest {
        path: path.clone(),
        q: String::new(),
        sort: ChildSort::Name,
        values: false,
        after,
        limit: Some(View::MAX_ROWS),
        at: None,
    };
    client.read_all(page_after).await
}

pub(super) async fn tree(client: &Client, root: &ZnodePath, depth: u8) -> Result<String, Failure> {
    let mut text = Tone::Name.paint(one_line(root.as_str())) + "\n";
    // `open` is a stack of the znodes that are yet to be drawn, with the next one on top.
    let mut open = read_branches(client, root, 1, "").await?;
    let columns = Stream::Output.width();

    while let Some(branch) = open.pop() {
        let (fork, stem) = match branch.is_last {
            true => ("└── ", "    "),
            false => ("├── ", "│   "),
        };
        let is_expanded = branch.level < depth && branch.child.left_out.is_none();

        let head = Tone::Muted.paint(format!("{}{fork}", branch.indent)) + &name(&branch.child);
        let indent = branch.indent + stem;
        let details = details(&branch.child, is_expanded);
        text += &tree_lines(&head, details.as_deref(), &indent, columns);

        if is_expanded && branch.child.num_children > 0 {
            match read_branches(client, &branch.path, branch.level + 1, &indent).await {
                // Either the znode was deleted after its parent was listed, or it is unreadable,
                // which its line already says.
                Err(Failure {
                    refusal: Some(RefusalCode::NoNode | RefusalCode::NoAuth),
                    ..
                }) => {}
                found => open.extend(found?),
            }
        }
    }

    Ok(text)
}

/// Reads the children of a znode, and returns them in reverse order.
async fn read_branches(
    client: &Client,
    parent: &ZnodePath,
    level: u8,
    indent: &str,
) -> Result<Vec<Branch>, Failure> {
    let children = read_children(client, parent).await?.parse()?.page.items;

    let branch = |(index, child): (usize, Child)| {
        let path = parent.child(&child.name);
        Ok(Branch {
            path: path.context("the console lists an invalid name")?,
            child,
            level,
            indent: indent.to_owned(),
            is_last: index == 0,
        })
    };
    children.into_iter().rev().enumerate().map(branch).collect()
}

/// Formats the line of one znode. Details that do not fit beside the name go on the lines below it,
/// each prefixed with `indent`.
fn tree_lines(head: &str, details: Option<&str>, indent: &str, columns: usize) -> String {
    let Some(details) = details else {
        return format!("{head}\n");
    };

    let line = format!("{head}  {}", Tone::Muted.paint(details));
    if width(&line) <= columns {
        return line + "\n";
    }

    let wrapped = hang("", details, columns.saturating_sub(width(indent)));
    let below = |line| Tone::Muted.paint(format!("{indent}{line}")) + "\n";
    format!("{head}\n{}", wrapped.lines().map(below).collect::<String>())
}

fn name(child: &Child) -> String {
    match child.num_children {
        1.. => Tone::Name.paint(one_line(&child.name)),
        _ => one_line(&child.name),
    }
}

fn details(child: &Child, is_expanded: bool) -> Option<String> {
    let children = match child.num_children {
        1 if !is_expanded => Some("1 child".to_owned()),
        count @ 2.. if !is_expanded => Some(format!("{count} children")),
        _ => None,
    };
    let size = u64::try_from(child.data_length).ok();
    let details = [
        child.application.clone(),
        child
            .recipe_state
            .map(|state| recipe_kind(state).to_owned()),
        children,
        child.left_out.as_ref().map(|_| "left out".to_owned()),
        size.filter(|size| *size > 0).map(format_size),
        child.session.map(|_| "ephemeral".to_owned()),
        (!child.readable).then(|| "no read access".to_owned()),
    ];

    let details: Vec<String> = details.into_iter().flatten().collect();
    (!details.is_empty()).then(|| format!("({})", one_line(&details.join(", "))))
}

fn recipe_kind(state: RecipeState) -> &'static str {
    let RecipeState::Lock { kind, .. } = state else {
        return "queue";
    };

    match kind {
        LockKind::Mutex | LockKind::ReadWrite | LockKind::Lease => "lock",
        LockKind::Semaphore => "semaphore",
        LockKind::Election => "election",
        LockKind::Barrier => "barrier",
        LockKind::Group => "group",
    }
}

/// Formats the stat of a znode with one line for each field, under the names that ZooKeeper uses.
pub(super) fn stat(node: &Node) -> String {
    let stat = &node.stat;
    let zxid = |zxid: Zxid| format!("{:#x}", zxid.0);
    // ZooKeeper's own znodes have the time 0, which is not a real time.
    let time = |time: Timestamp| match time.0 {
        1.. => time.to_string(),
        _ => UNKNOWN.to_owned(),
    };
    let owner = stat.owner().map(|session| session.to_string());

    let mut fields = vec![
        ("czxid", zxid(stat.czxid)),
        ("mzxid", zxid(stat.mzxid)),
        ("pzxid", zxid(stat.pzxid)),
        ("ctime", time(stat.ctime)),
        ("mtime", time(stat.mtime)),
        ("version", stat.version.to_string()),
        ("cversion", stat.cversion.to_string()),
        ("aversion", stat.aversion.to_string()),
        ("ephemeralOwner", owner.unwrap_or_else(|| "none".to_owned())),
        ("dataLength", stat.data_length.to_string()),
        (
            "numChildren",
            child_count(stat.num_children, node.left_out.as_ref()),
        ),
    ];
    if !stat.is_known() {
        for (_, value) in &mut fields {
            *value = UNKNOWN.to_owned();
        }
    }

    match &node.acl {
        Some(acl) => fields.extend(acl.iter().map(|entry| ("acl", without_hash(entry)))),
        None => fields.push(("acl", UNKNOWN.to_owned())),
    }

    let mut text = Tone::Name.paint(one_line(node.path.as_str())) + "\n";
    for (name, value) in fields {
        text += &format!(
            "{}{value}\n",
            pad(&Tone::Muted.paint(name), STAT_NAME_WIDTH)
        );
    }
    if !stat.is_known() {
        text += "ZooKeeper withholds the stat, because the console has no READ permission.\n";
    }
    if node.left_out.is_some() {
        text += "The znodes below it are left out.\n";
    }
    text
}

/// Formats the number of children. It is unknown for a left-out znode whose children may be hidden
/// from the reader.
pub(super) fn child_count(in_stat: i32, left_out: Option<&LeftOut>) -> String {
    match left_out {
        Some(LeftOut { children: None, .. }) => UNKNOWN.to_owned(),
        _ => in_stat.to_string(),
    }
}

fn without_hash(entry: &AclEntry) -> String {
    let mut entry = entry.clone();
    entry.remove_password_hash();
    acl_entry(&entry)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::terminal::unpainted;

    #[test]
    fn long_details_move_below_the_name() {
        let details = Some("(kazoo.Lock, 3 children)");
        let lines = |columns| unpainted(&tree_lines("├── pay", details, "│   ", columns));

        assert_eq!(lines(33), "├── pay  (kazoo.Lock, 3 children)\n");
        assert_eq!(lines(20), "├── pay\n│   (kazoo.Lock, 3\n│   children)\n");
    }
}
