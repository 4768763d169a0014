//! Formats sizes for the frontend and the command line.

/// Formats a size in the binary units of memory limits, such as `0.4 MiB`, `512 MiB` or `1.5 GiB`.
pub fn format_memory(bytes: u64) -> String {
    let mib = bytes as f64 / 1024.0 / 1024.0;
    match mib {
        ..9.95 => format!("{mib:.1} MiB"),
        ..1023.5 => format!("{mib:.0} MiB"),
        _ => format!("{:.1} GiB", mib / 1024.0),
    }
}

/// Formats a size in decimal units, such as `512 B`, `1.5 kB`, `2.0 MB` or `38.4 GB`.
pub fn format_size(bytes: u64) -> String {
    match bytes {
        0..1_000 => format!("{bytes} B"),
        1_000..1_000_000 => format!("{:.1} kB", bytes as f64 / 1e3),
        1_000_000..1_000_000_000 => format!("{:.1} MB", bytes as f64 / 1e6),
        _ => format!("{:.1} GB", bytes as f64 / 1e9),
    }
}
