//! Translates parameters to variables: `key_name` becomes `${KEY_NAME:-default}`.
//!
//! A hidden parameter becomes a variable that must be set. Its default is not part of the output.

use indexmap::IndexMap;

use crate::conversion::{Conversion, at};
use crate::did_you_mean;
use crate::variables;
use hoist_compose::tree::{Node, Value};

use super::template::{Dialect, truth};
use super::translator::Translator;

#[derive(Default)]
pub(crate) struct Parameter {
    /// Name of the variable.
    pub variable: String,
    pub kind: ParameterType,
    /// Type as in the template, in lower case.
    written_kind: String,
    pub default: Option<Node>,
    pub hidden: bool,
    pub description: Option<String>,
    label: Option<String>,
    /// Other attributes such as `constraints` and `immutable`: the key and the value.
    rest: Vec<(String, Node)>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ParameterType {
    #[default]
    Scalar,
    List,
    Json,
}

/// Attributes of a parameter in HOT. `CFN_KEYS` has those in CloudFormation format.
const KEYS: &[&str] = &[
    "type",
    "label",
    "description",
    "default",
    "hidden",
    "constraints",
    "immutable",
    "tags",
    "schema",
];
const CFN_KEYS: &[&str] = &[
    "Type",
    "Description",
    "Default",
    "NoEcho",
    "AllowedValues",
    "AllowedPattern",
    "MaxLength",
    "MinLength",
    "MaxValue",
    "MinValue",
    "ConstraintDescription",
    "Label",
];

impl Parameter {
    pub(crate) fn read_all(node: &Node, dialect: Dialect, conversion: &mut Conversion) -> IndexMap<String, Parameter> {
        let mut parameters: IndexMap<String, Parameter> = IndexMap::new();
        for (name, entry) in node.as_map().into_iter().flatten() {
            let mut parameter = Parameter::read(name, &entry.value, dialect, conversion);
            while parameters.values().any(|other| other.variable == parameter.variable) {
                parameter.variable.push('_');
            }
            parameters.insert(name.clone(), parameter);
        }
        parameters
    }

    fn read(name: &str, node: &Node, dialect: Dialect, conversion: &mut Conversion) -> Parameter {
        let mut parameter = Parameter {
            variable: variable_name(name),
            ..Parameter::default()
        };
        let known = match dialect {
            Dialect::Hot => KEYS,
            Dialect::Cfn => CFN_KEYS,
        };
        for (key, entry) in node.as_map().into_iter().flatten() {
            // Early HOT templates could use the attributes of the other format.
            if !known.contains(&key.as_str()) && !CFN_KEYS.contains(&key.as_str()) {
                let hint = did_you_mean(key, known.iter().copied());
                // A misspelling must not put a secret into the output.
                parameter.hidden |= did_you_mean(key, ["hidden", "NoEcho"]).is_some();
                conversion.unknown_key(key, "a parameter", &entry.key, hint);
                continue;
            }
            match key.as_str() {
                "type" | "Type" => parameter.read_kind(&entry.value, conversion),
                "description" | "Description" => parameter.description = entry.value.scalar_text(),
                "hidden" | "NoEcho" => parameter.hidden = truth(&entry.value) == Some(true),
                "default" | "Default" => parameter.default = Some(entry.value.clone()),
                "label" | "Label" => parameter.label = entry.value.scalar_text(),
                _ => parameter.rest.push((key.clone(), entry.value.clone())),
            }
        }
        // Early releases of Heat did not compare the default with the type.
        if parameter.kind == ParameterType::Scalar && parameter.default.as_ref().and_then(Node::as_list).is_some() {
            parameter.kind = ParameterType::List;
        }
        if parameter.hidden {
            parameter.default = None;
        }
        parameter
    }

    fn read_kind(&mut self, node: &Node, conversion: &mut Conversion) {
        self.written_kind = node.as_text().unwrap_or_default().to_lowercase();
        match self.written_kind.as_str() {
            "string" | "number" | "boolean" => {}
            "comma_delimited_list" | "commadelimitedlist" => self.kind = ParameterType::List,
            "json" => self.kind = ParameterType::Json,
            _ => {
                let written = node.as_text().unwrap_or_default();
                let names = ["string", "number", "boolean", "comma_delimited_list", "json"];
                let message = format!("`{written}` is not a parameter type");
                conversion.error(message, &node.place, did_you_mean(written, names));
            }
        }
    }

    /// Returns the text of the default, if there is one.
    pub(crate) fn default_text(&self) -> Option<String> {
        self.default.as_ref().map(|node| node.scalar_text().unwrap_or_default())
    }

