//! Compares what `status`, `doctor` and the alerts say about the Swarm services of `shop`.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use hoist::deploy::Operator;
use hoist::deploy::commands::{doctor, summary};
use hoist::deploy::hosts::pool;
use hoist::plan::diagnosis::Check;
use hoist::plan::problem::Severity;
use hoist_compose::Project;
use hoist_controller::outside::{Outside, Request};
use hoist_engine::alerts::{Receivers, Webhook};
use hoist_simulated_engine::{Snapshot, VirtualPool};

use super::observed;

/// A clock that skips the minute for which an alert waits.
struct Hurried(Cell<i64>);

impl Outside for Hurried {
    fn now(&self) -> i64 {
        self.0.get()
    }

    async fn send(&self, _: Request) -> Result<u16, String> {
        Ok(200)
    }
}

/// Returns the services with an alert, and whether a host has one.
async fn alerted(pool: &VirtualPool, manager: &hoist_engine::Engine) -> (BTreeSet<String>, bool) {
    let webhook = Webhook {
        name: "chat".to_owned(),
        url: String::new(),
        format: "json".to_owned(),
    };
    let receivers = [Receivers {
        metrics: None,
        zones: Vec::new(),
        external_account: None,
        pool: "lab".to_owned(),
        webhooks: vec![webhook],
        heartbeat: None,
    }];
    let clock = Hurried((pool.now().as_second() - 60).into());
    let two_rounds = async {
        tokio::time::sleep(Duration::from_millis(1500)).await;
        clock.0.set(pool.now().as_second());
        tokio::time::sleep(Duration::from_millis(1500)).await;
    };
    tokio::select! {
        () = Box::pin(hoist_controller::watch::run(manager, &receivers, &[], &clock)) => {}
        () = two_rounds => {}
    }
    let mut open = manager.alerts().await.unwrap().open;
    let services = open.remove("service").unwrap_or_default();
    let services = services
        .iter()
        .filter_map(|own| Some(own.strip_prefix("shop/")?.to_owned()));
    (services.collect(), open.get("host").is_some_and(|all| !all.is_empty()))
}

/// Asks all three on a copy of the pool, once its hosts are back. Describes a contradiction.
pub async fn contradiction(snapshot: &Snapshot, project: &Project, operator: Operator) -> Option<String> {
    let pool = &VirtualPool::new(snapshot, 0, 1..=1);
    pool.client("judges")
        .run(Box::pin(on_copy(pool, project, operator)))
        .await
        .unwrap()
}

/// Does the same for a caller that has made the copy, and is its client.
pub async fn on_copy(pool: &VirtualPool, project: &Project, operator: Operator) -> Option<String> {
    // The leases of killed commands end meanwhile.
    observed::settle(pool).await;
    observed::settle(pool).await;
    let operator = &Operator {
        read_only: true,
        ..operator
    };
    let status = summary::summary(project, operator).await;
    let Some(manager) = pool::reached(project, operator)
        .await
        .ok()
        .and_then(|own| own.engines.manager)
    else {
        let is_healthy = status.is_ok_and(|own| own.problems.iter().all(|own| own.severity == Severity::Note));
        return is_healthy.then(|| "`status` finds no problem, but no manager answers".to_owned());
    };
    let status = status.unwrap();
    let mut problems = Vec::from_iter(status.problems.iter().filter(|own| own.severity != Severity::Note));
    if let Some(route) = pool
        .with(observed::broken_route)
        .filter(|own| problems.is_empty() && own.contains("shop_"))
    {
        return Some(format!("`status` finds no problem, but {route}"));
    }
    // Only `status` knows the file, and reminds of what an operator has stopped or left undecided.
    let services = manager.services(&[]).await.unwrap();
    problems.retain(|own| {
        services
            .iter()
            .any(|found| found.name == format!("shop_{}", own.subject))
            && !["the service is stopped", "upgrade cancelled"].contains(&own.cause.as_str())
    });
    let mut findings = doctor::diagnose(project, operator).await.unwrap().findings;
    findings.retain(|own| {
        let is_lost = own.check == Check::Data
            && own.severity == Severity::Error
            && services.iter().any(|found| found.name == own.subject);
        own.check == Check::Task || is_lost || own.cause.contains("move of a volume")
    });
    let of_doctor = BTreeSet::from_iter(
        findings
            .iter()
            .filter_map(|own| Some(own.subject.strip_prefix("shop_")?.to_owned())),
    );
    let of_status = BTreeSet::from_iter(problems.iter().map(|own| own.subject.clone()));
    let (alerts, of_host) = alerted(pool, &manager).await;
    // The alert about a host stands for the services that it has run.
    let are_alerted = alerts == of_status || of_host && alerts.is_subset(&of_status);
    (of_status != of_doctor || !are_alerted)
        .then(|| format!("alerts: {alerts:?}; status: {problems:?}; doctor: {findings:?}"))
}
