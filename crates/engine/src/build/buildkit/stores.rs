//! Defines the OCI layouts that the engine can use during a build. The engine learns a name for
//! each, but not its path.

use std::collections::HashMap;
use std::io;

use hoist_compose::model::NamedContext;

use super::layout::{self, DEFAULT_TAG, Layout};
use super::{Job, folders};
use crate::build::cache::Cache;
use crate::build::service_image::BuildEvent;
use crate::error::EngineError;

const LOCAL: &str = "local";

/// One layout of a build.
#[derive(Clone)]
pub(super) struct Store {
    pub(super) layout: Layout,
    /// The tag of the exported cache. The engine can write only if there is one.
    pub(super) export_tag: Option<String>,
}

/// The layouts of a build, and its settings with their names in place of paths.
#[derive(Default)]
pub(super) struct Stores {
    /// By the id that the engine uses.
    pub(super) by_id: HashMap<String, Store>,
    pub(super) cache_from: Vec<Cache>,
    pub(super) cache_to: Vec<Cache>,
    /// The sources of the contexts with `oci-layout://`, by the name of the context.
    pub(super) contexts: HashMap<String, String>,
}

impl Stores {
    pub(super) fn of(job: Job<'_>) -> Result<Stores, EngineError> {
        let mut stores = Stores::default();
        for text in &job.build.cache_from {
            let cache = stores.import(job, Cache::parse(text))?;
            stores.cache_from.extend(cache);
        }
        for text in &job.build.cache_to {
            let cache = stores.export(job, Cache::parse(text))?;
            stores.cache_to.push(cache);
        }
        for (index, (name, context)) in job.build.additional_contexts.iter().enumerate() {
            if let NamedContext::Layout(reference) = context {
                let source = stores.context(job, &folders::additional(index), reference)?;
                stores.contexts.insert(name.clone(), source);
            }
        }
        Ok(stores)
    }

    /// Returns `None` for a folder without a cache, which is normal before the first build.
    fn import(&mut self, job: Job<'_>, mut cache: Cache) -> Result<Option<Cache>, EngineError> {
        if cache.kind != LOCAL {
            return Ok(Some(cache));
        }
        let layout = self.add_cache(job, &mut cache, "src", None)?;
        if !cache.attributes.contains_key("digest") {
            match layout.resolve(cache.attributes.get("tag").map(String::as_str)) {
                Ok(digest) => cache.attributes.insert("digest".to_owned(), digest),
                Err(error) => {
                    let (image, path) = (job.image, layout.0.display());
                    let warning = format!("image `{image}`: `cache_from` finds no cache in {path}: {error}");
                    (job.report)(BuildEvent::Warning(warning));
                    return Ok(None);
                }
            };
        }
        Ok(Some(cache))
    }

    fn export(&mut self, job: Job<'_>, mut cache: Cache) -> Result<Cache, EngineError> {
        if cache.kind == LOCAL {
            let tag = cache.attributes.get("tag").map_or(DEFAULT_TAG, String::as_str);
            let tag = Some(tag.to_owned());
            let layout = self.add_cache(job, &mut cache, "dest", tag)?;
            layout.create().map_err(|error| unwritable(job, &layout, &error))?;
        }
        Ok(cache)
    }

    /// Adds the folder in the attribute `key`, and puts its name there.
    fn add_cache(
        &mut self,
        job: Job<'_>,
        cache: &mut Cache,
        key: &str,
        export_tag: Option<String>,
    ) -> Result<Layout, EngineError> {
        let name = format!("cache-{}", self.by_id.len());
        let path = cache.attributes.insert(key.to_owned(), name.clone());
        let Some(path) = path.filter(|path| !path.is_empty()) else {
            return Err(job.refused(
                format!("a cache of `type=local` has no `{key}`"),
                "write `type=local,src=FOLDER` in `cache_from`, and `type=local,dest=FOLDER` in `cache_to`",
            ));
        };
        let layout = Layout(job.inputs.directory.join(path));
        let store = Store {
            layout: layout.clone(),
            export_tag,
        };
        self.by_id.insert(format!("local:{name}"), store);
        Ok(layout)
    }

    fn context(&mut self, job: Job<'_>, name: &str, reference: &str) -> Result<String, EngineError> {
        let (path, tag, digest) = layout::split_reference(reference);
        let layout = Layout(job.inputs.directory.join(path));
        let digest = digest.map_or_else(|| layout.resolve(tag), |digest| Ok(digest.to_owned()));
        let digest = digest.map_err(|error| {
            job.refused(
                format!("the OCI layout {} cannot be read: {error}", layout.0.display()),
                "write `oci-layout://FOLDER:TAG` with a folder that has `index.json`, and one of the tags in that file",
            )
        })?;
        let export_tag = None;
        self.by_id.insert(format!("oci:{name}"), Store { layout, export_tag });
        Ok(format!("oci-layout://{name}@{digest}"))
    }

    /// Records the exported cache in the index of its folder. `answer` is that of the exporters.
    pub(super) fn tag_exports(&self, job: Job<'_>, answer: &HashMap<String, String>) -> Result<(), EngineError> {
        // With `ignore-error=true`, there may be no cache.
        let Some(descriptor) = answer.get("cache.manifest") else {
            return Ok(());
        };
        for Store { layout, export_tag } in self.by_id.values() {
            if let Some(tag) = export_tag {
                let tagged = layout.tag(tag, descriptor);
                tagged.map_err(|error| unwritable(job, layout, &error))?;
            }
        }
        Ok(())
    }
}

fn unwritable(job: Job<'_>, layout: &Layout, error: &io::Error) -> EngineError {
    job.refused(
        format!("the cache {} cannot be written: {error}", layout.0.display()),
        "check `dest` in `cache_to`",
    )
}
