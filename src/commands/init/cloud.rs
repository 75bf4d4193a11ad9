//! Chooses the settings of OpenStack servers from what the cloud offers.

use std::net::Ipv4Addr;
use std::sync::Arc;

use serde_json::{Value, json};

use super::compose_file::Content;
use super::host_choice::{parse_count, pool_of};
use super::questions::{self, Questions};
use super::usage;
use crate::cli::error::CliError;
use crate::cli::settings::Settings;
use crate::hosts::openstack::Caller;
use crate::hosts::openstack::offers::{LEAST_DISK, LEAST_MEMORY, Offer, Offers};
use crate::ui::output::Output;
use hoist_compose::model::{Cidr, Openstack};
use hoist_deploy::DeployError;

/// Returns the top-level keys for a pool in a cloud. An existing `x-openstack` still applies, and
/// the group gets the settings that it lacks.
pub async fn pool(
    cloud: Option<&str>,
    content: &Content,
    settings: &Settings,
    output: &Output,
) -> Result<Value, CliError> {
    let questions = Questions::new(output);
    let existing = content.data.get("x-openstack");
    let mut login = match (&content.loaded, existing) {
        (Ok(loaded), _) => loaded.project.openstack.clone().unwrap_or_default(),
        // The login may depend on the missing variables.
        (Err(errors), Some(_)) => return Err(CliError::Compose(errors.clone())),
        (Err(_), None) => Openstack::default(),
    };
    let lacks = |key: &str| content.data["x-openstack"].get(key).is_none();
    let mut chosen = json!({});
    let name = cloud_name(cloud.or(login.cloud.as_deref()), settings, &questions)?;
    if name != login.cloud {
        chosen["cloud"] = json!(name);
        login.cloud = name;
    }
    let offers = read_offers(&login, settings, output).await?;

    let mut image = login.image.map(|image| image.text).unwrap_or_default();
    if lacks("image") {
        image = choose("Image", &offers.images(), "active image for Linux servers", &questions)?;
        chosen["image"] = json!(image);
    }
    if lacks("user") && offers.needs_user(&image) {
        chosen["user"] = questions.ask("Login user of the image", None, |answer| Ok(json!(answer)))?;
    }
    if lacks("flavor") {
        let needed = format!("flavor for this image with {LEAST_MEMORY} MiB of memory and {LEAST_DISK} GiB of disk");
        chosen["flavor"] = choose("Flavor", &offers.flavors(&image), &needed, &questions)?.into();
    }
    if lacks("network") {
        let (network, external) = choose_network(&offers, &questions)?;
        chosen["network"] = network;
        if external.is_some() && lacks("floating_ip") {
            chosen["floating_ip"] = json!(external);
        }
    }
    if lacks("allow") {
        chosen["allow"] = choose_allow(&content.data, &questions, output)?;
    }
    let count = questions.ask("Number of servers", Some("1"), parse_count)?;
    let external = chosen["network"]["router"]["external"].clone();
    let mut keys = pool_of(json!({"count": count, "openstack": {}}));
    match existing {
        Some(_) => keys["x-hosts"]["site"]["openstack"] = chosen,
        None => keys["x-openstack"] = chosen,
    }
    if let Some(external) = external.as_str().filter(|_| offers.has_octavia) {
        let choices = [
            "a load balancer, which the cloud may bill",
            "none: each host has its own",
        ];
        if count < 2 || content.data.get("x-pool").is_some() {
            output.remark(&format!(
                "The cloud has load balancers. For one address of several servers, add to `x-pool`: \
                 `address: {{load_balancer: {{floating_ip: {external}}}}}`"
            ));
        } else if questions.choose("One address that survives a server", &choices)? == 0 {
            keys["x-pool"] = json!({"address": {"load_balancer": {"floating_ip": external}}});
        }
    }
    Ok(keys)
}

