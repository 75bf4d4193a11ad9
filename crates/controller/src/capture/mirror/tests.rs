use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use super::Mirror;

const FILES: &str = "mkdir -p sub/deep gone; echo one >a; echo two >sub/b; ln sub/b hard; ln -s a link; mkfifo pipe
    echo x >gone/x; truncate -s 5M sparse; echo end >>sparse; chmod 4750 a; touch -d 2020-01-02 sub/deep";

fn shell(folder: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).current_dir(folder).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn mirrored() -> (tempfile::TempDir, Mirror) {
    let folder = tempfile::tempdir().unwrap();
    shell(folder.path(), &format!("mkdir live; cd live; {FILES}"));
    let mirror = Mirror::new(folder.path().join("live"), folder.path().join("copy"));
    (folder, mirror)
}

#[track_caller]
fn assert_equal(mirror: &Mirror) {
    let script = r"find . -printf '%p %y %m %U %n %T@ %l\n' | sort; find . -type f -exec cksum {} + | sort";
    assert_eq!(shell(&mirror.target, script), shell(&mirror.source, script));
    assert!(mirror.is_unchanged());
}

#[test]
fn copy_follows_each_kind_of_change() {
    let (_folder, mut mirror) = mirrored();
    mirror.update(i64::MIN).unwrap();
    assert_equal(&mirror);
    assert!(fs::metadata(mirror.target.join("sparse")).unwrap().blocks() < 1000);
    for change in [
        "cp -p a time; echo ONE >a; touch -r time a",
        "echo longer >>hard",
        "rm hard; echo apart >hard",
        "ln a sub/deep/again; mv sub moved",
        "rm -r gone link; ln -s moved gone; mkdir link; echo y >link/y",
        "truncate -s 3 sparse; chmod 600 pipe",
    ] {
        shell(&mirror.source, change);
        assert!(!mirror.is_unchanged(), "{change}");
        mirror.update(i64::MIN).unwrap();
        assert_equal(&mirror);
    }
}

#[test]
fn only_settled_files_are_not_read_again() {
    for (settled_before, expected) in [(i64::MAX, "spoiled\n"), (i64::MIN, "one\n")] {
        let (_folder, mut mirror) = mirrored();
        mirror.update(settled_before).unwrap();
        assert_eq!(mirror.is_settled(), settled_before == i64::MAX);
        shell(&mirror.target, "echo spoiled >a");
        mirror.update(settled_before).unwrap();
        assert_eq!(shell(&mirror.target, "cat a"), expected);
    }
}

#[test]
fn extended_attributes_come_and_go() {
    let (_folder, mut mirror) = mirrored();
    let [source, target] = [&mirror.source, &mirror.target].map(|folder| folder.join("a"));
    let read = || rustix::fs::getxattr(&target, "user.kind", &mut [0; 8]).ok();
    rustix::fs::setxattr(&source, "user.kind", b"photo", rustix::fs::XattrFlags::empty()).unwrap();
    mirror.update(i64::MIN).unwrap();
    assert_eq!(read(), Some(5));
    rustix::fs::removexattr(&source, "user.kind").unwrap();
    mirror.update(i64::MIN).unwrap();
    assert_eq!(read(), None);
}

#[test]
fn files_that_come_and_go_fail_no_update() {
    let (_folder, mut mirror) = mirrored();
    let path = mirror.source.join("busy");
    let has_ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) {
                fs::create_dir(&path).unwrap();
                fs::write(path.join("journal"), "row").unwrap();
                fs::remove_dir_all(&path).unwrap();
                fs::write(&path, "file").unwrap();
                fs::remove_file(&path).unwrap();
            }
        });
        let updated = (0..100).try_for_each(|_| mirror.update(i64::MIN));
        has_ended.store(true, Ordering::Relaxed);
        updated.unwrap();
    });
    mirror.update(i64::MIN).unwrap();
    assert_equal(&mirror);
}
