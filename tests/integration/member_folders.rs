//! The data directories of members whose snapshots list different servers.

use std::fs;
use std::path::Path;

use harness::console::run_command;
use harness::write_private_file;
use tempfile::TempDir;
use zooscope_protocol::cluster::startup::StartVerdict;
use zooscope_replay::{DirectoryListing, check_start};

/// A snapshot without sessions and ACLs, whose only data is that of `/zookeeper/config`.
fn write_config_snapshot(member: &Path, config: &str) {
    let field = |text: &str| [&(text.len() as i32).to_be_bytes()[..], text.as_bytes()].concat();

    // The header has the magic number and the version 2. The 16 zeros are the database id and the
    // counts of sessions and ACLs.
    let mut bytes = [&b"ZKSN\0\0\0\x02"[..], &[0; 16]].concat();
    for (path, data) in [("", ""), ("/zookeeper", ""), ("/zookeeper/config", config)] {
        // Each znode has its path, its data, the ACL reference -1 for an open ACL, and a stat of 60
        // bytes.
        bytes.extend([field(path), field(data), vec![0xff; 8], vec![0; 60]].concat());
    }
    // The path `/` ends the list of znodes, and follows the checksum once more.
    bytes.extend(field("/"));

    let checksum = i64::from(simd_adler32::adler32(&bytes.as_slice()));
    bytes.extend([checksum.to_be_bytes().to_vec(), field("/")].concat());
    fs::create_dir_all(member.join("version-2")).unwrap();
    fs::write(member.join("version-2/snapshot.0"), bytes).unwrap();
}

#[test]
fn members_with_different_servers_get_a_warning() {
    use StartVerdict::{Starts, StartsWithConflict as Conflict};

    let line = |id: u8| format!("server.{id}=zk{id}:2888:3888:participant;0.0.0.0:2181\n");
    let [two, three, four] =
        [2, 3, 4].map(|last| (1..=last).map(line).collect::<String>() + "version=0");
    let observer = three.replacen("participant", "observer", 1);
    let own_address = three.replace("zk2", "0.0.0.0");
    let reconfigured = four.replace("version=0", "version=100000007");

    for (configs, expected) in [
        (vec![&two, &three, &four], vec![Conflict; 3]),
        (vec![&three, &three, &two], vec![Starts, Starts, Conflict]),
        (vec![&three, &observer], vec![Conflict; 2]),
        (vec![&three, &own_address], vec![Starts; 2]),
        (vec![&three, &reconfigured], vec![Starts; 2]),
        (vec![&three, &String::new()], vec![Starts; 2]),
    ] {
        let folder = TempDir::new().unwrap();
        for (index, config) in configs.iter().enumerate() {
            write_config_snapshot(&folder.path().join(index.to_string()), config);
        }

        let checks = check_start(&DirectoryListing::find(&[folder.path().into()]).unwrap());
        let verdicts: Vec<_> = checks.iter().map(|check| check.verdict).collect();
        assert_eq!(verdicts, expected, "{configs:?}");
    }
}

#[tokio::test]
async fn warning_fails_a_check_and_obeys_masks() {
    let folder = TempDir::new().unwrap();
    write_config_snapshot(&folder.path().join("a"), "server.4711=a:1:2");
    write_config_snapshot(&folder.path().join("b"), "server.4712=b:1:2");
    let rules = write_private_file(
        folder.path(),
        "rules.toml",
        "[[mask]]\npath = '/zookeeper/config'",
    );

    let from = folder.path().to_str().unwrap();
    let command = ["problems", "--from", from, "--fail-on", "warning"];
    let (code, output) = run_command(&command).await;
    assert!(code == Some(3) && output.contains("4711"), "{output}");

    let masked = [&command[..], &["--config", rules.to_str().unwrap()]].concat();
    let (code, output) = run_command(&masked).await;
    assert!(
        code == Some(3) && output.contains("(masked)") && !output.contains("4711"),
        "{output}"
    );
}
