//! The `zooscope` binary. A new commit or frontend compiles only this crate, so keep it small.

use std::process::ExitCode;

use rust_embed::RustEmbed;
use zooscope::build_info::BuildInfo;

/// Returns the memory of a tree that shrinks to the operating system. The allocator of the C library keeps it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The output of `cargo bundle`.
#[derive(RustEmbed)]
#[folder = "../../../target/frontend"]
#[allow_missing = true]
struct Frontend;

fn main() -> ExitCode {
    zooscope::program::main(BuildInfo {
        commit: env!("BUILD_COMMIT"),
        frontend_file: Frontend::get,
    })
}