/// Returns the entry of `clouds.yaml`; `None` if the `OS_*` variables have the login.
fn cloud_name(given: Option<&str>, settings: &Settings, questions: &Questions<'_>) -> Result<Option<String>, CliError> {
    let name = given.or(settings.environment.get("OS_CLOUD"));
    if name.is_some() || settings.environment.get("OS_AUTH_URL").is_some() {
        return Ok(name.map(str::to_owned));
    }
    if !questions.has_terminal {
        return Err(usage(
            "no cloud is given, and `OS_CLOUD` and `OS_AUTH_URL` are not set",
            "name an entry of `clouds.yaml`: `hoist init --openstack CLOUD`",
        ));
    }
    questions.ask("Name of the cloud in clouds.yaml", None, |answer| {
        Ok(Some(answer.to_owned()))
    })
}

async fn read_offers(login: &Openstack, settings: &Settings, output: &Output) -> Result<Offers, CliError> {
    let (operator, progress) = (settings.read_only_operator(output), output.clone());
    let caller = Caller {
        report: Arc::new(move |message: String| progress.remark(&message)),
        warn: operator.events.warnings(),
        interrupt: operator.interrupt.clone(),
    };
    let offers = Offers::read(&operator.clouds, login, caller).await;
    let offers = offers.map_err(|error| DeployError::Provider(error.into()))?;
    if !offers.has_login_key {
        output.warning(
            "no public SSH key for the login to new servers",
            Some("create one with `ssh-keygen -t ed25519` before you deploy"),
        );
    }
    Ok(offers)
}

/// Returns the name or id of one offer. `needed` describes it for the error if there is none.
fn choose(subject: &str, offers: &[Offer], needed: &str, questions: &Questions<'_>) -> Result<String, CliError> {
    if offers.is_empty() {
        let hint = format!(
            "add one to the cloud, or set `{}` in `x-openstack`",
            subject.to_lowercase()
        );
        return Err(usage(format!("the cloud has no {needed}"), hint));
    }
    let choices: Vec<&str> = offers.iter().map(|offer| offer.description.as_str()).collect();
    Ok(offers[questions.choose(subject, &choices)?].reference.clone())
}

/// Returns the value of `network`, and the external network if the cloud has one.
fn choose_network(offers: &Offers, questions: &Questions<'_>) -> Result<(Value, Option<String>), CliError> {
    const OF_CLOUD: &str = "the cloud's default";
    let external = offers.networks(true);
    if external.is_empty() {
        return Ok((
            choose("Network", &offers.networks(false), "network", questions)?.into(),
            None,
        ));
    }
    let external = choose("External network", &external, "network", questions)?;
    let known = offers.resolvers().join(" ");
    let default = if known.is_empty() { OF_CLOUD } else { known.as_str() };
    let network = questions.ask("DNS resolvers", Some(default), |answer| {
        let mut network = json!({"router": {"external": external}});
        if answer != OF_CLOUD {
            let resolvers = questions::items(answer)?;
            if resolvers.iter().any(|resolver| resolver.parse::<Ipv4Addr>().is_err()) {
                return Err("expected IPv4 addresses".to_owned());
            }
            network["dns"] = json!(resolvers);
        }
        Ok(network)
    })?;
    Ok((network, Some(external)))
}

/// Returns the value of `allow`. Behind NAT, this machine cannot know the address that servers see.
/// The default is therefore all addresses, but only if the Docker API requires a key.
fn choose_allow(project: &Value, questions: &Questions<'_>, output: &Output) -> Result<Value, CliError> {
    let requires_key = matches!(project["x-pool"]["docker"]["api"].as_str(), None | Some("tls" | "ssh"));
    let subject = "Addresses that may reach SSH and the Docker API";
    let networks: Vec<Cidr> = questions.ask(subject, requires_key.then_some("0.0.0.0/0"), |answer| {
        let networks: Option<Vec<Cidr>> = questions::items(answer)?.iter().map(|item| Cidr::parse(item)).collect();
        networks.ok_or_else(|| "expected addresses or networks, such as `203.0.113.0/24`".to_owned())
    })?;
    if networks.iter().any(|network| network.is_any()) {
        output.warning(
            "`allow` lets all addresses reach SSH and the Docker API",
            Some("set it to your own addresses, such as `allow: [203.0.113.7/32]`"),
        );
    }
    Ok(networks.iter().map(ToString::to_string).collect())
}
