use std::fs;
use std::os::unix::fs::PermissionsExt;

use tempfile::TempDir;

use super::record::SignedRecord;
use super::x509::{CertificateAuthority, PublicKey, new_key};
use super::*;
use crate::known_cluster;

/// The state directory of one operator.
struct TestOperator(TempDir);

impl TestOperator {
    fn new() -> TestOperator {
        TestOperator(tempfile::tempdir().unwrap())
    }

    fn with_pool() -> TestOperator {
        let machine = TestOperator::new();
        machine.store().trust_or_create().unwrap();
        machine
    }

    /// Returns the store of a new run.
    fn store(&self) -> CertificateStore {
        self.store_with("")
    }

    fn store_with(&self, passphrase: &str) -> CertificateStore {
        CertificateStore::new(
            self.0.path(),
            "dev",
            "ann@laptop",
            CaAccess::new(Some(passphrase.into())),
        )
    }

    fn trust(&self) -> std::sync::Arc<Trust> {
        self.store().trust().unwrap().unwrap()
    }

    fn signing_ca(&self) -> CertificateAuthority {
        self.store().signing_ca(self.trust().record()).unwrap()
    }

    fn files(&self) -> Vec<fs::DirEntry> {
        fs::read_dir(self.store().folder())
            .unwrap()
            .map(Result::unwrap)
            .collect()
    }

    fn copy(&self) -> TestOperator {
        let copy = TestOperator::new();
        for file in self.files() {
            let content = fs::read(file.path()).unwrap();
            hoist_base::private_file::write(&copy.store().folder().join(file.file_name()), content).unwrap();
        }
        copy
    }

    /// Returns the report of a host that has this machine's record.
    fn host(&self) -> HostTrust {
        let trust = self.trust();
        HostTrust {
            host: "lab-1".into(),
            has_files: true,
            signed: Some(trust.signed.clone()),
            stored_pool_key: self.store().pool_key().unwrap().unwrap(),
            operator_certificates: client_certificate::sign_ahead(trust.record(), &self.signing_ca(), now()).unwrap(),
            ..HostTrust::default()
        }
    }

    fn enrol_another(&self) -> TestOperator {
        let other = TestOperator::new();
        let waiting = other.store().enrol(&[&self.host()]).unwrap();
        assert_eq!(
            waiting.current_identity().unwrap_err(),
            TrustError::NotApproved { generation: 1 }
        );
        let request = other.store().request().unwrap();
        self.store().update(|record| record.operators.push(request)).unwrap();
        other.store().refresh(&[&self.host()]).unwrap();
        other
    }
}

#[test]
fn concurrent_runs_create_one_ca_in_private_files() {
    let machine = TestOperator::new();
    let created = std::thread::scope(|scope| {
        let runs = [(); 4].map(|()| scope.spawn(|| machine.store().trust_or_create().unwrap()));
        runs.map(|run| run.join().unwrap())
    });
    assert!(created.iter().all(|trust| trust.signed == created[0].signed));
    for file in machine.files() {
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600, "{file:?}");
    }
    assert!(!format!("{:?} {:?}", created[0], machine.store_with("PRIVATE")).contains("PRIVATE"));
}

#[test]
fn damaged_files_are_errors_and_stay() {
    let machine = TestOperator::with_pool();
    let store = machine.store();
    fs::write(store.folder().join("pool-key"), "").unwrap();
    assert!(store.pool_key().is_err());
    let changed = machine.trust().signed.text.replace("ann@", "eve@");
    fs::write(store.folder().join("trust.json"), &changed).unwrap();
    assert!(store.trust_or_create().is_err());
    assert_eq!(fs::read_to_string(store.folder().join("trust.json")).unwrap(), changed);
}

#[test]
fn operator_finds_one_short_certificate_on_each_day_of_a_year() {
    let ann = TestOperator::with_pool();
    let bob = ann.enrol_another().trust();
    assert!(bob.ca_key.is_none() && bob.current_identity().is_ok());
    let offered: Vec<_> = Certificate::all(&ann.host().operator_certificates).collect();
    let on = |time| client_certificate::select(bob.record(), &bob.key, &offered, time);
    for time in (0..360).map(|day| now() + day * DAY) {
        let selected = on(time);
        assert!(selected.len() == 1 && !client_certificate::is_due(bob.record(), &selected, time));
        assert!(selected[0].expires - selected[0].starts <= 30 * DAY);
    }
    assert!(on(now() + 400 * DAY).is_empty());
}

