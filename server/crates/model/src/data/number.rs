//! Compares numbers exactly, however many digits they have.

use std::cmp::Ordering;
use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Equal,
    Unequal,
    Greater,
    AtLeast,
    Less,
    AtMost,
}

/// The number `0.{digits}` times ten to the power of `exponent`. Equal numbers have equal fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Decimal {
    sign: Ordering,
    exponent: i64,
    /// The digits without zeros at either end.
    digits: String,
}

impl Operator {
    /// Splits the operator from the start of a text.
    pub(crate) fn split(text: &str) -> Option<(Self, &str)> {
        let operators = [
            ("!=", Self::Unequal),
            (">=", Self::AtLeast),
            ("<=", Self::AtMost),
            ("=", Self::Equal),
            (">", Self::Greater),
            ("<", Self::Less),
        ];
        operators
            .into_iter()
            .find_map(|(symbol, operator)| Some((operator, text.strip_prefix(symbol)?)))
    }

    pub(crate) fn accepts(self, ordering: Ordering) -> bool {
        match self {
            Self::Equal => ordering.is_eq(),
            Self::Unequal => ordering.is_ne(),
            Self::Greater => ordering.is_gt(),
            Self::AtLeast => ordering.is_ge(),
            Self::Less => ordering.is_lt(),
            Self::AtMost => ordering.is_le(),
        }
    }
}

impl Decimal {
    /// The most zeros that are written out before an exponent is used.
    pub(crate) const MAX_PLAIN_DIGITS: usize = 40;

    /// Parses a number as JSON writes it.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (sign, unsigned) = match text.strip_prefix('-') {
            Some(unsigned) => (Ordering::Less, unsigned),
            None => (Ordering::Greater, text),
        };
        let (mantissa, power) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, "0"));
        let power: i32 = power.parse().ok()?;
        if !is_digits(whole) || !is_digits(fraction) || (whole.len() > 1 && whole.starts_with('0'))
        {
            return None;
        }

        let all = [whole, fraction].concat();
        let significant = all.trim_start_matches('0');
        let (sign, exponent) = match significant.len() {
            0 => (Ordering::Equal, 0),
            length => (
                sign,
                i64::from(power) + length as i64 - fraction.len() as i64,
            ),
        };
        Some(Self {
            sign,
            exponent,
            digits: significant.trim_end_matches('0').to_owned(),
        })
    }

    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        let magnitude = (self.exponent, &self.digits).cmp(&(other.exponent, &other.digits));
        self.sign.cmp(&other.sign).then(match self.sign {
            Ordering::Less => magnitude.reverse(),
            _ => magnitude,
        })
    }
}

/// Writes equal numbers alike: `1.50` and `15e-1` both become `1.5`.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            exponent, digits, ..
        } = self;
        let sign = if self.sign.is_lt() { "-" } else { "" };
        let places = usize::try_from(exponent.unsigned_abs()).unwrap_or(usize::MAX);

        if self.sign.is_eq() {
            f.write_str("0")
        } else if places > Self::MAX_PLAIN_DIGITS {
            write!(f, "{sign}0.{digits}e{exponent}")
        } else if *exponent <= 0 {
            write!(f, "{sign}0.{}{digits}", "0".repeat(places))
        } else if places < digits.len() {
            write!(f, "{sign}{}.{}", &digits[..places], &digits[places..])
        } else {
            write!(f, "{sign}{digits:0<places$}")
        }
    }
}

pub(crate) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
