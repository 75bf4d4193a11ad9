//! Orders the certificates that are missing or due.

use std::rc::Rc;

use futures_util::{StreamExt, stream};

use crate::ca::{Ca, OrderError};
use crate::dns::Zones;
use crate::dns::challenges::Place;
use crate::self_check::{self, Sight};
use crate::{Failure, now, record, schedule};
use hoist_engine::acme::{Attempts, Certificate, Store, Wanted};
use hoist_engine::alerts::Receivers;
use hoist_engine::error::cause_chain;
use hoist_engine::{Engine, EngineError};

const ORDERS_AT_ONCE: usize = 4;
/// Seconds between two self-checks of a name.
const CHECK_INTERVAL: i64 = 15;
/// The least and the most seconds between two questions about the window of a renewal.
const WINDOW_INTERVAL: (u64, u64) = (3600, 24 * 3600);

pub(crate) struct Renewals<'a> {
    engine: &'a Engine,
    names: Vec<Name<'a>>,
}

/// A host name, with what the controller may forget about it.
struct Name<'a> {
    name: String,
    wanted: &'a Wanted,
    zones: &'a Zones,
    ca: Rc<Ca>,
    /// The last self-check, and its time.
    sight: Option<((Sight, Option<Place<'a>>), i64)>,
    window: Window,
}

/// The CA's advice for the certificate in a secret.
#[derive(Default)]
struct Window {
    secret: String,
    suggested: Option<i64>,
    ask_again: i64,
}

impl<'a> Renewals<'a> {
    pub(crate) fn new(
        engine: &'a Engine,
        wanted: &'a [Wanted],
        receivers: &[Receivers],
        zones: &'a Zones,
    ) -> Result<Self, Failure> {
        let mut all = Vec::new();
        for wanted @ Wanted { issuer, names } in wanted {
            let external = receivers
                .iter()
                .flat_map(|own| &own.external_account)
                .find(|own| own.directory == issuer.directory);
            let ca = Rc::new(Ca::new(issuer, external.cloned())?);
            all.extend(names.iter().map(|name| Name {
                name: name.clone(),
                wanted,
                zones,
                ca: Rc::clone(&ca),
                sight: None,
                window: Window::default(),
            }));
        }
        Ok(Renewals { engine, names: all })
    }

    /// Returns whether there may be new certificates.
    pub(crate) async fn order_due(&mut self, store: &Store) -> bool {
        let mut names = Vec::from_iter(&mut self.names);
        // The others get the certificate of their wildcard.
        names.retain(|own| store.attempts_for(&own.name, own.wanted).name == own.name);
        let asking = stream::iter(&mut names).for_each_concurrent(ORDERS_AT_ONCE, |name| name.ask_for_window(store));
        asking.await;
        let begins = |name: &Name| name.is_due(store) && name.attempts(store).error.is_none();
        let is_batch = names.iter().any(|name| begins(name));
        let joins = |name: &Name| name.current(store).is_some_and(|own| schedule::joins_batch(own, now()));
        let due = Vec::from_iter(
            names
                .into_iter()
                .filter(|name| name.is_due(store) || (is_batch && joins(name))),
        );
        let has_work = !due.is_empty();
        let ordering = stream::iter(due).for_each_concurrent(ORDERS_AT_ONCE, async |name| {
            if let Err(error) = name.attempt(self.engine, store).await {
                tracing::warn!("{}: {}", name.name, cause_chain(&error));
            }
        });
        ordering.await;
        has_work
    }
}

impl<'z> Name<'z> {
    fn attempts(&self, store: &Store) -> Attempts {
        store.attempts(&self.name, &self.ca.issuer.directory)
    }

    /// Returns the newest certificate from this name's CA.
    fn current<'a>(&self, store: &'a Store) -> Option<&'a Certificate> {
        store.current(&self.name, &self.ca.issuer.directory)
    }

    fn is_due(&self, store: &Store) -> bool {
        let attempts = self.attempts(store);
        let has_begun = attempts.order.is_some() || attempts.error.is_some();
        has_begun
            || self
                .current(store)
                .is_none_or(|own| now() >= schedule::renewal(own, self.window.suggested))
    }

    async fn ask_for_window(&mut self, store: &Store) {
        let is_unknown = |own: &&Certificate| own.secret != self.window.secret || now() >= self.window.ask_again;
        let Some(current) = self.current(store).filter(is_unknown) else {
            return;
        };
        let (suggested, pause) = self.ca.suggested_time(current).await.unzip();
        let pause = pause
            .unwrap_or_default()
            .as_secs()
            .clamp(WINDOW_INTERVAL.0, WINDOW_INTERVAL.1);
        self.window = Window {
            secret: current.secret.clone(),
            suggested,
            ask_again: now().saturating_add_unsigned(pause),
        };
    }

    async fn sight(&mut self, store: &Store) -> (Sight, Option<Place<'z>>) {
        if let Some((sight, _)) = self.sight.as_ref().filter(|(_, time)| now() - time < CHECK_INTERVAL) {
            return sight.clone();
        }
        let sight = self_check::of(&self.name, store.thumbprint.as_deref().unwrap_or_default(), self.zones).await;
        self.sight.insert((sight, now())).0.clone()
    }

    async fn attempt(&mut self, engine: &Engine, store: &Store) -> Result<(), EngineError> {
        let (mut attempts, mut version) = (self.attempts(store), store.version(&self.name));
        let (current, (sight, place)) = (self.current(store), self.sight(store).await);
        if sight.is_wrong && current.is_none() && attempts.error.is_none() && attempts.order.is_none() {
            tracing::warn!("{}: {}", self.name, sight.text);
            schedule::await_dns(&mut attempts, &sight, now());
            return engine.store_attempts(&attempts, version.as_ref()).await.map(drop);
        }
        if !schedule::may_order(&attempts, &sight, now()) {
            return Ok(());
        }
        let place = place.filter(|_| !schedule::tries_http(&attempts));
        let mut order = async || -> Result<Result<_, OrderError>, EngineError> {
            if place.is_none() && self.name.starts_with('*') {
                return Ok(Err(OrderError::NoPlace(sight.text.clone())));
            }
            if attempts.order.is_none() {
                match self.ca.begin(&self.name, current).await {
                    Ok(url) => (attempts.order, attempts.next) = (Some(url), 0),
                    Err(error) => return Ok(Err(error)),
                }
                // Of two controllers, only one gets past this with its own order.
                version = Some(engine.store_attempts(&attempts, version.as_ref()).await?);
            }
            Ok(self
                .ca
                .finish(
                    &self.name,
                    attempts.order.as_deref().unwrap_or_default(),
                    engine,
                    place.as_ref(),
                )
                .await)
        };
        let result = match order().await? {
            Ok(certificate) => {
                certificate.store(engine).await?;
                attempts = self.attempts(&Store::default());
                "succeeded"
            }
            Err(error) => {
                tracing::warn!("{}: {error}", self.name);
                schedule::after_failure(&mut attempts, &error, &sight, current.map(|own| own.expires), now());
                attempts.next = attempts.next.max(self.ca.after_failure().await);
                "failed"
            }
        };
        engine.store_attempts(&attempts, version.as_ref()).await?;
        // Repeated failures would push the operators' records out.
        if attempts.failures <= 1 {
            record(engine, format!("order a certificate for {}", self.name), result).await;
        }
        Ok(())
    }
}
