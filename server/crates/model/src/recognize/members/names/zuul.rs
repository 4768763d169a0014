//! Classifies the znodes of Zuul 14.3 and Nodepool 11.0. Their names say little, so their JSON
//! decides the kind, and also gives the order of requests.

use zooscope_protocol::LockMode;

use super::{NamedZnode, is_hex, parse_digits};
use crate::recognize::members::{ClassifiedChild, MemberKind, Position, sequence};

/// The name of the directory of Zuul's builds and merge jobs, and of Nodepool's requests.
pub(crate) const REQUESTS: &str = "requests";

/// The number of low bits in a request's sort key that break ties. The priority is in the bits
/// above them. A time in milliseconds fits into this many bits.
const TIE_BITS: u32 = 44;

impl NamedZnode<'_> {
    pub(super) fn zuul_member(&self) -> Option<ClassifiedChild> {
        if self.directory.name() == REQUESTS {
            return match request_kind(self.name)? {
                MemberKind::ZuulRequest => self.job_request(),
                _ => self.node_request(),
            };
        }

        match self.session {
            None => self.event(),
            Some(_) => self.component(),
        }
    }

    /// Classifies a job request. As in `JobRequest.__lt__`, requests are ordered by `precedence`,
    /// then by their time of creation.
    fn job_request(&self) -> Option<ClassifiedChild> {
        /// 2020-01-01 in seconds. Counting from it keeps the time in the 32 bits of a sequence
        /// number.
        const EPOCH: i64 = 1_577_836_800;

        let precedence = json_integer(self.znode.data(), "precedence")?;
        let is_request = self.session.is_none() && self.znode.data_contains(self.name);

        let created = self.znode.stat().ctime.0;
        let seconds = i32::try_from(created / 1_000 - EPOCH).unwrap_or(0);
        let key = sort_key(precedence, created);
        is_request.then(|| self.member(MemberKind::ZuulRequest, LockMode::Exclusive, key, seconds))
    }

    /// Classifies a node request. As in `NodeRequest.priority`, requests are ordered by the
    /// priority in the name, then by `relative_priority`, then by number.
    fn node_request(&self) -> Option<ClassifiedChild> {
        let (priority, number) = self.name.split_once('-')?;
        let relative = json_integer(self.znode.data(), "relative_priority").unwrap_or(0);

        let key = sort_key(parse_digits(priority)?, relative);
        let number = sequence::parse(number)?;
        self.znode.data_contains("\"node_types\":").then(|| {
            self.member(
                MemberKind::NodepoolRequest,
                LockMode::Exclusive,
                key,
                number,
            )
        })
    }

    /// Classifies an event by its `event_data`. A large event has `event_data_path` instead.
    fn event(&self) -> Option<ClassifiedChild> {
        let number = sequence::parse(self.name.strip_prefix('q')?)?;
        let is_event = self.directory.name() == "queue" && self.znode.data_contains("\"event_data");
        is_event.then(|| self.member(MemberKind::ZuulEvent, LockMode::Exclusive, 0, number))
    }

    /// Classifies the registration of a Zuul or Nodepool process, which is two levels below
    /// `components`.
    fn component(&self) -> Option<ClassifiedChild> {
        let is_component = self.directory.segments().rev().nth(1) == Some("components")
            && self.znode.data_contains("\"hostname\":")
            && self.znode.data_contains("\"model_api\":");
        is_component.then(|| self.unnumbered_member(MemberKind::ZuulComponent))?
    }
}

/// The kind of request that has names of this form.
pub(crate) fn request_kind(name: &str) -> Option<MemberKind> {
    match name.len() {
        32 if is_hex(name) => Some(MemberKind::ZuulRequest),
        14 if name.as_bytes()[3] == b'-' => Some(MemberKind::NodepoolRequest),
        _ => None,
    }
}

/// Returns Zuul's `precedence`, or the priority in the name of a Nodepool request. The lowest value
/// is served first.
pub(crate) fn request_priority(position: &Position) -> i64 {
    position.primary >> TIE_BITS
}

/// Packs two values into one key that sorts by `priority` first, and by `tie` among equal
/// priorities.
fn sort_key(priority: i64, tie: i64) -> i64 {
    let priority = priority.clamp(0, i64::MAX >> TIE_BITS);
    (priority << TIE_BITS) | tie.clamp(0, (1 << TIE_BITS) - 1)
}

/// Finds the first field with this key, and returns its value if that is a natural number. The JSON
/// is not parsed as a whole, because the mirror truncates long data.
fn json_integer(data: &[u8], key: &str) -> Option<i64> {
    let text = data.utf8_chunks().next()?.valid();
    let (_, rest) = text.split_once(&format!("\"{key}\":"))?;
    let digits = rest
        .trim_start()
        .split(|c: char| !c.is_ascii_digit())
        .next()?;
    digits.parse().ok()
}
