//! Prints Thrift structs without their schema. Fields have numbers instead of names, and their
//! types come from the wire format.

use std::fmt::Write as _;

use thrift::TConfiguration;
use thrift::protocol::{TBinaryInputProtocol, TCompactInputProtocol, TInputProtocol, TType};

use super::quoted_or_hex;

/// Data that is nested deeper than this counts as invalid.
const MAX_DEPTH: usize = 16;

/// Prints the values of a Thrift struct. Each value takes at least one byte, so the work is linear
/// in the size of the data.
struct Printer<'a> {
    input: &'a mut dyn TInputProtocol,
    text: String,
    /// The length of text, in bytes, after which further values are only validated and no longer
    /// printed.
    max: usize,
}

/// Prints one field per line, and stops soon after `max` bytes. Returns `None` unless the data is
/// exactly one struct, in the binary or the compact protocol.
pub(super) fn fields(data: &[u8], max: usize) -> Option<String> {
    // Shorter data, such as a counter, would too often parse as a struct by accident.
    const MIN_BYTES: usize = 5;

    // In both protocols, a struct ends with a stop byte of 0.
    if data.len() < MIN_BYTES || data.last() != Some(&0) {
        return None;
    }

    // The library allocates a string before it reads it, so the size of strings must be limited.
    let limits = TConfiguration::builder()
        .max_string_size(Some(data.len()))
        .build()
        .ok()?;

    let mut rest = data;
    let binary = print(
        &mut TBinaryInputProtocol::with_config(&mut rest, true, limits.clone()),
        max,
    );
    if binary.is_some() && rest.is_empty() {
        return binary;
    }

    let mut rest = data;
    let compact = print(
        &mut TCompactInputProtocol::with_config(&mut rest, limits),
        max,
    );
    if rest.is_empty() { compact } else { None }
}

fn print(input: &mut dyn TInputProtocol, max: usize) -> Option<String> {
    let mut printer = Printer {
        input,
        text: String::new(),
        max,
    };
    printer.fields(0)?;
    Some(printer.text)
}

impl Printer<'_> {
    fn fields(&mut self, depth: usize) -> Option<()> {
        self.input.read_struct_begin().ok()?;

        loop {
            let field = self.input.read_field_begin().ok()?;
            if field.field_type == TType::Stop {
                return self.input.read_struct_end().ok();
            }

            self.indent(depth);
            self.write(format_args!("{}: ", field.id?));
            self.value(field.field_type, depth)?;
            self.write("\n");
        }
    }

    fn value(&mut self, kind: TType, depth: usize) -> Option<()> {
        let input = &mut *self.input;
        let text = match kind {
            _ if depth > MAX_DEPTH => return None,
            TType::Bool => input.read_bool().ok()?.to_string(),
            TType::I08 => input.read_i8().ok()?.to_string(),
            TType::I16 => input.read_i16().ok()?.to_string(),
            TType::I32 => input.read_i32().ok()?.to_string(),
            TType::I64 => input.read_i64().ok()?.to_string(),
            TType::Double => input.read_double().ok()?.to_string(),
            TType::Uuid => input.read_uuid().ok()?.to_string(),
            TType::String => quoted_or_hex(&input.read_bytes().ok()?, self.max),
            TType::Struct => {
                self.write("{\n");
                self.fields(depth + 1)?;
                self.indent(depth);
                "}".to_owned()
            }
            TType::List => {
                let list = input.read_list_begin().ok()?;
                self.entries(list.size, None, Some(list.element_type), depth)?
            }
            TType::Set => {
                let set = input.read_set_begin().ok()?;
                self.entries(set.size, None, Some(set.element_type), depth)?
            }
            TType::Map => {
                let map = input.read_map_begin().ok()?;
                self.entries(map.size, map.key_type, map.value_type, depth)?
            }
            TType::Stop | TType::Void | TType::Utf7 => return None,
        };

        self.write(text);
        Some(())
    }

    /// Prints the `count` entries of a list, a set or a map. `keys` is `None` except for a map, and
    /// an empty map has no types at all. Returns the text that is left to print: the closing
    /// bracket, or `[]` if there are no entries.
    fn entries(
        &mut self,
        count: i32,
        keys: Option<TType>,
        values: Option<TType>,
        depth: usize,
    ) -> Option<String> {
        if count == 0 {
            return Some("[]".to_owned());
        }

        self.write("[\n");
        for _ in 0..count {
            self.indent(depth + 1);
            if let Some(keys) = keys {
                self.value(keys, depth + 1)?;
                self.write(": ");
            }
            self.value(values?, depth + 1)?;
            self.write("\n");
        }

        self.indent(depth);
        Some("]".to_owned())
    }

    fn indent(&mut self, depth: usize) {
        self.write(format_args!("{:1$}", "", 2 * depth));
    }

    fn write(&mut self, text: impl std::fmt::Display) {
        if self.text.len() <= self.max {
            // Writing to a string cannot fail.
            let _ = write!(self.text, "{text}");
        }
    }
}
