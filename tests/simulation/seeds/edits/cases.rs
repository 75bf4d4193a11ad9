//! Names the edits that must keep data, and those that must be refused.

use std::sync::LazyLock;

use super::file::Edit::{
    Driver, Image, Key, KeyWithName, Label, MajorVersion, ProjectName, Replicas, Runtime, ServiceName, StoreIn,
    Variable, VolumeName,
};
use super::file::{ComposeFile, POOL, Storage};
use super::session::Outcome::{self, Done, Refused};
use super::session::Session;
use super::session::Step::{
    self, Accept, Crash, DeleteVolume, DownAndUp, Drain, Edit, Restart, Rollback, Scale, StopAndStart, Unshare, Up,
};
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::invariants::Violation;
use crate::seeds::variable;

const NAMED: ComposeFile = ComposeFile::with(Storage::Named);
const ANONYMOUS: ComposeFile = ComposeFile::with(Storage::Anonymous);
const OF_IMAGE: ComposeFile = ComposeFile::with(Storage::OfImage);
const FOLDER: ComposeFile = ComposeFile::with(Storage::Folder);
const NOWHERE: ComposeFile = ComposeFile::with(Storage::Nowhere);
const DATABASE: ComposeFile = database(NAMED);

const fn database(mut file: ComposeFile) -> ComposeFile {
    file.is_database = true;
    file
}

const fn containers(mut file: ComposeFile) -> ComposeFile {
    file.as_containers = true;
    file
}

const fn shared(mut file: ComposeFile) -> ComposeFile {
    file.is_shared = true;
    file
}

/// A name, the file of the first `up`, and the steps after it.
type Case = (&'static str, ComposeFile, &'static [(Step, Outcome)]);

#[test]
fn anonymous_volumes_keep_their_data() {
    #[rustfmt::skip]
    let cases: &[Case] = &[
        ("variable, with the image's VOLUME", OF_IMAGE, &[(Edit(Variable), Done), (Rollback, Done)]),
        ("crash", ANONYMOUS, &[(Crash, Done)]),
        ("restart and down", ANONYMOUS, &[(Restart, Done), (DownAndUp, Done)]),
        ("drain", OF_IMAGE, &[(Drain, Done)]),
        ("second replica", ANONYMOUS, &[(Scale(2), Refused), (Edit(Replicas(2)), Refused)]),
        ("database without a volume", database(OF_IMAGE), &[(Edit(Image), Done), (Scale(2), Refused)]),
        ("image gains a VOLUME", NOWHERE, &[(Edit(StoreIn(Storage::OfImage)), Done), (Rollback, Done), (Up, Done)]),
        ("file gains a named volume", OF_IMAGE, &[(Edit(StoreIn(Storage::Named)), Refused), (Accept, Done)]),
        ("renamed service without a named volume", ANONYMOUS, &[(Edit(ServiceName), Refused), (Accept, Done)]),
        ("renamed in a clone", OF_IMAGE, &[(Step::UpFromClone, Done), (Edit(ServiceName), Refused)]),
        ("containers", containers(ANONYMOUS), &[(Edit(Variable), Done), (Crash, Done), (Drain, Done)]),
        ("other runtime", containers(OF_IMAGE), &[(Edit(Runtime), Done), (Rollback, Done)]),
    ];
    check(cases);
}

#[test]
fn data_that_is_still_in_an_anonymous_volume_is_carried_over() {
    #[rustfmt::skip]
    let cases: &[Case] = &[
        ("up", shared(ANONYMOUS), &[(Unshare, Done), (Restart, Refused), (Up, Done), (Crash, Done)]),
        ("stop", shared(OF_IMAGE), &[(Unshare, Done), (StopAndStart, Refused), (StopAndStart, Done)]),
        ("down", shared(database(OF_IMAGE)), &[(Unshare, Done), (DownAndUp, Done), (Crash, Done)]),
    ];
    check(cases);
}

#[test]
fn no_service_starts_empty_by_surprise() {
    #[rustfmt::skip]
    let cases: &[Case] = &[
        ("label", NAMED, &[(Edit(Label), Done)]),
        ("key", DATABASE, &[(Edit(Key), Refused), (Accept, Done)]),
        ("key, with the former name", DATABASE, &[(Edit(KeyWithName), Done), (Edit(Variable), Done)]),
        ("key, as containers", containers(NAMED), &[(Edit(Key), Refused), (Accept, Done)]),
        ("name of the volume", NAMED, &[(Edit(VolumeName), Refused), (Accept, Done)]),
        ("name of the project", NAMED, &[(Edit(ProjectName), Refused), (Accept, Done)]),
        ("deleted volume", NAMED, &[(DeleteVolume, Refused), (Accept, Done)]),
        ("driver", NAMED, &[(Edit(Driver), Refused), (Accept, Done)]),
        ("major version", DATABASE, &[(Edit(MajorVersion), Refused)]),
    ];
    check(cases);
}

#[test]
fn data_never_has_two_servers() {
    const FIXED_NAME: ComposeFile = ComposeFile {
        volume_name: Some(1),
        ..DATABASE
    };
    #[rustfmt::skip]
    let cases: &[Case] = &[
        ("renamed service", DATABASE, &[(Edit(ServiceName), Done), (Rollback, Done)]),
        ("renamed containers", containers(DATABASE), &[(Edit(ServiceName), Done), (Rollback, Done)]),
        // With another folder and no service in common, it may be another file of the project.
        ("renamed in a clone", DATABASE, &[(Step::UpFromClone, Done), (Edit(ServiceName), Refused)]),
        ("renamed project, same volume", FIXED_NAME, &[(Edit(ProjectName), Refused)]),
        ("second server", DATABASE, &[(Scale(2), Refused), (Edit(Replicas(2)), Refused)]),
        ("second container", containers(DATABASE), &[(Scale(2), Refused)]),
        ("second server in a folder", database(FOLDER), &[(Scale(2), Refused)]),
    ];
    check(cases);
}

#[test]
fn writable_folders_keep_their_data() {
    const FOUR: ComposeFile = ComposeFile { replicas: 4, ..FOLDER };
    #[rustfmt::skip]
    let cases: &[Case] = &[
        ("clone", FOLDER, &[(Step::UpFromClone, Done)]),
        ("four replicas", FOUR, &[(Edit(Variable), Done), (Scale(1), Done)]),
        ("four containers", containers(FOUR), &[(Scale(1), Done)]),
        ("more replicas", FOLDER, &[(Scale(3), Done), (Drain, Done)]),
        ("folder becomes a volume", FOLDER, &[(Edit(StoreIn(Storage::Named)), Refused), (Accept, Done)]),
    ];
    check(cases);
}

/// Runs all cases, and names each one that fails. `TRACE=1` prints their traces.
fn check(cases: &[Case]) {
    let start = LazyLock::force(&POOL);
    let mut failures = Vec::new();
    for (name, file, steps) in cases {
        in_virtual_time(async {
            let mut session = Session::new(start, *file, 0);
            if let Err((invariant, problem)) = run(&mut session, steps).await {
                failures.push(format!("`{name}` violates {invariant:?} {problem}"));
            }
            if variable("TRACE").is_some() {
                println!("case `{name}`:\n{}", session.pool.trace().join("\n"));
            }
        });
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

async fn run(session: &mut Session, steps: &[(Step, Outcome)]) -> Result<(), Violation> {
    session.expect(Up, Done).await?;
    for (step, expected) in steps {
        session.expect(*step, *expected).await?;
    }
    Ok(())
}
