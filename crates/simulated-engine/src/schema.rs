//! Normalizes JSON objects as the serialization of an engine does.
//!
//! An engine reads a request into Go structures and writes its answers from them. Both have effects
//! that clients depend on: fields that the engine's version does not know disappear, and missing ones
//! get their zero value, or are left out if they are declared with `omitempty`.
//!
//! The files `schema/*.types` declare the structures. A line without indentation begins a type.
//! Each other line is a field: its name, its type, `?` if it is left out while empty, and the
//! version of the Engine API that introduced it (`1.44`), removed it (`until:1.42`), or began to leave
//! it out while empty (`?1.52`). `+ NAME`
//! includes the fields of another type. These are the field types:
//!
//! | type | content |
//! |---|---|
//! | `text`, `number`, `float`, `flag` | a scalar |
//! | `words` | a list of texts, for which a request may contain a single text |
//! | `[TYPE]`, `{TYPE}` | a list, or a map with texts as keys |
//! | `*TYPE` | a value that may be absent, which differs from an empty one |
//! | `set` | the value of a map whose keys are a set |
//! | `size` | height and width of a console |
//! | `any` | not declared |
//! | a name | another type |

use std::collections::HashMap;
use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::call::Refusal;
use crate::version::ApiVersion;

static TYPES: LazyLock<HashMap<&'static str, Vec<Field>>> = LazyLock::new(|| {
    read(&[
        include_str!("schema/container.types"),
        include_str!("schema/image.types"),
        include_str!("schema/network.types"),
        include_str!("schema/cluster.types"),
    ])
});

#[derive(Debug, Clone)]
struct Field {
    name: &'static str,
    field_type: FieldType,
    omitted_if_empty_since: ApiVersion,
    since: ApiVersion,
    until: ApiVersion,
}

