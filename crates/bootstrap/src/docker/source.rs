//! Lets the new hosts of one command agree on the source of Docker. Engines of different sources can
//! be years apart, and some exchange no encrypted traffic.

use std::sync::OnceLock;

use tokio::sync::RwLock;

use crate::{BootstrapError, Install};

/// The source of Docker for all new hosts with `install: auto`.
#[derive(Debug, Default)]
pub struct DockerSource {
    agreed: OnceLock<Install>,
    /// Each host holds this for reading while it finds out what it can reach.
    asking: RwLock<()>,
}

impl DockerSource {
    /// Returns the agreed source. Until there is one, `ask` finds the choice of this host. Docker's own
    /// packages win if any host that asks meanwhile reaches them.
    pub(crate) async fn agree(
        &self,
        ask: impl Future<Output = Result<Install, BootstrapError>>,
    ) -> Result<Install, BootstrapError> {
        let asking = self.asking.read().await;
        let own = match self.agreed.get() {
            Some(agreed) => return Ok(*agreed),
            None => ask.await?,
        };
        if own == Install::DockerCe {
            return Ok(*self.agreed.get_or_init(|| own));
        }
        drop(asking);
        let _all_have_asked = self.asking.write().await;
        Ok(*self.agreed.get_or_init(|| own))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hosts_take_one_source_whichever_answers_first() {
        use Install::{Distro, DockerCe};
        for (first, second, agreed) in [
            (Distro, DockerCe, DockerCe),
            (DockerCe, Distro, DockerCe),
            (Distro, Distro, Distro),
        ] {
            let source = DockerSource::default();
            let host = |seconds, own| {
                source.agree(async move {
                    tokio::time::sleep(Duration::from_secs(seconds)).await;
                    Ok(own)
                })
            };
            assert_eq!(
                tokio::try_join!(host(1, first), host(6, second)).unwrap(),
                (agreed, agreed)
            );
            assert_eq!(host(0, DockerCe).await.unwrap(), agreed);
        }
    }
}
