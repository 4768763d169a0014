//! Takes the messages out of a znode's data: removes Curator's framing, and then the encodings of
//! each message.

use std::borrow::Cow;

use zooscope_protocol::Item;
use zooscope_protocol::text::layers::decode;

/// Decodes the data of one request, and bounds the work that decompression bombs can cause.
pub(crate) struct Decoder {
    /// The number of bytes that may still be decompressed.
    budget: usize,
}

pub(crate) struct Message<'a> {
    pub(crate) bytes: Cow<'a, [u8]>,
    /// Why the rest of the message is missing. `None` if `bytes` is all of it.
    pub(crate) cut: Option<Cut>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cut {
    /// The rest is beyond the data that the mirror keeps.
    Unread,
    Unreadable,
}

impl Default for Decoder {
    fn default() -> Self {
        Self {
            budget: 256 * 1024 * 1024,
        }
    }
}

impl Decoder {
    /// Each stored byte adds this much to the budget, so ordinary data never uses it up.
    const BUDGET_PER_BYTE: usize = 32;

    /// Creates a decoder for work that is repeated for each item of a queue, so its budget is
    /// small.
    pub(crate) fn for_one_item() -> Self {
        Self { budget: 64 * 1024 }
    }

    /// Returns at least one message. `data` is the beginning of a znode's data, and `size` its
    /// whole length. If more messages may follow, an empty one that is cut stands for them.
    pub(crate) fn messages<'a>(&mut self, data: &'a [u8], size: usize) -> Vec<Message<'a>> {
        let missing = match data.len() < size {
            true => Cut::Unread,
            false => Cut::Unreadable,
        };
        if Item::without_curator_frame(data).is_none() {
            return vec![self.message(data, (data.len() < size).then_some(missing))];
        }

        // Each message has a header: the byte 1, and its length in four bytes. One more byte ends
        // the frame.
        let mut messages = Vec::new();
        let mut offset = Item::CURATOR_FRAME.len();
        while let Some([1, rest @ ..]) = data.get(offset..)
            && let Some((length, rest)) = rest.split_first_chunk::<4>()
        {
            let length = u32::from_be_bytes(*length) as usize;
            let bytes = &rest[..rest.len().min(length)];
            messages.push(self.message(bytes, (bytes.len() < length).then_some(missing)));
            offset = (data.len() - rest.len()).saturating_add(length);
        }

        if size.saturating_sub(offset) > 1 {
            messages.push(Message::missing(missing));
        }
        messages
    }

    /// Returns the forms in which a search looks at data: its decoded messages, and then the data
    /// as it is stored.
    pub(crate) fn forms<'a>(&mut self, data: &'a [u8], is_whole: bool) -> Vec<Cow<'a, [u8]>> {
        let size = if is_whole { data.len() } else { usize::MAX };
        let messages = self.messages(data, size).into_iter();

        let mut forms = Vec::from_iter(messages.map(|message| message.bytes));
        forms.retain(|form| !form.is_empty() && !std::ptr::eq(&**form, data));
        forms.push(Cow::Borrowed(data));
        forms
    }

    fn message<'a>(&mut self, data: &'a [u8], cut: Option<Cut>) -> Message<'a> {
        self.budget = self
            .budget
            .saturating_add(data.len() * Self::BUDGET_PER_BYTE);
        let decoded = decode(data, cut.is_some(), &mut self.budget);

        match decoded.is_compressed() {
            true => Message::missing(cut.unwrap_or(Cut::Unreadable)),
            false => Message {
                cut: cut.or(decoded.is_cut.then_some(Cut::Unreadable)),
                bytes: decoded.bytes,
            },
        }
    }
}

impl Message<'_> {
    pub(crate) fn missing(cut: Cut) -> Self {
        Self {
            bytes: Cow::Borrowed(&[]),
            cut: Some(cut),
        }
    }
}
