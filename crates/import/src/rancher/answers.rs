//! Answers the questions of a Rancher catalogue from a file of answers, or with their defaults.
//!
//! If the output can contain the variable, `${NAME}` becomes `${NAME:-answer}`. If the value
//! determines the structure of the output (the name of a volume, the port of a balancer), the
//! answer replaces the variable everywhere.

use std::collections::BTreeSet;
use std::path::PathBuf;

use indexmap::IndexMap;

use crate::conversion::Conversion;
use crate::variables;
use hoist_compose::interpolate::{self, Expression};
use hoist_compose::source::{Diagnostic, Place};
use hoist_compose::tree::{Node, Value};

use super::questions::{Question, answers_of, questions};
use super::{mounts, values};

/// The variables of a stack and their answers.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    known: IndexMap<String, CatalogueAnswer>,
    /// Variables that their answers replace.
    fixed: BTreeSet<String>,
    /// Variables that occur in the files.
    used: BTreeSet<String>,
}

#[derive(Debug)]
enum CatalogueAnswer {
    Text(String),
    /// There is no answer, so the user must set the variable. Contains the description for the
    /// user.
    Open(String),
}

impl Answers {
    /// Reads the questions of the documents, and the file of answers. `rendered` has the variables
    /// that template actions have used.
    pub(crate) fn read(
        documents: &[Node],
        file: Option<&(PathBuf, String)>,
        rendered: &BTreeSet<String>,
        conversion: &mut Conversion,
    ) -> Answers {
        let given = file.map(|file| answers_of(file, conversion)).unwrap_or_default();
        let mut answers = Answers::default();
        for document in documents {
            answers.collect_variables(document);
        }
        let asked: Vec<Question> = documents
            .iter()
            .flat_map(|document| questions(document, conversion))
            .collect();
        answers.used.extend(rendered.iter().cloned());
        let secrets = asked.iter().filter(|question| question.secret);
        let secrets: BTreeSet<String> = secrets.map(|question| question.variable.clone()).collect();
        answers.fixed.extend(rendered.difference(&secrets).cloned());
        for mut question in asked {
            // Several questions can have the same variable.
            question.secret = secrets.contains(&question.variable);
            let given = given.get(&question.variable);
            answers.ask(&question, given, conversion);
        }
        for document in documents {
            answers.warn_of_braces(document, conversion);
        }
        for (name, (text, place)) in &given {
            if answers.known.contains_key(name) {
                continue;
            }
            if !answers.used.contains(name) {
                let message = format!("the answer `{name}` is unused: no question and no variable has this name");
                conversion.warnings.push(Diagnostic::warning(message, place.clone()));
            }
            answers.known.insert(name.clone(), CatalogueAnswer::Text(text.clone()));
        }
        for (name, answer) in &answers.known {
            // The default of a variable cannot safely contain these characters.
            if matches!(answer, CatalogueAnswer::Text(text) if text.contains(['{', '}', '$', '\n', '\r'])) {
                answers.fixed.insert(name.clone());
            }
        }
        answers
    }

