//! Provides the profiles that the `openstack` client knows without a file.

use std::time::Duration;

use serde_json::{Map, Value, json};
use url::Url;

use super::{CloudError, wrong};
use crate::openstack::resource_creator::fields;
use crate::openstack::session::http_client;
use hoist_engine::error::cause_chain;

/// Name, Keystone and first region of the running clouds among the vendors of openstacksdk.
const KNOWN: [(&str, &str, &str); 16] = [
    ("auro", "api.van2.auro.io:5000", "RegionOne"),
    ("binero", "auth.binero.cloud:5000", "europe-se-1"),
    ("catalyst", "api.cloud.catalyst.net.nz:5000", "nz-por-1"),
    ("citycloud", "{region_name}.citycloud.com:5000", "Buf1"),
    ("conoha", "identity.{region_name}.conoha.io", "sin1"),
    ("dreamcompute", "iad2.dream.io:5000", "RegionOne"),
    ("elastx", "ops.elastx.cloud:5000", "se-sto"),
    ("entercloudsuite", "api.entercloudsuite.com", "it-mil1"),
    ("fuga", "identity.api.fuga.io:5000", "cystack"),
    ("limestonenetworks", "auth.cloud.lstn.net:5000", "us-dfw-1"),
    ("otc", "iam.{region_name}.otc.t-systems.com", "eu-de"),
    ("otc-swiss", "iam-pub.eu-ch2.sc.otc.t-systems.com", "eu-ch2"),
    ("ovh-us", "auth.cloud.ovh.us", "US-EAST-VA-1"),
    ("switchcloud", "identity.compute.cloud.switch.ch", "zhw"),
    ("switchengines", "keystone.cloud.switch.ch:5000", "LS"),
    ("zetta", "identity.api.zetta.io", "no-osl1"),
];

/// Returns the settings of a profile. An unknown one is empty, if the cloud `has_address` itself.
pub fn find(cloud: &str, profile: &str, has_address: bool) -> Result<Map<String, Value>, CloudError> {
    const HINT: &str = "replace `profile` by the `auth_url` and `region_name` that the provider's dashboard shows";
    if let Some((_, keystone, region)) = KNOWN.iter().find(|(name, ..)| *name == profile) {
        return Ok(fields(
            json!({"auth_url": format!("https://{keystone}/v3"), "region_name": region}),
        ));
    }
    let site = match profile {
        "ovh" => "https://ovhcloud.com",
        "vexxhost" => "https://vexxhost.com",
        other => other,
    };
    match Url::parse(site).and_then(|site| site.join("/.well-known/openstack/api")) {
        Ok(url) => download(url.clone())
            .map_err(|reason| wrong(cloud, format!("cannot read the profile at {url}: {reason}"), HINT)),
        Err(_) if has_address => Ok(Map::new()),
        Err(_) => Err(wrong(
            cloud,
            format!("the profile `{profile}` is not in `clouds-public.yaml`"),
            HINT,
        )),
    }
}

/// Blocks like the reading of a file. The caller's thread may have a runtime, so another one asks.
fn download(url: Url) -> Result<Map<String, Value>, String> {
    let asking = async move {
        let client = http_client(None, false)?.redirect(reqwest::redirect::Policy::limited(5));
        let client = client
            .https_only(url.scheme() == "https")
            .timeout(Duration::from_secs(10))
            .build()?;
        client.get(url).send().await?.error_for_status()?.bytes().await
    };
    let thread = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime
            .map_err(|error| error.to_string())?
            .block_on(asking)
            .map_err(|error| cause_chain(&error))
    });
    let body = thread.join().map_err(|_| "the download has failed")??;
    let published: Value = serde_json::from_slice(&body).map_err(|error| error.to_string())?;
    Ok(published["profile"].as_object().ok_or("it has no `profile`")?.clone())
}
