//! Translates a Heat template to a Compose file: servers and networks become hosts, containers
//! become services.
//!
//! `template.rs` and `functions.rs` read the template language, and `types.rs` lists the properties
//! of all resource types. The other files translate the resources that they are named after.

mod aws;
mod conditions;
mod containers;
mod functions;
mod graph;
mod hidden;
mod nested;
mod networks;
mod older;
mod other_types;
mod outputs;
mod parameters;
mod ports;
mod render;
mod security;
mod servers;
mod template;
mod translator;
mod types;
mod user_data;
mod volumes;

use super::conversion::Conversion;
use hoist_compose::load::FileReader;
use hoist_compose::tree::Node;

pub(crate) use hidden::without_secrets;
use template::HeatTemplate;
pub(crate) use template::is_environment;
use translator::Translator;

/// Translates the template among the documents. The other documents are its environment files.
pub(crate) fn translate(documents: &[Node], read: &FileReader<'_>, conversion: &mut Conversion) {
    let Some(mut template) = HeatTemplate::read(documents, conversion) else {
        return;
    };
    aws::rename(&mut template, conversion);
    nested::expand(&mut template, read, conversion);
    graph::check(&template, conversion);
    if !conversion.errors.is_empty() {
        return;
    }
    conditions::apply(&mut template, conversion);
    let mut translator = Translator::new(&template, read, conversion);
    servers::translate(&mut translator);
    containers::translate(&mut translator);
    security::translate(&mut translator);
    volumes::translate(&mut translator);
    translator.untouched();
    outputs::translate(&mut translator);
    parameters::translate(&mut translator);
    translator.refuse_empty_output();
}

#[cfg(test)]
pub(crate) use types::TYPES;
