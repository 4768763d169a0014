//! How much memory and disk this process can still use. An amount that the system does not report is `u64::MAX`.

use std::fs;
use std::path::Path;

/// On the file system of a folder, for users other than root.
pub fn free_bytes(folder: &Path) -> u64 {
    rustix::fs::statvfs(folder).map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Whether the files of a folder take memory, as in the `/tmp` of Fedora and of Debian 13.
pub fn is_in_memory(folder: &Path) -> bool {
    const TMPFS_MAGIC: i128 = 0x0102_1994;

    rustix::fs::statfs(folder).is_ok_and(|disk| i128::from(disk.f_type) == TMPFS_MAGIC)
}

/// In bytes: Linux's `MemAvailable`, or the limit of a control group if that is lower.
pub fn available_memory() -> u64 {
    let machine = field("/proc/meminfo", "MemAvailable:")
        .and_then(|text| text.trim_end_matches(" kB").parse::<u64>().ok());

    let group = field("/proc/self/cgroup", "0::/").unwrap_or_default();
    let groups = Path::new(&group)
        .ancestors()
        .map(|group| group.join("memory.max"));
    let files = groups.chain(["memory/memory.limit_in_bytes".into()]);
    let limits = files.filter_map(|file| {
        field(Path::new("/sys/fs/cgroup").join(file), "")?
            .parse()
            .ok()
    });

    limits
        .chain(machine.map(|kib| kib * 1024))
        .min()
        .unwrap_or(u64::MAX)
}

fn field(file: impl AsRef<Path>, prefix: &str) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix(prefix))?;
    Some(value.trim().to_owned())
}
