//! Takes back the files that a failed release has changed on the hosts.
//!
//! The hosts have only one copy of a source. So the command holds what it replaces or deletes, until it ends.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;

use super::checkout::Checkout;
use super::manifest::{Changes, Manifest};
use super::{MirrorUpdate, with_copy};
use crate::error::StepError;
use crate::step_context::StepContext;
use crate::step_context::started::FormerCopy;
use hoist_engine::local_files::below;
use hoist_plan::resources::project_files::TREE;

/// With more files than this, it is usually quicker to read their whole source.
const MOST_SINGLE_READS: usize = 50;

impl MirrorUpdate<'_> {
    /// Reads what `changes` would replace or delete, if the command goes back after a failure.
    pub(super) async fn hold_former(&self, manifest: &Manifest, changes: &Changes) -> Result<(), StepError> {
        let is_new = !manifest
            .versions
            .keys()
            .any(|source| self.name.starts_with(source) || source.starts_with(self.name));
        if !self.context.goes_back || is_new {
            return Ok(());
        }
        let old = changes.keys().filter(|name| manifest.entries.contains_key(*name));
        let old: BTreeSet<PathBuf> = old.map(|name| below(TREE, name)).collect();
        let whole = below(TREE, self.name);
        let reads_all = old.len() > MOST_SINGLE_READS && !manifest.may_hold_data(self.name);
        let files = self.folder.excerpt(&old, reads_all.then_some(&whole)).await?;
        let mut former = FormerCopy {
            host: self.engine.name.clone(),
            reverse: Changes::new(),
            versions: manifest.versions.clone(),
            files,
        };
        for name in changes.keys() {
            let mut entry = manifest.entries.get(name).cloned();
            if entry.take_if(|_| !former.files.has(&below(TREE, name))).is_some() {
                former.versions.clear();
            }
            // An interrupted run may have written it, so that the next one has to write it again.
            if let Some(entry) = &mut entry
                && manifest.pending.contains_key(name)
            {
                entry.content.clear();
            }
            former.reverse.insert(name.clone(), entry);
        }
        let source = below(self.parent, self.name);
        self.context
            .started
            .files
            .lock()
            .entry(source)
            .or_default()
            .push(former);
        Ok(())
    }

    /// Like an update, it changes nothing if a container has written one of the files since.
    async fn take_back(&self, former: FormerCopy) -> Result<(), StepError> {
        let mut manifest = Manifest::read(self.folder).await?;
        let kept_folders = self.check(&manifest, &former.reverse).await?;
        self.begin(&mut manifest, &former.reverse, &kept_folders).await?;
        self.folder.put_back(former.files).await?;
        for (name, entry) in former.reverse {
            manifest.pending.remove(&name);
            match entry {
                Some(entry) => manifest.entries.insert(name, entry),
                None => manifest.entries.remove(&name),
            };
        }
        manifest.versions.extend(former.versions);
        Ok(manifest.write(self.folder).await?)
    }
}

/// Gives the hosts their former copies of a source.
pub(crate) async fn take_back(context: &StepContext, name: &Path, copies: Vec<FormerCopy>) -> Result<(), StepError> {
    let Some(source) = context.contents.sources.get(name) else {
        return Ok(());
    };
    let checkout = &Checkout::of(context, name, source);
    let returns = copies.into_iter().map(|former| async move {
        let engine = context.engine(&former.host)?;
        let work = async |copy: MirrorUpdate<'_>| copy.take_back(former).await;
        with_copy(context, engine, name, source, checkout, work).await
    });
    join_all(returns).await.into_iter().collect()
}
