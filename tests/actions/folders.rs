//! The import of a folder skips hidden and backup files, names them, and stays inside the folder.

use std::os::unix::fs::symlink;
use std::path::Path;

use harness::Fixture;

use crate::backups::expect;
use crate::moves::values;

const SKIPPED: [&str; 7] = [
    "#app.xml#",
    ".app.xml.swp",
    ".git",
    ".system",
    "app.xml.bak",
    "app.xml~",
    "lang/.DS_Store",
];

fn write(folder: &Path, name: &str) {
    let path = folder.join(name);
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(path, "1").unwrap();
}

#[tokio::test]
async fn hidden_and_backup_files_are_skipped_and_named() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    let directory = tempfile::tempdir().unwrap();

    // The folder that the user names is imported even if it is hidden.
    let folder = directory.path().join(".conf");
    for name in SKIPPED.into_iter().chain(["app.xml", "lang/en.txt"]) {
        write(&folder, if name == ".git" { ".git/config" } else { name });
    }
    let import = format!(
        "import {} /conf --reason test --confirm conf",
        folder.display()
    );

    let output = expect(console, &import, 0, "Done").await;
    assert_eq!(
        values(&client, "/conf").await,
        ["/app.xml=1", "/lang/en.txt=1"]
    );
    for name in SKIPPED {
        assert!(output.contains(&format!(".conf/{name}:")), "{output}");
    }
    let diff = format!("diff --file {} /conf", folder.display());
    expect(console, &diff, 0, "Skipped").await;

    let output = expect(console, &format!("{import} --all-files"), 0, "Done").await;
    assert!(!output.contains("Skipped"), "{output}");
    let whole = values(&client, "/conf").await;
    assert_eq!(whole.len(), SKIPPED.len() + 2);
    expect(console, &format!("{diff} --all-files"), 0, "0 different").await;

    // The znode of a skipped file is no surplus.
    write(&folder, "new.xml");
    let mirror = format!("{import} --replace --delete-surplus");
    expect(console, &mirror, 4, "7 znodes are left out").await;
    assert_eq!(values(&client, "/conf").await.len(), whole.len() + 1);
}

#[tokio::test]
async fn link_out_of_the_folder_is_refused() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path().join("conf");
    write(directory.path(), "outside");
    write(&folder, "..2027/app.xml");

    // The first two links are those of a mounted ConfigMap. Emacs locks a file with the third.
    symlink("..2027", folder.join("..data")).unwrap();
    symlink("..data/app.xml", folder.join("app.xml")).unwrap();
    symlink("ann@host.123", folder.join(".#app.xml")).unwrap();
    let import = format!("import {} --reason test --confirm conf", folder.display());

    let link = folder.join("link");
    for (target, reason) in [
        ("../outside", "outside the folder"),
        ("..", "a link to a folder"),
        ("nowhere", "cannot read"),
    ] {
        symlink(target, &link).unwrap();
        expect(console, &import, 2, reason).await;
        std::fs::remove_file(&link).unwrap();
    }
    assert_eq!(client.check_stat("/conf").await, Ok(None));

    expect(console, &import, 0, "conf/..data:").await;
    assert_eq!(values(&client, "/conf").await, ["/app.xml=1"]);
}
