//! Explains a failed login to a server with what its cloud knows.

use crate::error::HostFailureCause;
use hoist_bootstrap::BootstrapError;
use hoist_hosts::{Host, Provider, ProviderKind, Providers};

pub async fn explain(providers: &Providers, server: &Host, error: BootstrapError) -> HostFailureCause {
    let Some(cloud) = providers.cloud().filter(|_| server.provider == ProviderKind::Openstack) else {
        return error.into();
    };
    let hint = match &error {
        BootstrapError::NoSsh {
            host, seconds: Some(_), ..
        } if *host == server.name => cloud.why_silent(server),
        BootstrapError::LoginRefused { host, .. } if *host == server.name => format!(
            "Hoist has tried the user `{}`: set `user` in `x-openstack` to that of the image, or `private_key_file` \
             to the key that the server was created with",
            server.login.user.as_deref().unwrap_or_default()
        ),
        BootstrapError::ChangedHostKey { host, .. }
            if *host == server.name && cloud.exposed_host_key(server).is_some() =>
        {
            "the server has not taken its key from `user_data`: use an image with cloud-init, or `config_drive: true` \
             if the cloud has no metadata service; then delete the server, and run the same command again"
                .to_owned()
        }
        _ => return error.into(),
    };
    HostFailureCause::ServerLogin {
        error: Box::new(error),
        hint,
        console: cloud.console(server).await,
    }
}
