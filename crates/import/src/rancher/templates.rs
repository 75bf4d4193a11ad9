//! Renders the files of a stack that are Go templates, with the values that Rancher provides.
//!
//! A value that is unknown or secret is rendered as its variable, `${NAME}`.

mod functions;
mod limits;
mod program;
mod rendered;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use gotmpl::{Value, tmap};

use crate::conversion::Conversion;
use hoist_compose::parse::ForeignYaml;
use hoist_compose::source::{Diagnostic, Source};
use hoist_compose::tree::Node;

use super::affinity::PROJECT;
use super::questions::{answers_of, as_written, catalogue, questions};
use program::Program;

/// The values for the templates of a stack.
#[derive(Clone, Default)]
pub(crate) struct Renderer {
    /// Answers by variable. `None` if the user sets the variable later.
    answers: BTreeMap<String, Option<String>>,
    /// Version of the catalogue entry.
    version: String,
    /// Variables that the rendered templates have used.
    pub used: BTreeSet<String>,
}

impl Renderer {
    /// Collects the answers from a file, and from the questions in the documents.
    pub(crate) fn new(documents: &[Node], file: Option<&(PathBuf, String)>) -> Self {
        // The translation reads questions and answers again, and reports their errors.
        let unreported = &mut Conversion::default();
        let given = file.map(|file| answers_of(file, unreported)).unwrap_or_default();
        let mut answers: BTreeMap<_, _> = given
            .iter()
            .map(|(name, (text, _))| (name.clone(), Some(text.clone())))
            .collect();
        for question in documents.iter().flat_map(|document| questions(document, unreported)) {
            let given = given.get(&question.variable).map(|(text, _)| text.clone());
            let default = Some(question.default.unwrap_or_default());
            let answer = given.or(default.filter(|text| !(text.is_empty() && question.required)));
            answers.insert(question.variable, answer);
        }
        let version = documents
            .iter()
            .find_map(|document| as_written(catalogue(document)?.get("version")?));
        let mut renderer = Renderer {
            answers,
            version: version.unwrap_or_default(),
            used: BTreeSet::new(),
        };
        renderer.hide_passwords(documents);
        renderer
    }

    /// Forgets the answers to the documents' questions for passwords. Returns whether there were any.
    pub(crate) fn hide_passwords(&mut self, documents: &[Node]) -> bool {
        let asked = documents
            .iter()
            .flat_map(|document| questions(document, &mut Conversion::default()));
        let hidden = asked.filter(|question| question.secret).filter_map(|question| {
            self.answers
                .get_mut(&question.variable)?
                .take_if(|text| !text.is_empty())
        });
        hidden.count() > 0
    }

    /// Renders a template and parses the result. All locations refer to the template.
    pub(crate) fn parse(
        &mut self,
        source: &Arc<Source>,
        conversion: &mut Conversion,
    ) -> Result<ForeignYaml, Box<Diagnostic>> {
        let program = Program::parse(source)?;
        let rendered = program.execute(&self.data(&program))?;
        let executed = rendered.executed();
        let mut remarks = program.remarks;
        for found in program
            .uses
            .into_iter()
            .filter(|found| executed.contains(&found.action.start))
        {
            let name = &found.name;
            let why = match (found.object.as_str(), self.answers.get(name)) {
                _ if found.only_prints => None,
                ("Values", None) => Some(format!(
                    "`{name}` has neither a question nor an answer, so the template uses an empty text: set it in a \
                     file for `--answers`"
                )),
                ("Values", Some(None)) => Some(format!(
                    "`{name}` has no answer or is a password, so the template computes with the text `${{{name}}}`: \
                     check the result"
                )),
                ("Stack", _) if name == "Name" => Some(format!(
                    "the name of the stack is unknown, so the template computes with the text `{PROJECT}`: check the \
                     result"
                )),
                ("Values" | "Stack" | "Release", _) => None,
                (object, _) => Some(format!(
                    "only Rancher knows `.{object}.{name}`, so the template computes without a value: check the result"
                )),
            };
            remarks.extend(why.map(|why| (why, found.action)));
            if found.object == "Values" {
                self.used.insert(found.name);
            }
        }
        for action in &rendered.without_value {
            let why = "a template action has no value and yields `<no value>`: replace this text in the output";
            remarks.push((why.to_owned(), action.clone()));
        }
        for (text, action) in remarks {
            conversion.warn(Vec::new(), &text, &action);
        }
        rendered.parse()
    }

    fn data(&self, program: &Program) -> Value {
        let mut answers = self.answers.clone();
        let of_values = program.uses.iter().filter(|found| found.object == "Values");
        for found in of_values.filter(|found| !self.answers.contains_key(&found.name)) {
            let answer = answers.entry(found.name.clone()).or_default();
            if !found.only_prints {
                *answer = Some(String::new());
            }
        }
        let values = answers.into_iter().map(|(name, answer)| {
            let text = answer.unwrap_or_else(|| format!("${{{name}}}"));
            (name.into(), Value::String(text.into()))
        });
        tmap! {
            "Values" => Value::Map(Arc::new(values.collect())),
            "Stack" => tmap! { "Name" => PROJECT, "Version" => self.version.as_str(), "PreviousVersion" => "" },
            "Release" => tmap! { "Version" => self.version.as_str(), "PreviousVersion" => "" },
        }
    }
}
