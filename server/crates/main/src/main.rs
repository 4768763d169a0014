//! The `zooscope` binary. Only this crate is recompiled after a new commit or a change of the
//! frontend, so keep it small.

use std::process::ExitCode;

use zooscope::build_info::BuildInfo;

/// mimalloc returns memory to the operating system when a tree shrinks. The allocator of the C
/// library would keep that memory.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// The build script declares `Frontend`, because only it knows the folder.
include!(concat!(env!("OUT_DIR"), "/frontend.rs"));

fn main() -> ExitCode {
    zooscope::program::main(BuildInfo {
        commit: env!("BUILD_COMMIT"),
        frontend_file: Frontend::get,
    })
}