#[test]
fn operators_follow_rotations_unless_they_are_revoked() {
    let ann = TestOperator::with_pool();
    let (bob, eve, before) = (ann.enrol_another(), ann.enrol_another(), ann.host());
    let revoked = eve.store().request().unwrap();
    ann.store().replace_ca(&[], false).unwrap();
    ann.store().replace_ca(std::slice::from_ref(&revoked), false).unwrap();
    let during = bob.store().refresh(&[&before, &ann.host(), &before]).unwrap();
    assert_eq!((during.record().ca.number, during.certificates.len()), (3, 2));
    ann.store().update(TrustRecord::finish_rotation).unwrap();
    assert_eq!(bob.store().refresh(&[&ann.host()]).unwrap().certificates.len(), 1);
    let refused = eve.store().refresh(&[&ann.host()]).unwrap().current_identity();
    assert!(matches!(refused, Err(TrustError::Revoked { generation: 3, .. })));
    assert_ne!(eve.store().request().unwrap().key, revoked.key);
}

#[test]
fn host_cannot_make_up_a_ca() {
    let ann = TestOperator::with_pool();
    let root_on_host = TestOperator::new();
    root_on_host.store().enrol(&[&ann.host()]).unwrap();
    assert!(root_on_host.store().replace_ca(&[], false).is_err());
    root_on_host.store().replace_ca(&[], true).unwrap();
    let planted = root_on_host.host();
    assert_eq!(ann.store().refresh(&[&planted]).unwrap().record().ca.number, 1);
    assert!(matches!(
        planted.check_owner(&ann.store(), true),
        Err(TrustError::OtherCa { .. })
    ));
    assert!(TestOperator::new().store().enrol(&[&planted, &ann.host()]).is_err());
}

#[test]
fn former_ca_key_cannot_continue_the_record() {
    let ann = TestOperator::with_pool();
    let (thief, before) = (ann.copy(), ann.host());
    let own = ann.store().replace_ca(&[], false).unwrap();
    thief.store().update(|record| record.serial = 1000).unwrap();
    for _ in 0..3 {
        assert_eq!(ann.store().refresh(&[&thief.host()]).unwrap().signed, own.signed);
        thief.store().replace_ca(&[], false).unwrap();
    }
    assert_eq!(ann.store().enrol(&[&before]).unwrap().signed, own.signed);
}

#[test]
fn copy_of_the_holders_folder_is_useless_with_the_next_ca() {
    let ann = TestOperator::with_pool();
    let copy = ann.copy();
    assert_eq!(ann.store().replace_ca(&[], false).unwrap().certificates.len(), 2);
    assert_eq!(ann.store().replace_ca(&[], false).unwrap().certificates.len(), 3);
    let refused = copy.store().refresh(&[&ann.host()]).unwrap().current_identity();
    assert_eq!(refused.unwrap_err(), TrustError::NotApproved { generation: 3 });
}

#[test]
fn interrupted_rotation_keeps_the_key_that_the_record_names() {
    for record_is_written in [false, true] {
        let ann = TestOperator::with_pool();
        let (store, mut record) = (ann.store(), ann.trust().record().clone());
        let next = record.add_ca(Some(&ann.signing_ca()), now()).unwrap();
        CaAccess::default()
            .prepare(store.folder(), &next, Protection::None)
            .unwrap();
        if record_is_written {
            fs::write(
                store.folder().join("trust.json"),
                SignedRecord::sign(record, &next).unwrap().text,
            )
            .unwrap();
        }
        assert_eq!(ann.signing_ca().certificate == next.certificate, record_is_written);
        assert!(ann.trust().current_identity().is_ok());
    }
}

#[test]
fn expired_ca_is_named_and_can_be_replaced() {
    let ann = TestOperator::with_pool();
    let (store, mut record) = (ann.store(), ann.trust().record().clone());
    let expired = record.add_ca(None, now() - 4000 * DAY).unwrap();
    fs::write(store.folder().join("ca-key.pem"), expired.secret_key()).unwrap();
    fs::write(
        store.folder().join("trust.json"),
        SignedRecord::sign(record, &expired).unwrap().text,
    )
    .unwrap();
    assert!(matches!(
        ann.trust().current_identity(),
        Err(TrustError::CaExpired { .. })
    ));
    assert!(store.replace_ca(&[], false).unwrap().current_identity().is_ok());
}

#[test]
fn empty_ca_key_is_damaged_and_a_missing_one_is_not() {
    let ann = TestOperator::with_pool();
    let file = ann.store().folder().join("ca-key.pem");
    assert_eq!(ann.store().damaged_ca_key(), None);
    fs::write(&file, "").unwrap();
    assert_eq!(ann.store().damaged_ca_key(), Some(file.clone()));
    fs::remove_file(&file).unwrap();
    assert_eq!(ann.store().damaged_ca_key(), None);
}

