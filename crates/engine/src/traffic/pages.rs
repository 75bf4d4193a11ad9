//! Stores a day of history in a ring of configs, `hoist-traffic-0` to `hoist-traffic-24`.
//!
//! Format 1: the label [`labels::TRAFFIC`] has a [`Page`] as JSON, compressed with zlib, in Base64. A page has what
//! an hour's writes have added. Each write changes one page with its cursors, and Swarm checks its version, so
//! that nothing counts twice. Pages are small because managers keep each write until their next snapshot.

use std::io::Read;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::{ZlibDecoder, ZlibEncoder};
use serde::{Deserialize, Serialize};

use super::samples::Cursors;
use super::{HOUR, History, Series};
use crate::api::objects::VersionedConfig;
use crate::error::{EngineError, unless_missing};
use crate::state::labels;
use crate::transport::connection::Engine;

/// The least seconds between two writes of the controller.
pub const PAUSE: i64 = 300;
const PAGES: u64 = 25;
const MOST_BYTES: usize = 38_000;
/// This bounds the memory of readers.
const MOST_VALUES: usize = 1500;

/// About an hour of history.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Page {
    /// The number of the pages before it.
    pub number: u64,
    /// The time of the last write to the page before, or else of its own first one.
    pub opened: i64,
    /// The number of all writes so far.
    pub writes: u64,
    /// The time of the last one.
    pub written: i64,
    /// The lines that this page and the earlier ones have.
    pub cursors: Cursors,
    /// Its part of the figures.
    pub history: History,
}

impl Page {
    /// Returns the next write, without figures. Its page depends only on this one, so two writers choose the same.
    pub fn next(&self, now: i64) -> Page {
        let (number, opened) = match self.written - self.opened {
            _ if self.writes == 0 => (0, now),
            HOUR.. => (self.number + 1, self.written),
            _ => (self.number, self.opened),
        };
        Page {
            number,
            opened,
            writes: self.writes + 1,
            written: now,
            cursors: self.cursors.clone(),
            history: History::default(),
        }
    }

    pub(crate) fn decode(text: &str) -> Option<Page> {
        let mut json = Vec::new();
        ZlibDecoder::new(&STANDARD.decode(text).ok()?[..])
            .take(1 << 20)
            .read_to_end(&mut json)
            .ok()?;
        serde_json::from_slice(&json).ok()
    }

    /// Widens the steps until the page fits. After that, the routes with the fewest requests go.
    pub(crate) fn encode(&mut self) -> std::io::Result<String> {
        let mut steps = [300, 900, HOUR].into_iter();
        loop {
            let History { routes, hosts, .. } = &self.history;
            let values = routes.values().map(Series::len).chain(hosts.values().map(Series::len));
            if values.sum::<usize>() <= MOST_VALUES {
                let mut bytes = Vec::new();
                ZlibEncoder::new(&serde_json::to_vec(self)?[..], flate2::Compression::default())
                    .read_to_end(&mut bytes)?;
                if bytes.len() * 4 / 3 <= MOST_BYTES {
                    return Ok(STANDARD.encode(bytes));
                }
            }
            if let Some(step) = steps.next() {
                let last = routes
                    .values()
                    .flat_map(Series::keys)
                    .chain(hosts.values().flat_map(Series::keys))
                    .max();
                self.history
                    .widen(step, 0..last.map_or(0, |time| time - time % step + step));
                continue;
            }
            let mut routes = Vec::from_iter(std::mem::take(&mut self.history.routes));
            if routes.is_empty() {
                return Err(std::io::Error::other("the pool has too many hosts"));
            }
            routes.sort_by_cached_key(|(_, series)| series.values().sum::<super::Counts>().requests());
            self.history.routes.extend(routes.split_off(routes.len().div_ceil(10)));
        }
    }

    fn of(config: &VersionedConfig) -> Option<Page> {
        Page::decode(config.labels.get(labels::TRAFFIC)?)
    }
}

impl Engine {
    /// Returns the pages, the oldest first, or a sentence for one that is damaged. Each is unpacked when it is needed.
    pub async fn traffic_pages(
        &self,
    ) -> Result<impl DoubleEndedIterator<Item = Result<Page, String>> + use<>, EngineError> {
        let mut all = self.versioned_configs(&[labels::TRAFFIC]).await?;
        all.sort_by(|one, other| other.is_older_than(one).cmp(&one.is_older_than(other)));
        let damaged = |name| format!("up to an hour of the traffic is missing: config `{name}` cannot be read");
        Ok(all
            .into_iter()
            .map(move |config| Page::of(&config).ok_or_else(|| damaged(config.id))))
    }

    /// Stores what is new since the write before. Returns false if another writer has made this write.
    /// A damaged page is replaced when its turn comes, like one from the day before.
    pub async fn store_traffic(&self, mut new: Page) -> Result<bool, EngineError> {
        let name = format!("hoist-traffic-{}", new.number % PAGES);
        let read = self.versioned_config(&name).await?;
        match read.as_ref().and_then(Page::of) {
            Some(former) if former.writes >= new.writes => return Ok(false),
            Some(former) if former.number == new.number => {
                let later = std::mem::replace(&mut new.history, former.history);
                new.history.join(later);
            }
            _ => {}
        }
        let text = new
            .encode()
            .map_err(|error| self.refused("store the traffic", None, &error.to_string()))?;
        self.write_labels(&name, &[(labels::TRAFFIC, &text)], read.as_ref())
            .await?;
        Ok(true)
    }

    /// Removes all pages.
    pub async fn forget_traffic(&self) -> Result<(), EngineError> {
        for config in self.configs(&[labels::TRAFFIC]).await? {
            unless_missing(self.remove_config(&config.id).await)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::traffic::Counts;

    #[test]
    fn page_of_too_many_routes_keeps_the_busiest() {
        let mut page = Page::default();
        page.history
            .routes
            .extend((1..=5000).map(|count| (count.to_string(), [(0, Counts([count; 15]))].into())));
        let text = page.encode().unwrap();
        let kept = Page::decode(&text).unwrap().history.routes;
        assert!(text.len() <= MOST_BYTES && kept.len() > 1000 && kept.contains_key("5000") && !kept.contains_key("1"));
    }
}