    fn ask(&mut self, question: &Question, given: Option<&(String, Option<Place>)>, conversion: &mut Conversion) {
        let name = &question.variable;
        let variable = variable_of(name);
        let mut line = format!(
            "{variable} is the answer to `{}`",
            question.label.as_ref().unwrap_or(name)
        );
        let words = question.description.iter().flat_map(|text| text.split_whitespace());
        let words = words.collect::<Vec<_>>().join(" ");
        if !words.is_empty() {
            line = format!("{line}: {words}");
        }
        if !question.options.is_empty() {
            line = format!("{line} (one of {})", question.options.join(", "));
        }
        line.extend(question.rest.iter().map(|rest| format!(" ({rest})")));
        let what = question.label.as_ref().unwrap_or(name).clone();
        let answer = match (given, &question.default) {
            (Some(_), _) if question.secret => {
                let message = format!("the answer to `{name}` is a password, which Hoist does not write to the output");
                let hint = format!("set `{variable}` in the environment or in `.env`");
                // Without a place: the warning would show the line with the password.
                conversion.warnings.push(Diagnostic::warning(message, None).hint(hint));
                line.push_str(" (a password, must be set)");
                CatalogueAnswer::Open(what)
            }
            (Some((text, place)), _) => {
                if !question.options.is_empty() && !question.options.contains(text) {
                    let message = format!("the answer to `{name}` is not one of the question's options");
                    let hint = format!("use one of {}", question.options.join(", "));
                    conversion
                        .warnings
                        .push(Diagnostic::warning(message, place.clone()).hint(hint));
                }
                CatalogueAnswer::Text(text.clone())
            }
            (None, Some(default)) if !default.is_empty() || !question.required => {
                if question.secret && !default.is_empty() {
                    let message = format!("the password `{name}` has the default of the catalogue, which is public");
                    let hint = format!("set `{variable}` in the environment or in `.env`");
                    conversion
                        .warnings
                        .push(Diagnostic::warning(message, Some(question.place.clone())).hint(hint));
                    line.push_str(" (a password with a public default: set another one)");
                }
                CatalogueAnswer::Text(default.clone())
            }
            (None, _) if question.required => {
                let message = format!("the question `{name}` requires an answer and has no default");
                // The structure of the output depends on this answer, so the user cannot set it
                // later.
                let (hint, note) = match self.fixed.contains(name) {
                    true => (
                        "answer it in a file for `--answers`".to_owned(),
                        " (requires an answer: use `--answers`)",
                    ),
                    false => (
                        format!(
                            "set `{variable}` in the environment or in `.env`, or answer it in a file for `--answers`"
                        ),
                        " (must be set)",
                    ),
                };
                conversion
                    .warnings
                    .push(Diagnostic::warning(message, Some(question.place.clone())).hint(hint));
                line.push_str(note);
                CatalogueAnswer::Open(what)
            }
            (None, _) => CatalogueAnswer::Text(String::new()),
        };
        if !self.used.contains(name) {
            line.push_str(" (unused)");
        } else if self.fixed.contains(name) && matches!(answer, CatalogueAnswer::Text(_)) {
            line.push_str(" (fixed in the output: to change it, import again with `--answers`)");
        }
        conversion.head.push(line);
        self.known.insert(name.clone(), answer);
    }

    /// Warns about `{{ NAME }}` if a question has this name, because it is not a variable.
    fn warn_of_braces(&self, node: &Node, conversion: &mut Conversion) {
        match &node.value {
            Value::Text(text) => {
                let inside = text.split("{{").skip(1).filter_map(|rest| rest.split_once("}}"));
                for name in inside
                    .map(|(inside, _)| inside.trim())
                    .filter(|name| self.known.contains_key(*name))
                {
                    let message = format!("`{{{{ {name} }}}}` is not replaced, although there is a question `{name}`");
                    let hint = format!("use `${{{name}}}` to insert the answer");
                    let found = Diagnostic::warning(message, Some(node.place.clone())).hint(hint);
                    conversion.warnings.push(found);
                }
            }
            Value::List(list) => list.iter().for_each(|item| self.warn_of_braces(item, conversion)),
            Value::Map(mapping) => {
                let stack = mapping.iter().filter(|(key, _)| !key.ends_with("catalog"));
                stack.for_each(|(_, entry)| self.warn_of_braces(&entry.value, conversion));
            }
            _ => {}
        }
    }

    /// Collects the variables of a file, and those that determine the structure of the output.
    fn collect_variables(&mut self, document: &Node) {
        self.note(document, false);
        for section in ["volumes", "networks", "secrets"] {
            for (_, entry) in document.get(section).and_then(Node::as_map).into_iter().flatten() {
                for key in ["external", "internal", "per_container"] {
                    entry.value.get(key).iter().for_each(|node| self.note(node, true));
                }
            }
        }
        for (_, service) in super::services_of(document).unwrap_or_default() {
            let image = service.value.get("image").and_then(values::text).unwrap_or_default();
            let balancer = values::repository(&image).starts_with("rancher/l")
                || ["lb_config", "load_balancer_config"]
                    .iter()
                    .any(|key| service.value.get(key).is_some());
            for (key, entry) in service.value.as_map().into_iter().flatten() {
                match key.as_str() {
                    "health_check" if !balancer => {
                        for (key, entry) in entry.value.as_map().into_iter().flatten() {
                            self.note(&entry.value, key != "port");
                        }
                    }
                    _ if balancer || deciding(key) => self.note(&entry.value, true),
                    "volumes" => {
                        for mount in values::texts(&entry.value, ':') {
                            self.note_text(mounts::parts(&mount).0, true);
                        }
                    }
                    "labels" => self.note_labels(&entry.value),
                    _ => {}
                }
            }
        }
    }

