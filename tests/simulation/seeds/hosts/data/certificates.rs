//! Tests what Hoist stores for `tls: auto`. The simulated controller orders nothing.

use std::sync::Arc;

use hoist::deploy::hosts::pool;
use hoist::plan::ingress::automatic::CertificateState;
use hoist_engine::labels;

use super::DataScenario;
use super::session::{EMPTY_POOL, Session};
use super::status::{problems, status};
use crate::deploy::load_as;
use crate::seeds::aged_pool::in_virtual_time;
use crate::seeds::backups;
use crate::seeds::commands::Ending;

/// The backup has a certificate for `a.test`, an expired one for `b.test`, and none for `c.test`.
const WEB: &str = "web: {image: web, x-ingress: {port: 80, host: [a.test, b.test, c.test], tls: auto}}";
/// Attempts as storage format 2 has them.
const ATTEMPTS: &str = r#"{"name":"a.test","directory":"https://acme-v02.api.letsencrypt.org/directory",
    "order":null,"error":"the CA says: no","failures":1,"next":60,"refusals":[0],"seen":null}"#;

#[test]
fn recorded_backup_brings_its_certificates() {
    let start = &*EMPTY_POOL;
    in_virtual_time(async {
        let mut session = Session::new(start, DataScenario::Chain, 1);
        session.services = WEB.to_owned();
        let file = session
            .file(None)
            .replace("name: lab", "name: lab, controller: {image: own}");
        let project = Arc::new(load_as("shop", &file));
        let backup = session.state.path().join(backups::FILE);
        std::fs::copy("tests/simulation/seeds/recorded_backups/format-3.age", backup).unwrap();
        let restoring = session.command("restore", async |operator| {
            backups::restore_own(&project, operator).await?;
            let manager = pool::reached(&project, operator).await?.engines.manager.unwrap();
            let markers = manager.configs(&[labels::FORMAT]).await?;
            assert!(markers.iter().any(|marker| marker.labels[labels::FORMAT] == "2"));
            manager
                .store_attempts(&serde_json::from_str(ATTEMPTS).unwrap(), None)
                .await?;
            Ok(manager.remove_service("hoist-controller").await?)
        });
        assert_eq!(restoring.await, Ending::Succeeded);
        let summary = status(&mut session).await;
        let states = Vec::from_iter(summary.certificates.iter().map(|one| one.state));
        assert_eq!(
            states,
            [
                CertificateState::Valid,
                CertificateState::Expired,
                CertificateState::Pending
            ]
        );
        let expected = [
            "error b.test: hoist logs --tail 20 hoist-controller",
            "error c.test: hoist logs --tail 20 hoist-controller",
            "warning pool: hoist up",
            "warning a.test: hoist logs --tail 20 hoist-controller",
        ];
        assert_eq!(problems(&summary), expected);
    });
}
