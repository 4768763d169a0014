//! Thrift structs without their schema: fields have numbers instead of names. The wire format has their types.

use std::fmt::Write as _;

use thrift::TConfiguration;
use thrift::protocol::{TBinaryInputProtocol, TCompactInputProtocol, TInputProtocol, TType};

use super::quoted_or_hex;

/// Deeper values make the data invalid.
const MAX_DEPTH: usize = 16;

/// Each value takes at least one byte of the data, so the work is linear in its size.
struct Printer<'a> {
    input: &'a mut dyn TInputProtocol,
    text: String,
    /// After this many bytes of text, values are only checked.
    max: usize,
}

/// One field per line. Stops soon after `max` bytes. `None` unless the data is one struct, in the binary or the compact protocol.
pub(super) fn fields(data: &[u8], max: usize) -> Option<String> {
    // Shorter data is a struct too easily, such as a counter.
    const MIN_BYTES: usize = 5;

    if data.len() < MIN_BYTES || data.last() != Some(&0) {
        return None;
    }

    // The library allocates a string before it reads it.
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

    /// Returns the closing bracket. An empty map has no types.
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