#[test]
fn encrypted_key_is_needed_only_to_sign() {
    let ann = TestOperator::with_pool();
    let is_plain = || ann.store().folder().join("ca-key.pem").exists();
    let commands = |decrypt: &str| Protection::Commands {
        encrypt: "base64".into(),
        decrypt: decrypt.into(),
    };
    assert!(ann.store().protect(commands("cat")).is_err() && is_plain());
    ann.store().protect(commands("base64 -d")).unwrap();
    ann.store().replace_ca(&[], false).unwrap();
    assert!(!is_plain());
    ann.store_with("right").protect(Protection::Passphrase).unwrap();
    assert!(ann.trust().current_identity().is_ok());
    for passphrase in ["", "wrong"] {
        assert!(matches!(
            ann.store_with(passphrase).check_can_sign(),
            Err(TrustError::CaKeyLocked { .. })
        ));
    }
    ann.store_with("right").protect(Protection::None).unwrap();
    assert!(is_plain());
}

#[test]
fn migration_keeps_the_digests_of_secrets() {
    let ann = TestOperator::new();
    let former = CertificateAuthority::create("dev", 0, now()).unwrap();
    ann.store()
        .adopt_unmigrated_ca(&former.certificate, &former.secret_key())
        .unwrap();
    let key = ann.store().pool_key().unwrap();
    assert_eq!(ann.store().trust_or_create().unwrap_err(), TrustError::NotMigrated);
    assert_eq!(ann.store().start_migration().unwrap().certificates.len(), 2);
    assert_eq!(ann.store().pool_key().unwrap(), key);
    assert_ne!(ann.signing_ca().certificate.key, former.certificate.key);
}

#[test]
fn only_free_and_own_hosts_are_accepted() {
    let (ann, other) = (TestOperator::with_pool(), TestOperator::with_pool());
    known_cluster::remember_cluster(ann.store().folder(), "own").unwrap();
    let in_cluster = |id: &str, host| HostTrust {
        cluster: Some(id.into()),
        ..host
    };
    let with_files = || HostTrust {
        has_files: true,
        ..HostTrust::default()
    };
    let removed = || HostTrust {
        stored_pool_key: Vec::new(),
        ..ann.host()
    };
    for (name, host, expected) in [
        ("bare", HostTrust::default(), [true, true]),
        ("own", in_cluster("own", ann.host()), [true, true]),
        ("own without record", in_cluster("own", with_files()), [true, true]),
        ("removed", removed(), [true, true]),
        ("removed and reused", in_cluster("x", removed()), [false, true]),
        ("planted", with_files(), [false, true]),
        ("other cluster", in_cluster("x", HostTrust::default()), [false, true]),
        ("left other pool", other.host(), [false, true]),
        ("in other pool", in_cluster("x", other.host()), [false, false]),
    ] {
        assert_eq!(
            [false, true].map(|adopt| host.check_owner(&ann.store(), adopt).is_ok()),
            expected,
            "{name}"
        );
    }
    assert_eq!(
        ann.host().check_owner(&TestOperator::new().store(), true),
        Err(TrustError::NotEnrolled)
    );
}

#[test]
fn host_certificate_is_renewed_early_by_holders_of_the_key() {
    let ann = TestOperator::with_pool();
    let bob = ann.enrol_another();
    let names = ["10.0.0.5", "fd00::5", "lab-1", "not a name"].map(str::to_owned);
    let key = PublicKey::of(&new_key().unwrap());
    let stays = |signer: &TestOperator, signed: &[String], age: i64, on_host: &PublicKey| {
        let host = HostTrust {
            certificate: signer
                .signing_ca()
                .sign_host("lab-1", signed, &key, now() - age * DAY)
                .ok(),
            key: Some(on_host.clone()),
            ..HostTrust::default()
        };
        [&ann, &bob].map(|machine| host_certificate::usable(&host, &machine.trust(), &names).is_some())
    };
    assert_eq!(stays(&ann, &names, 400, &key), [true, true]);
    assert_eq!(stays(&ann, &names, 500, &key), [false, true]);
    assert_eq!(stays(&ann, &names, 900, &key), [false, false]);
    assert_eq!(stays(&ann, &names[1..], 0, &key), [false, false]);
    assert_eq!(stays(&ann, &names, 0, &ann.trust().key), [false, false]);
    assert_eq!(stays(&TestOperator::with_pool(), &names, 0, &key), [false, false]);
}
