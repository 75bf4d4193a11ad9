//! Gathers one [`Examination`] from all engines and hosts at the same time. Each query has a time
//! limit, and its failure becomes a part of the result.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{OptionFuture, join_all};
use futures_util::{StreamExt, stream};

use super::host_probes;
use crate::commands::doctor::diagnosis::examination::{ClusterState, Examination, ExaminedHost, Replica};
use crate::commands::doctor::diagnosis::probes;
use crate::error::DeployError;
use crate::operator::Operator;
use crate::pool::lost_data;
use crate::pool::{self, trust};
use crate::state::paused_for_save;
use hoist_bootstrap::pki::{self, TrustError};
use hoist_bootstrap::prober::Prober;
use hoist_compose::Project;
use hoist_compose::model::DockerApi;
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, EngineError, Engines, Observation, labels, observe_reachable, routers};
use hoist_plan::standing_notes::{no_encryption, no_ipvs};

/// Time limit for a query of an engine, and for a login.
const ANSWER_LIMIT: Duration = Duration::from_secs(8);
/// Number of containers that are inspected at the same time.
const INSPECTIONS: usize = 32;

/// Examines the pool once. With `thorough`, probes wait longer and measure the MTU of each path.
pub(super) async fn examine(
    project: &Project,
    operator: &Operator,
    thorough: bool,
) -> Result<Examination, DeployError> {
    let pool = &project.pool.name;
    let operator = &Operator {
        ssh_timeout: operator.ssh_timeout.min(ANSWER_LIMIT),
        ..operator.clone()
    };
    let survey = pool::survey_unchecked(project, operator).await?;
    if survey.existing.is_empty() {
        lost_data::warn_of_lost(project, operator, &survey, Observation::default());
        return Err(DeployError::NoHosts { pool: pool.clone() });
    }
    let refusal = match survey.check_access(operator).map_err(|_| survey.access.clone()) {
        Err(Err(error @ (TrustError::NotRenewed | TrustError::CaExpired { .. }))) => Some(error),
        // Run nothing on hosts that may belong to someone else.
        Err(Err(error)) => return Err(trust::of_pool(pool)(error)),
        _ => None,
    };
    let known = survey.certificate_store.trust().map_err(trust::of_pool(pool))?;
    let known = known.filter(|_| project.pool.docker.api == DockerApi::Tls);
    let token = fastrand::u32(1..);
    let hosts = survey.existing.iter().map(async |host| {
        let containers = async {
            match survey.engines.hosts.get(&host.name).filter(|_| host.running) {
                Some(engine) => within(async { engine.with_failures(engine.containers(&[]).await?).await }).await,
                None => Err("there is no connection to its engine".to_owned()),
            }
        };
        let (containers, (health, prober)) = tokio::join!(containers, host_probes::open(host, operator, token));
        let examined = ExaminedHost {
            name: host.name.clone(),
            running: host.running,
            answer: survey.quorum.answers.get(&host.name).cloned(),
            containers,
            health,
            arrivals: None,
        };
        (examined, prober)
    });
    let cluster = (survey.engines.manager.as_ref()).map(|manager| within(cluster_state(manager)));
    let of_address = pool::address::health::of_survey(operator, &survey, true);
    let of_rules = Box::pin(pool::firewall::health::problems(project, operator, &survey));
    let (hosts, cluster, address_problems, firewall_problems) =
        tokio::join!(join_all(hosts), OptionFuture::from(cluster), of_address, of_rules);
    let (hosts, probers): (Vec<ExaminedHost>, Vec<Result<Prober, String>>) = hosts.into_iter().unzip();
    let mut examined = Examination {
        project: project.name.clone(),
        now: pki::now(),
        refusal: refusal.map(|error| (error.to_string(), error.hint().to_owned())),
        ca_expires: known.map(|known| known.record().ca.certificate.expires),
        damaged_ca_key: survey.certificate_store.damaged_ca_key(),
        hosts,
        missing_hosts: survey.difference.create.iter().map(|host| host.name.clone()).collect(),
        cluster,
        address_problems,
        firewall_problems,
        kernel_notes: Vec::from_iter(
            no_encryption(project, &survey.nodes)
                .into_iter()
                .chain(no_ipvs(&survey.nodes)),
        ),
        ..Examination::default()
    };
    if let Some(Ok(state)) = &mut examined.cluster {
        let answering = examined.hosts.iter().filter(|host| host.containers.is_ok());
        let engines = answering.filter_map(|host| survey.engines.hosts.get(&host.name));
        match routers::unserved(engines.collect()).await {
            Ok(unserved) => state.unserved = unserved,
            Err(cause) => examined.routes_unchecked = Some(cause),
        }
    }
    match Box::pin(observe(project, &survey)).await {
        Ok(mut observed) => {
            let logged_in = examined.hosts.iter().filter(|host| host.health.is_ok());
            observed.running_machines = logged_in.map(|host| host.name.clone()).collect();
            examined.record_problems = hoist_plan::controller::of_records(&observed);
            examined.hazards = hoist_plan::hazard::problems(project, &observed);
            examined.lost_data = lost_data::lost(project, operator, &survey, observed);
        }
        Err(reason) => examined.data_unchecked = Some(reason),
    }
    let replicas = stream::iter(examined.running_replicas()).map(|replica| inspected(replica, &survey.engines));
    examined.replicas = replicas.buffered(INSPECTIONS).collect().await;
    examined.probes = probes::plan(&examined, thorough);
    host_probes::run(&mut examined, probers, thorough).await;
    Ok(examined)
}

