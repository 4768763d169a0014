//! The `zooscope` binary. Only this crate is recompiled after a new commit or a change of the
//! frontend, so keep it small.

use std::process::ExitCode;

use rust_embed::RustEmbed;
use zooscope::build_info::BuildInfo;

/// mimalloc returns memory to the operating system when a tree shrinks. The allocator of the C
/// library would keep that memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The files of the frontend, which `cargo bundle` builds.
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
