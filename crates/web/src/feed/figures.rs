//! Reads the figures of routes and hosts. All pages need them for their problems, and some draw them.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;
use tokio::time::sleep;

use super::{Feed, PAUSE, text};
use crate::board::Topic;
use crate::traffic;
use hoist_deploy::state::revisions::Revisions;
use hoist_engine::error::cause_chain;
use hoist_engine::traffic::{DAY, Figures, HOUR};

const INTERVAL: Duration = Duration::from_secs(10);

impl Feed<'_> {
    pub(super) async fn read_figures(&self) {
        loop {
            let sources = self
                .pool()
                .ok()
                .and_then(|pool| self.overview.borrow().as_ref()?.traffic_sources(&pool));
            let Some(engines) = sources else {
                self.figures.send_if_modified(|own| own.take().is_some());
                sleep(PAUSE / 4).await;
                continue;
            };
            // Starting anew drops what is older than a day.
            let known = self
                .figures
                .borrow()
                .clone()
                .and_then(Result::ok)
                .filter(|own| own.now - own.since < DAY + 2 * HOUR);
            let read = match known {
                Some(mut own) => {
                    own.update(&engines, |_| ()).await;
                    Ok(own)
                }
                None => Figures::read(&engines, DAY).await.map_err(|error| cause_chain(&error)),
            };
            self.figures.send_replace(Some(read));
            sleep(INTERVAL).await;
        }
    }

    pub(super) async fn draw_traffic(&self) {
        let mut figures = self.figures.subscribe();
        loop {
            self.board.put(&Topic::Traffic, self.charts().await);
            let _never_closed = figures.changed().await;
        }
    }

    async fn charts(&self) -> Result<Value, String> {
        let mut names = Vec::from_iter(
            self.overview
                .borrow()
                .iter()
                .flat_map(|all| &all.projects)
                .map(|own| own.summary.project.clone()),
        );
        names.retain(|_| self.figures.borrow().is_some());
        let mut revisions = BTreeMap::new();
        for name in names {
            let all = Revisions::of(&name, self.operator, &self.pool()?.engines)
                .all()
                .await
                .map_err(text)?;
            revisions.insert(name, all);
        }
        let (figures, overview) = (self.figures.borrow(), self.overview.borrow());
        Ok(figures
            .as_ref()
            .map(Result::as_ref)
            .transpose()?
            .zip(overview.as_ref())
            .map(|(figures, overview)| traffic::charts(figures, overview, &revisions))
            .into())
    }
}
