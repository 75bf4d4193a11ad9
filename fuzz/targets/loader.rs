//! Fuzzes the whole loader: merged, extended and included files, variables, and the output of
//! findings. It runs once with all stages and once with all optional stages disabled.
//!
//! The loader must return without a panic. Every reported location must be inside its text, and the
//! JSON output must be valid.
#![no_main]

use std::io;
use std::path::{Path, PathBuf};

use hoist_compose::{Diagnostic, LoadRequest, Stages, service_hash, variables};
use hoist_fuzz::case::ConformanceCase;
use hoist_fuzz::ui::diagnostics;
use libfuzzer_sys::fuzz_target;

const FOLDER: &str = "/srv/project";

fuzz_target!(|text: &str| {
    // The parser rejects a case without an expected result, so the target adds an empty one.
    let Ok(case) = ConformanceCase::parse(&format!("{text}\n-- printed --\n")) else {
        return;
    };
    let read = |path: &Path| match case.files.iter().find(|(name, _)| Path::new(FOLDER).join(name) == path) {
        Some((_, content)) => Ok(content.clone()),
        None => Err(io::Error::from(io::ErrorKind::NotFound)),
    };
    let files = asked(&case).filter_map(|name| {
        let (_, content) = case.files.iter().find(|(other, _)| *other == name)?;
        Some((PathBuf::from(name), String::from_utf8(content.clone()).ok()?))
    });
    let mut request = LoadRequest {
        files: files.collect(),
        directory: PathBuf::from(FOLDER),
        name: None,
        environment: case.environment.clone(),
        profiles: after("--profile", &case.arguments).collect(),
        services: Vec::new(),
        stages: Stages::default(),
        read: &read,
    };
    match hoist_compose::load(&request) {
        Ok(loaded) => {
            let notices = loaded.notices();
            diagnostics::check(&notices);
            // Same as with `--strict`.
            diagnostics::check(&notices.into_iter().map(Diagnostic::as_error).collect::<Vec<_>>());
            // The YAML output equals that of docker compose in every byte, and YAML parsers cannot
            // always read it.
            drop(loaded.canonical.yaml());
            let printed = loaded.canonical.json();
            let read = serde_json::from_str::<serde_json::Value>(&printed);
            assert!(read.is_ok(), "{read:?} in {printed}");
            for name in loaded.project.services.keys() {
                let service = loaded
                    .canonical
                    .service(name)
                    .expect("a service of the project is printed");
                drop(service_hash::hash(&service, None));
            }
        }
        Err(found) => diagnostics::check(&found),
    }
    request.stages = Stages {
        interpolation: false,
        normalization: false,
        path_resolution: false,
        environment_resolution: false,
        consistency: false,
        container_names: false,
        unused_left_out: false,
        unnamed_left_out: true,
        env_files_required: true,
        all_attributes_listed: false,
        only_reads_backups: false,
    };
    match hoist_compose::load_model(&request) {
        Ok(model) => {
            drop((model.yaml(), model.json()));
            drop(variables::of(&model.data()));
        }
        Err(found) => diagnostics::check(&found),
    }
    drop(hoist_compose::load(&request));
});

/// Returns the files to merge: those after `-f`, or else the default files.
fn asked(case: &ConformanceCase) -> impl Iterator<Item = String> {
    let named: Vec<String> = after("-f", &case.arguments).collect();
    let usual = ["compose.yaml", "compose.override.yaml"];
    let usual = usual.iter().filter(|_| named.is_empty()).map(|name| (*name).to_owned());
    usual.collect::<Vec<_>>().into_iter().chain(named)
}

fn after(flag: &str, arguments: &[String]) -> impl Iterator<Item = String> {
    let pairs = arguments.windows(2).filter(move |pair| pair[0] == flag);
    pairs.map(|pair| pair[1].clone())
}