    /// Collects the variables of labels. Values of Rancher's labels must be known for the
    /// translation, except those that Hoist's loader reads itself.
    fn note_labels(&mut self, labels: &Node) {
        for (key, value) in values::pairs(labels) {
            let read = key.starts_with(super::affinity::RULE) || key == super::affinity::GLOBAL;
            self.note_text(&key, true);
            self.note_text(&value, key.starts_with("io.rancher.") && !read);
        }
    }

    fn note(&mut self, node: &Node, fixed: bool) {
        match &node.value {
            Value::Text(text) => self.note_text(text, fixed),
            Value::List(list) => list.iter().for_each(|item| self.note(item, fixed)),
            Value::Map(mapping) => {
                for (key, entry) in mapping.iter() {
                    // Compose does not replace variables in keys.
                    self.note_text(key, true);
                    self.note(&entry.value, fixed);
                }
            }
            _ => {}
        }
    }

    fn note_text(&mut self, text: &str, fixed: bool) {
        let braced = text.split("${").skip(1).filter_map(|rest| rest.split_once('}'));
        for (name, _) in braced.filter(|(name, _)| name.contains(UNUSUAL)) {
            self.used.insert(name.to_owned());
            self.fixed.extend(fixed.then(|| name.to_owned()));
        }
        for expression in interpolate::expressions(text) {
            self.used.insert(expression.name.to_owned());
            // `${NAME:+word}` depends on whether there is an answer. A default cannot express that.
            if fixed || expression.operator == "+" {
                self.fixed.insert(expression.name.to_owned());
            }
            self.note_text(expression.word, fixed);
            self.note_text(expression.behind, fixed);
        }
    }

    /// Inserts the answers into a document.
    pub(crate) fn fill(&self, node: &mut Node) {
        match &mut node.value {
            Value::Text(text) => *text = self.filled(text),
            Value::List(list) => list.iter_mut().for_each(|item| self.fill(item)),
            Value::Map(mapping) => {
                for (key, mut entry) in std::mem::take(&mut **mapping) {
                    self.fill(&mut entry.value);
                    mapping.insert(self.filled(&key), entry);
                }
            }
            _ => {}
        }
    }

    /// Returns the text with the answers inserted.
    pub(crate) fn filled(&self, text: &str) -> String {
        let mut output = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(dollar) = rest.find('$') {
            output.push_str(&rest[..dollar]);
            let form = &rest[dollar..];
            let length = variables::length(form);
            match interpolate::expressions(&form[..length]).as_slice() {
                _ if let Some(answer) = self.with_unusual_name(&form[..length]) => output.push_str(&answer),
                [expression] => output.push_str(&self.expression(expression, &form[..length])),
                _ => output.push_str(&form[..length]),
            }
            rest = &form[length..];
        }
        output + rest
    }

    /// Returns the answer to a question whose name Compose does not allow for a variable. Compose
    /// would read `${db-name}` as the variable `db` with the default `name`.
    fn with_unusual_name(&self, written: &str) -> Option<String> {
        let name = written.strip_circumfix("${", '}')?;
        let variable = variable_of(name);
        Some(match self.known.get(name).filter(|_| name.contains(UNUSUAL))? {
            CatalogueAnswer::Text(text) if self.fixed.contains(name) => text.replace('$', "$$"),
            CatalogueAnswer::Text(text) => format!("${{{variable}:-{text}}}"),
            CatalogueAnswer::Open(what) => required(&variable, what),
        })
    }

