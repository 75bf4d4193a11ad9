//! The result of evaluating a value of a template.

use indexmap::IndexMap;

use hoist_compose::source::Place;

/// A value with its location in the template.
#[derive(Debug, Clone)]
pub(crate) struct LocatedValue {
    pub value: HeatValue,
    pub place: Place,
}

#[derive(Debug, Clone)]
pub(crate) enum HeatValue {
    Null,
    Bool(bool),
    Number(String),
    Text(Vec<Piece>),
    List(Vec<LocatedValue>),
    /// Each value with the location of its key.
    Map(IndexMap<String, (Place, LocatedValue)>),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Piece {
    Literal(String),
    Parameter(String),
    /// The stack's name, which is the project's name in Compose.
    StackName,
    /// Result of `get_file`: the name and the text of the file.
    File(String, String),
    /// Result of `get_resource`.
    Resource(String),
    /// Result of `get_attr`: the resource, and the path of the attribute.
    Attribute(String, Vec<String>),
    /// A marker without text. A function changed the default of this parameter, so the text around
    /// the marker is fixed and not a variable.
    FixedDefault(String),
    /// The index of a copy in a resource group, as the template writes it: `%index%`.
    Index(String),
    Unknown(Unknown),
}

/// Result of a function that cannot be evaluated.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Unknown {
    /// Short text of the function for messages.
    pub shown: String,
    pub why: String,
}

impl LocatedValue {
    pub(crate) fn text(text: impl Into<String>, place: &Place) -> LocatedValue {
        LocatedValue {
            value: HeatValue::Text(vec![Piece::Literal(text.into())]),
            place: place.clone(),
        }
    }

    /// Returns the result of `get_resource`.
    pub(crate) fn named(resource: &str, place: &Place) -> LocatedValue {
        LocatedValue {
            value: HeatValue::Text(vec![Piece::Resource(resource.to_owned())]),
            place: place.clone(),
        }
    }

    /// Returns the pieces of a scalar.
    pub(crate) fn pieces(&self) -> Option<Vec<Piece>> {
        match &self.value {
            HeatValue::Text(pieces) => Some(pieces.clone()),
            HeatValue::Bool(value) => Some(vec![Piece::Literal(value.to_string())]),
            HeatValue::Number(text) => Some(vec![Piece::Literal(text.clone())]),
            _ => None,
        }
    }

    /// Returns the first part of a text that cannot be evaluated.
    pub(crate) fn unknown(&self) -> Option<&Unknown> {
        let HeatValue::Text(pieces) = &self.value else {
            return None;
        };
        pieces.iter().find_map(|piece| match piece {
            Piece::Unknown(unknown) => Some(unknown),
            _ => None,
        })
    }

    /// Returns the text of a scalar without variables and resources.
    pub(crate) fn literal(&self) -> Option<String> {
        self.pieces()?
            .iter()
            .map(|piece| match piece {
                Piece::Literal(text) | Piece::File(_, text) => Some(text.as_str()),
                _ => None,
            })
            .collect()
    }

    /// Returns the first resource that the value refers to, as a whole or by one of its attributes.
    pub(crate) fn resource(&self) -> Option<&str> {
        let HeatValue::Text(pieces) = &self.value else {
            return None;
        };
        pieces.iter().find_map(|piece| match piece {
            Piece::Resource(name) | Piece::Attribute(name, _) => Some(name.as_str()),
            _ => None,
        })
    }

    /// Returns the items of a list. A single value is a list with one item.
    pub(crate) fn items(self) -> Vec<LocatedValue> {
        match self.value {
            HeatValue::List(list) => list,
            HeatValue::Null => Vec::new(),
            _ => vec![self],
        }
    }
}