#[derive(Debug, Clone)]
enum FieldType {
    Text,
    Number,
    Float,
    Flag,
    Words,
    Size,
    Any,
    Set,
    List(Box<FieldType>),
    Map(Box<FieldType>),
    Optional(Box<FieldType>),
    Type(&'static str),
}

/// Returns the object as an engine of this version reads or writes it.
///
/// # Errors
///
/// Refuses a value of another type, as an engine does, and a field that no version is known to have.
/// The latter means that the declarations are incomplete.
pub(crate) fn form(type_name: &'static str, value: Value, version: ApiVersion) -> Result<Value, Refusal> {
    fill(&FieldType::Type(type_name), value, version, type_name)
}

fn fill(field_type: &FieldType, value: Value, version: ApiVersion, place: &str) -> Result<Value, Refusal> {
    if value.is_null() {
        return match field_type {
            FieldType::Type(name) => fill_type(name, Map::new(), version),
            other => Ok(empty(other)),
        };
    }
    match (field_type, value) {
        (FieldType::Optional(inner), value) => fill(inner, value, version, place),
        (FieldType::Type(name), Value::Object(fields)) => fill_type(name, fields, version),
        (FieldType::List(item), Value::Array(items)) => {
            let items = items.into_iter().map(|one| fill(item, one, version, place));
            items.collect::<Result<Vec<_>, _>>().map(Value::Array)
        }
        (FieldType::Map(item), Value::Object(fields)) => {
            let fields = fields
                .into_iter()
                .map(|(key, one)| Ok((key, fill(item, one, version, place)?)));
            fields.collect::<Result<Map<_, _>, Refusal>>().map(Value::Object)
        }
        (FieldType::Words, Value::String(word)) => Ok(json!([word])),
        (FieldType::Float, Value::Number(number)) => Ok(match number.as_f64() {
            Some(whole) if whole.fract() == 0.0 => json!(whole as i64),
            _ => Value::Number(number),
        }),
        (FieldType::Any, value)
        | (FieldType::Text, value @ Value::String(_))
        | (FieldType::Flag, value @ Value::Bool(_))
        | (FieldType::Words | FieldType::Size, value @ Value::Array(_))
        | (FieldType::Set, value @ Value::Object(_)) => Ok(value),
        (FieldType::Number, Value::Number(number)) if number.is_i64() || number.is_u64() => Ok(Value::Number(number)),
        (_, value) => Err(Refusal::invalid(format!(
            "json: cannot unmarshal {} into Go struct field {place}",
            kind(&value)
        ))),
    }
}

fn fill_type(name: &'static str, given: Map<String, Value>, version: ApiVersion) -> Result<Value, Refusal> {
    let Some(fields) = TYPES.get(name) else {
        return Err(Refusal::not_simulated(format!("the type `{name}`")));
    };
    let mut values = vec![Value::Null; fields.len()];
    // Most objects list their fields in the declared order, so the search begins after the last one.
    let mut next = 0;
    for (key, value) in given {
        let mut places = (next..fields.len()).chain(0..next);
        let same = |place: &usize| fields[*place].name == key;
        // Go ignores the case of names.
        let similar = |place: &usize| fields[*place].name.eq_ignore_ascii_case(&key);
        let Some(place) = places.find(same).or_else(|| (0..fields.len()).find(similar)) else {
            return Err(Refusal::not_simulated(format!("the field `{key}` of `{name}`")));
        };
        values[place] = value;
        next = place + 1;
    }
    let mut filled = Map::with_capacity(fields.len());
    for (field, value) in fields.iter().zip(values) {
        if version < field.since || version >= field.until {
            continue;
        }
        let value = fill(&field.field_type, value, version, field.name)?;
        if !(version >= field.omitted_if_empty_since && is_empty(&field.field_type, &value)) {
            filled.insert(field.name.to_owned(), value);
        }
    }
    Ok(Value::Object(filled))
}

fn empty(field_type: &FieldType) -> Value {
    match field_type {
        FieldType::Text => json!(""),
        FieldType::Number | FieldType::Float => json!(0),
        FieldType::Flag => json!(false),
        FieldType::Size => json!([0, 0]),
        FieldType::Set | FieldType::Type(_) => json!({}),
        FieldType::Words | FieldType::Any | FieldType::List(_) | FieldType::Map(_) | FieldType::Optional(_) => {
            Value::Null
        }
    }
}

/// Returns whether `omitempty` leaves the value out. It never leaves out a structure.
fn is_empty(field_type: &FieldType, value: &Value) -> bool {
    match (field_type, value) {
        (_, Value::Null) => true,
        (FieldType::Optional(_) | FieldType::Type(_), _) => false,
        (_, Value::Array(items)) => items.is_empty(),
        (_, Value::Object(fields)) => fields.is_empty(),
        (_, Value::String(text)) => text.is_empty(),
        (_, Value::Number(number)) => number.as_f64() == Some(0.0),
        (_, Value::Bool(flag)) => !flag,
    }
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Reads the declarations.
fn read(files: &[&'static str]) -> HashMap<&'static str, Vec<Field>> {
    let mut declared: HashMap<&'static str, Vec<&'static str>> = HashMap::new();
    let mut current = "";
    let lines = files.iter().flat_map(|file| file.lines());
    for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match line.strip_prefix("  ") {
            Some(field) => declared.entry(current).or_default().push(field),
            None => {
                current = line;
                declared.entry(current).or_default();
            }
        }
    }
    let fields = |name: &&'static str| (*name, fields_of(name, &declared));
    declared.keys().map(fields).collect()
}

fn fields_of(name: &str, declared: &HashMap<&'static str, Vec<&'static str>>) -> Vec<Field> {
    let lines = declared
        .get(name)
        .unwrap_or_else(|| panic!("the type `{name}` is not declared"));
    let fields = lines.iter().flat_map(|line| match line.strip_prefix("+ ") {
        Some(included) => fields_of(included, declared),
        None => vec![field(line)],
    });
    fields.collect()
}

fn field(line: &'static str) -> Field {
    let mut words = line.split(' ');
    let (name, field_type) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let mut field = Field {
        name,
        field_type: field_type_of(field_type),
        omitted_if_empty_since: ApiVersion::NEVER,
        since: ApiVersion::OLDEST,
        until: ApiVersion::NEVER,
    };
    for word in words {
        let version = |text: &str| {
            text.parse()
                .unwrap_or_else(|_| panic!("`{line}`: unknown word `{word}`"))
        };
        match (word.strip_prefix("until:"), word.strip_prefix('?')) {
            (Some(until), _) => field.until = version(until),
            (_, Some("")) => field.omitted_if_empty_since = ApiVersion::OLDEST,
            (_, Some(since)) => field.omitted_if_empty_since = version(since),
            _ => field.since = version(word),
        }
    }
    field
}

fn field_type_of(text: &'static str) -> FieldType {
    let inner = |text: &'static str| Box::new(field_type_of(text));
    match text {
        "text" => FieldType::Text,
        "number" => FieldType::Number,
        "float" => FieldType::Float,
        "flag" => FieldType::Flag,
        "words" => FieldType::Words,
        "size" => FieldType::Size,
        "any" => FieldType::Any,
        "set" => FieldType::Set,
        _ => match text.split_at(1) {
            ("*", rest) => FieldType::Optional(inner(rest)),
            ("[", rest) => FieldType::List(inner(rest.trim_end_matches(']'))),
            ("{", rest) => FieldType::Map(inner(rest.trim_end_matches('}'))),
            _ => FieldType::Type(text),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_declared_types_exist() {
        for name in TYPES.keys() {
            form(name, json!({}), ApiVersion::DEFAULT).unwrap();
        }
    }

    #[test]
    fn unknown_fields_of_older_engines_disappear() {
        let mount = || json!({"type": "bind", "bindoptions": {"CreateMountpoint": true}});
        let at = |version: &str| form("Mount", mount(), version.parse().unwrap()).unwrap();
        assert_eq!(at("1.41"), json!({"Type": "bind", "BindOptions": {}}));
        assert_eq!(
            at("1.42"),
            json!({"Type": "bind", "BindOptions": {"CreateMountpoint": true}})
        );
    }

    #[test]
    fn missing_fields_get_their_zero_value() {
        let policy = form("RestartPolicy", json!({"Name": "always"}), ApiVersion::DEFAULT);
        assert_eq!(policy.unwrap(), json!({"Name": "always", "MaximumRetryCount": 0}));
        let words = form("Config", json!({"Cmd": "true"}), ApiVersion::DEFAULT).unwrap();
        assert_eq!((&words["Cmd"], &words["Env"]), (&json!(["true"]), &Value::Null));
        assert!(words.get("StopTimeout").is_none());
    }

    #[test]
    fn fields_that_no_engine_has_are_reported() {
        let refused = form("RestartPolicy", json!({"Nam": "always"}), ApiVersion::DEFAULT).unwrap_err();
        assert_eq!(refused.status, 501);
        let refused = form("RestartPolicy", json!({"Name": 3}), ApiVersion::DEFAULT).unwrap_err();
        assert_eq!(refused.status, 400);
    }
}