async fn observe(project: &Project, survey: &pool::PoolSurvey) -> Result<Observation, String> {
    match survey.engines.manager {
        Some(_) => Ok(within(observe_reachable(&survey.engines, &project.name)).await?.0),
        None => Ok(Observation::default()),
    }
}

async fn within<T>(query: impl Future<Output = Result<T, EngineError>>) -> Result<T, String> {
    match tokio::time::timeout(ANSWER_LIMIT, Box::pin(query)).await {
        Ok(answer) => answer.map_err(|error| cause_chain(&error)),
        Err(_) => Err(format!("no answer within {} s", ANSWER_LIMIT.as_secs())),
    }
}

async fn cluster_state(manager: &Engine) -> Result<ClusterState, EngineError> {
    let (nodes, services, tasks, addresses, mut networks, locks, paused, acme, jobs) = tokio::try_join!(
        manager.nodes(),
        manager.services(&[]),
        manager.tasks(&[]),
        manager.task_attachments(),
        manager.networks(&[]),
        manager.configs(&[labels::LOCK]),
        paused_for_save::all(manager),
        manager.acme_store(),
        manager.job_states(),
    )?;
    networks.retain(|network| network.host.is_none() && network.driver == "overlay");
    let locks: Vec<BTreeMap<String, String>> = locks.into_iter().map(|lock| lock.labels).collect();
    Ok(ClusterState {
        now: manager.now().await,
        jobs: jobs.into_iter().map(|(state, _)| state).collect(),
        unserved: [].into(),
        acme,
        nodes,
        services,
        tasks,
        addresses,
        networks,
        locks,
        paused_for_save: paused.into_iter().flat_map(|list| list.names.into_keys()).collect(),
    })
}

/// Adds the network namespace of a replica, and whether the replica may filter packets.
async fn inspected(replica: Replica, engines: &Engines) -> Replica {
    let Some(engine) = engines.hosts.get(&replica.host) else {
        return replica;
    };
    let Ok(found) = within(engine.inspect_container(&replica.container)).await else {
        return replica;
    };
    let settings = found.host_config.unwrap_or_default();
    let mut capabilities = settings.cap_add.iter().flatten();
    let mut sysctls = settings.sysctls.iter().flatten();
    let namespace = found.network_settings.and_then(|network| network.sandbox_key);
    Replica {
        namespace: namespace.filter(|path| path.starts_with('/')),
        filters_packets: settings.privileged == Some(true)
            || capabilities.any(|name| ["ALL", "NET_ADMIN", "CAP_NET_ADMIN"].contains(&name.to_uppercase().as_str()))
            || sysctls.any(|(name, _)| name == "net.ipv4.icmp_echo_ignore_all")
            // Other runtimes, such as gVisor, do not use the network stack of the kernel.
            || settings.runtime.is_some_and(|runtime| !(runtime.contains("runc") || ["", "crun", "nvidia"].contains(&&*runtime))),
        ..replica
    }
}
