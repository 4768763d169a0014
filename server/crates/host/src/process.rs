//! Protects the memory of this process, raises its limits, and reads its counters for metrics.

#[cfg(unix)]
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The counters that Prometheus' client libraries report for every process.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    /// The CPU time in user mode and in the kernel together.
    pub cpu_seconds: f64,
    /// The start of the process, in seconds since the Unix epoch.
    pub start_seconds: f64,
    pub threads: f64,
}

/// Keeps secrets out of core dumps on Linux and macOS. On Linux, it also keeps the user's other
/// processes from reading this process's memory. A failure is logged.
pub fn protect_memory() {
    #[cfg(target_os = "linux")]
    if let Err(error) =
        rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable)
    {
        tracing::warn!(%error, "other processes of this user can read the console's memory");
    }

    #[cfg(unix)]
    if let Err(error) = setrlimit(
        Resource::Core,
        Rlimit {
            current: Some(0),
            maximum: Some(0),
        },
    ) {
        tracing::warn!(%error, "a crash may write the console's memory to a core dump");
    }
}

/// Raises the limit of open files as far as allowed. The default is often 1,024, and 256 on macOS.
/// A failure is logged.
#[cfg(unix)]
pub fn raise_file_limit() {
    /// macOS reports no maximum, but may refuse more than its `OPEN_MAX` (`setrlimit(2)`).
    const MACOS_MAX_FILES: u64 = 10_240;

    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let current = if cfg!(target_os = "macos") {
        let allowed = maximum.unwrap_or(u64::MAX).min(MACOS_MAX_FILES);
        current.map(|current| current.max(allowed))
    } else {
        maximum
    };

    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}

/// Does nothing, because Windows has no limit of open files to raise.
#[cfg(windows)]
pub fn raise_file_limit() {}

/// Reads the counters of this process. Returns `None` on systems other than Linux.
pub fn usage() -> Option<Usage> {
    /// `USER_HZ`, which is the same for all programs on Linux.
    const TICKS_PER_SECOND: f64 = 100.0;

    if !cfg!(target_os = "linux") {
        return None;
    }

    // Fields are numbered as in proc(5): 14 and 15 are the CPU times, 20 is the number of threads,
    // and 22 is the start time since the boot. The second field may contain spaces, so the line is
    // split only after it, and `fields` begins with field 3.
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<f64>().ok();

    let system = std::fs::read_to_string("/proc/stat").ok()?;
    let boot = system.lines().find_map(|line| line.strip_prefix("btime"))?;
    let boot_seconds: f64 = boot.trim().parse().ok()?;

    Some(Usage {
        cpu_seconds: (field(14)? + field(15)?) / TICKS_PER_SECOND,
        start_seconds: boot_seconds + field(22)? / TICKS_PER_SECOND,
        threads: field(20)?,
    })
}