    fn expression(&self, expression: &Expression<'_>, written: &str) -> String {
        let known = self.known.get(expression.name);
        let strict = written[2..].starts_with(&format!("{}:", expression.name));
        let colon = if strict { ":" } else { "" };
        let word = self.filled(expression.word);
        let name = match known {
            Some(_) => variables::free(expression.name),
            None => expression.name.to_owned(),
        };
        match (known, expression.operator) {
            (Some(CatalogueAnswer::Open(what)), "") => required(&name, what),
            (None, "") => written.to_owned(),
            (None | Some(CatalogueAnswer::Open(_)), operator) => format!("${{{name}{colon}{operator}{word}}}"),
            (Some(CatalogueAnswer::Text(text)), operator) => {
                let there = !(strict && text.is_empty());
                let plain = text.replace('$', "$$");
                match operator {
                    "+" if there => word,
                    "+" => String::new(),
                    "-" if !there => format!("${{{name}:-{word}}}"),
                    "?" if !there => format!("${{{name}:?{word}}}"),
                    _ if self.fixed.contains(expression.name) => plain,
                    "" | "?" => format!("${{{name}:-{plain}}}"),
                    operator => format!("${{{name}{colon}{operator}{plain}}}"),
                }
            }
        }
    }
}

/// Characters in the names of questions that variables cannot have.
const UNUSUAL: [char; 2] = ['-', '.'];

/// Returns the variable of the output for a question.
fn variable_of(question: &str) -> String {
    variables::free(&question.replace(UNUSUAL, "_"))
}

/// Returns whether the translation needs the value of a service key, so that it cannot be a
/// variable.
fn deciding(key: &str) -> bool {
    const KEYS: [&str; 22] = [
        "links",
        "external_links",
        "depends_on",
        "volumes_from",
        "net",
        "network_mode",
        "networks",
        "secrets",
        "pid",
        "ipc",
        "extends",
        "external_ips",
        "upgrade_strategy",
        "start_on_create",
        "milli_cpu_reservation",
        "scale_policy",
        "volume_driver",
        "type",
        "certs",
        "default_cert",
        "drain_timeout_ms",
        "log_driver",
    ];
    KEYS.contains(&key)
}

/// Returns an expression for a variable that must be set, with this text as the error message.
fn required(name: &str, what: &str) -> String {
    let words = what.replace(['$', '{', '}', '\n'], " ");
    let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
    format!("${{{name}:?{words}}}")
}

#[cfg(test)]
mod tests {
    use super::{Answers, CatalogueAnswer};

    fn answers(known: &[(&str, &str)], fixed: &[&str]) -> Answers {
        let answer = |(name, text): &(&str, &str)| ((*name).to_owned(), CatalogueAnswer::Text((*text).to_owned()));
        let mut answers = Answers {
            known: known.iter().map(answer).collect(),
            fixed: fixed.iter().map(|name| (*name).to_owned()).collect(),
            ..Answers::default()
        };
        answers
            .known
            .insert("OPEN".into(), CatalogueAnswer::Open("What ${it} is".into()));
        answers
    }

    #[test]
    fn answer_becomes_default_of_variable() {
        let answers = answers(&[("A", "x"), ("E", ""), ("USER", "x")], &[]);
        for (text, filled) in [
            ("${A}/$A-$B", "${A:-x}/${A:-x}-$B"),
            (
                "${A:-other} ${A-other} ${A:?why} ${A?why}",
                "${A:-x} ${A-x} ${A:-x} ${A:-x}",
            ),
            ("${E} ${E:-other} ${E-other}", "${E:-} ${E:-other} ${E-}"),
            (
                "${B:-${A}} ${B:?${A}} {\"a\": \"${A}\"}",
                "${B:-${A:-x}} ${B:?${A:-x}} {\"a\": \"${A:-x}\"}",
            ),
            ("$$A $${A} $ 5$ ${", "$$A $${A} $ 5$ ${"),
            ("${OPEN} ${OPEN:-y}", "${OPEN:?What it is} ${OPEN:-y}"),
            // Shells set `USER`, so the output uses another name.
            ("${USER} $HOME", "${STACK_USER:-x} $HOME"),
        ] {
            assert_eq!(answers.filled(text), filled);
        }
    }

    #[test]
    fn structural_variable_is_replaced_by_its_answer() {
        let answers = answers(&[("A", "a$b"), ("E", "")], &["A", "E"]);
        for (text, filled) in [
            ("${A}-data $A", "a$$b-data a$$b"),
            ("${A:-y}${A:+yes}${E:+yes}${E}|", "a$$byes|"),
            ("${E:-y}", "${E:-y}"),
        ] {
            assert_eq!(answers.filled(text), filled);
        }
    }
}