    /// Returns the default as data of the parameter's type.
    pub(crate) fn value(&self) -> Option<serde_json::Value> {
        let default = self.default.as_ref()?;
        Some(match self.kind {
            ParameterType::Json => default.to_json(),
            ParameterType::List => self.items()?.into(),
            ParameterType::Scalar if self.written_kind == "boolean" => truth(default)?.into(),
            ParameterType::Scalar if self.written_kind == "number" => {
                serde_json::from_str(default.scalar_text()?.trim()).ok()?
            }
            ParameterType::Scalar => default.scalar_text()?.into(),
        })
    }

    /// Returns the variable expression for the output.
    pub(crate) fn reference(&self) -> String {
        let default = match self.default_text() {
            Some(text) => text,
            None => return required(&self.variable, self.description.as_deref(), self.hidden),
        };
        match default.contains('}') {
            // The default of a variable cannot contain a closing brace, so the variable must be
            // set.
            true => required(&self.variable, self.description.as_deref(), false),
            false => format!("${{{}:-{}}}", self.variable, default.replace('$', "$$")),
        }
    }

    /// Returns the items of a list's default.
    pub(crate) fn items(&self) -> Option<Vec<String>> {
        match &self.default.as_ref()?.value {
            Value::List(list) => Some(list.iter().filter_map(Node::scalar_text).collect()),
            Value::Text(text) if text.is_empty() => Some(Vec::new()),
            Value::Text(text) => Some(text.split(',').map(|item| item.trim().to_owned()).collect()),
            _ => self.default.as_ref()?.scalar_text().map(|text| vec![text]),
        }
    }
}

/// Returns an expression for a variable that must be set. Its error message is the description.
pub(crate) fn required(variable: &str, description: Option<&str>, secret: bool) -> String {
    let usual = if secret {
        "set this secret in the environment"
    } else {
        "must be set"
    };
    let words = description.unwrap_or(usual).replace(['$', '{', '}', '\n'], " ");
    let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
    format!("${{{variable}:?{words}}}")
}

/// Returns the name of the variable for a parameter: `KEY_NAME` for `key-name`. The result is
/// different if a shell has a variable with this name.
pub(crate) fn variable_name(name: &str) -> String {
    let fits = |c: char| {
        if c.is_ascii_alphanumeric() {
            c.to_ascii_uppercase()
        } else {
            '_'
        }
    };
    let name: String = name.chars().map(fits).collect();
    match name.starts_with(|c: char| c.is_ascii_digit()) {
        true => format!("_{name}"),
        false => variables::free(&name),
    }
}

/// Lists the variables at the top of the output, with the attributes that a variable cannot have.
pub(crate) fn translate(translator: &mut Translator<'_>) {
    let template = translator.template;
    let mut unused = Vec::new();
    for (name, parameter) in &template.parameters {
        if !translator.used_parameters.contains(name) {
            unused.push(name.as_str());
            continue;
        }
        describe(name, parameter, translator.conversion);
    }
    if !unused.is_empty() {
        let text = format!("Parameters without a variable in the output: {}", unused.join(", "));
        translator.conversion.head.push(text);
    }
}

fn describe(name: &str, parameter: &Parameter, conversion: &mut Conversion) {
    let mut line = match parameter.kind {
        ParameterType::Scalar => format!("{} is the parameter `{name}`", parameter.variable),
        _ if parameter.default.is_none() => {
            format!("The parameter `{name}` is a list or a mapping without a default; set it with an environment file")
        }
        _ => format!("The output contains the default of the parameter `{name}`"),
    };
    for text in [&parameter.label, &parameter.description].into_iter().flatten() {
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        line = format!("{line}: {words}");
    }
    match (parameter.hidden, &parameter.default) {
        (true, _) => line.push_str(" (a secret; set the variable or, better, define it in `secrets`)"),
        (false, None) if parameter.kind == ParameterType::Scalar => line.push_str(" (must be set)"),
        (false, Some(default)) if default.scalar_text().is_some_and(|text| text.contains('}')) => {
            let why = "the default of a variable cannot contain `}`; set the variable";
            conversion.not_converted_value(
                at([]),
                &format!("default of {name}"),
                default.scalar_text().as_deref(),
                why,
                &default.place,
            );
        }
        _ => {}
    }
    conversion.head.push(line);
    for (key, value) in &parameter.rest {
        let value = value.scalar_text().unwrap_or_else(|| value.to_json().to_string());
        let why = "Hoist does not check the values of variables";
        conversion.note(at([]), &format!("{key} of {name}"), Some(&value), why);
    }
}
