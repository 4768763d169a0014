//! The entry point.

use std::process::ExitCode;

/// Returns the memory of a tree that shrinks to the operating system. The allocator of the C library keeps it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    zooscope::program::main()
}
