//! Answers questions about an item from its messages. The answer is in doubt if a message cannot be
//! read, or if the messages differ.

use std::borrow::Cow;

use zooscope_protocol::text::padding::without_padding;
use zooscope_protocol::tree::item_counts::UndecidedItems;

use super::fields::{FieldPath, InvalidJson};
use super::messages::{Cut, Message};

/// Why a question about an item has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    Unread,
    Unreadable,
    MessagesDiffer,
    UnknownAttempts,
}

impl Doubt {
    pub(crate) fn count_in(self, undecided: &mut UndecidedItems) {
        *match self {
            Self::Unread => &mut undecided.unread,
            Self::Unreadable => &mut undecided.unreadable,
            Self::MessagesDiffer => &mut undecided.partly_matching,
            Self::UnknownAttempts => &mut undecided.unknown_attempts,
        } += 1;
    }
}

impl From<Cut> for Doubt {
    fn from(cut: Cut) -> Self {
        match cut {
            Cut::Unread => Self::Unread,
            Cut::Unreadable => Self::Unreadable,
        }
    }
}

/// Returns the value that a field has in all messages of an item.
pub(crate) fn field_value<'a>(
    field: &FieldPath,
    messages: &'a [Message<'_>],
) -> Result<Option<Cow<'a, str>>, Doubt> {
    unanimous(
        messages
            .iter()
            .map(|message| in_json(message, |json| field.value(json))),
    )
}

/// Returns the answer that all messages of an item give.
pub(crate) fn unanimous<T: PartialEq>(
    answers: impl Iterator<Item = Result<T, Doubt>>,
) -> Result<T, Doubt> {
    let mut first = None;
    let mut doubt = None;
    for answer in answers {
        match answer {
            Ok(answer) if first.as_ref().is_some_and(|first| *first != answer) => {
                return Err(Doubt::MessagesDiffer);
            }
            Ok(answer) => first = Some(answer),
            Err(reason) => doubt = doubt.or(Some(reason)),
        }
    }
    doubt.map_or(first.ok_or(Doubt::Unreadable), Err)
}

/// Looks for a field in a message. The beginning of a message can only show that it is no object.
pub(crate) fn in_json<'a, T>(
    message: &'a Message<'_>,
    find: impl FnOnce(&'a [u8]) -> Result<Option<T>, InvalidJson>,
) -> Result<Option<T>, Doubt> {
    match (message.cut, without_padding(&message.bytes).first()) {
        (Some(cut), None | Some(b'{')) => Err(cut.into()),
        _ => find(&message.bytes).map_err(|InvalidJson| Doubt::Unreadable),
    }
}
