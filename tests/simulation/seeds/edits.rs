//! Runs everyday edits and commands on a service with data. Unless a command names the loss, each
//! replica must read all that its service has written.

mod cases;
mod file;
mod session;

pub use file::Storage;

use std::sync::LazyLock;

use self::file::{ComposeFile, Edit, POOL};
use self::session::{Outcome, Session, Step};
use super::aged_pool::in_virtual_time;
use super::invariants::Violation;
use super::run::Report;

/// The number of steps that a seed chooses after the first `up`.
const STEPS: usize = 5;

pub fn run(seed: u64) -> Report<Storage> {
    let start = LazyLock::force(&POOL);
    in_virtual_time(async {
        let mut random = fastrand::Rng::with_seed(seed);
        let storage = Storage::of(seed);
        let file = ComposeFile {
            // The image of a database always has a `VOLUME`.
            is_database: storage != Storage::Nowhere && random.bool(),
            as_containers: random.u8(..4) == 0,
            ..ComposeFile::with(storage)
        };
        let mut session = Session::new(start, file, seed);
        let violation = run_steps(&mut session, &mut random).await.err();
        Report {
            seed,
            scenario: storage,
            faults: Vec::new(),
            outcomes: Vec::new(),
            calls: session.pool.calls(),
            checks: session.reads,
            violations: violation.into_iter().collect(),
            trace: session.pool.trace(),
        }
    })
}

async fn run_steps(session: &mut Session, random: &mut fastrand::Rng) -> Result<(), Violation> {
    session.expect(Step::Up, Outcome::Done).await?;
    for _ in 0..STEPS {
        let step = choose(session, random);
        let outcome = session.run(step).await?;
        // Without its volume, the service has no other way to run again.
        let is_stuck = step == Step::DeleteVolume && outcome == Outcome::Refused;
        if is_stuck || session.can_accept() && random.bool() {
            session.expect(Step::Accept, Outcome::Done).await?;
        }
    }
    Ok(())
}

fn choose(session: &Session, random: &mut fastrand::Rng) -> Step {
    let replicas = random.u64(1..=3);
    let mut steps = vec![
        Step::Scale(replicas),
        Step::Crash,
        Step::Restart,
        Step::Drain,
        Step::DownAndUp,
        Step::UpFromClone,
    ];
    let edits = [
        Edit::Variable,
        Edit::Image,
        Edit::ServiceName,
        Edit::ProjectName,
        Edit::Runtime,
        Edit::Replicas(replicas),
    ];
    steps.extend(edits.map(Step::Edit));
    let of_storage: &[Edit] = match session.file.storage {
        Storage::Named => &[
            Edit::Key,
            Edit::KeyWithName,
            Edit::VolumeName,
            Edit::Label,
            Edit::Driver,
        ],
        Storage::Anonymous | Storage::OfImage | Storage::Folder => &[Edit::StoreIn(Storage::Named)],
        Storage::Nowhere => &[Edit::StoreIn(Storage::OfImage), Edit::StoreIn(Storage::Anonymous)],
    };
    steps.extend(of_storage.iter().copied().map(Step::Edit));
    if session.has_volume() {
        steps.push(Step::DeleteVolume);
    }
    if session.previous_revision().is_some() {
        steps.extend([Step::Rollback; 3]);
    }
    random.choice(steps).unwrap()
}
