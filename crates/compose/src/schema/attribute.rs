//! Defines the entries of the attribute tables: objects and their keys.
//!
//! An entry states the accepted values of an attribute, its type in the loaded project, when it is
//! printed, and how Hoist supports it. [`key`] derives the type, and when the attribute is printed,
//! from the accepted values. An entry states them only if they differ.

use super::scalar::{Scalar, TargetType};

/// A mapping with known keys.
#[derive(Debug)]
pub struct Object {
    /// The keys, in the order of docker compose's output.
    pub keys: &'static [Key],
    /// The keys that must exist.
    pub required: &'static [&'static str],
    pub others: AdditionalKeys,
    /// Whether the keys begin with a capital letter in JSON output, as in docker compose.
    pub capital_in_json: bool,
}

/// The additional keys that an object accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdditionalKeys {
    None,
    /// Keys that begin with `x-`. YAML output includes them.
    Extensions,
    /// Keys that begin with `x-`. They are not printed.
    HiddenExtensions,
    /// Any keys. They have no effect and are not printed.
    Ignored,
}

#[derive(Debug)]
pub struct Key {
    pub name: &'static str,
    /// The accepted values.
    pub syntax: Syntax,
    /// The type in the loaded project.
    pub loaded: Type,
    pub printed: Printed,
    /// `None`: the support of the parent.
    pub support: Option<Support>,
}

/// The values that an attribute accepts.
#[derive(Debug)]
pub enum Syntax {
    Any,
    Scalar(Scalar),
    List(&'static Syntax),
    /// A list without duplicate entries.
    Set(&'static Syntax),
    /// A mapping with any matching keys. All values have the same syntax.
    Map(&'static KeyPattern, &'static Syntax),
    Object(&'static Object),
    /// The first syntax that accepts the type of the value.
    Either(&'static [Syntax]),
    /// The syntax, or null.
    Optional(&'static Syntax),
}

/// The valid keys of a mapping.
#[derive(Debug)]
pub struct KeyPattern {
    pub fits: fn(&str) -> bool,
    pub words: &'static str,
    /// Whether other keys are errors. Otherwise their values are not checked.
    pub strict: bool,
}

/// The type of an attribute in the loaded project. The `values` stage converts to it.
#[derive(Debug, Clone, Copy)]
pub enum Type {
    /// The value as written.
    Written,
    /// A string. A whole number becomes its digits.
    Text,
    /// Another scalar, converted to its [`TargetType`](super::TargetType).
    Scalar(Scalar),
    /// A list of strings.
    Texts,
    /// A string or a list of strings, which becomes a list.
    TextList,
    /// A list of `NAME=VALUE` or a mapping of scalars. A missing value becomes the empty string.
    TextMap,
    /// As [`Type::TextMap`], but a missing value stays missing.
    Environment,
    /// A mapping of strings and whole numbers.
    StrictTextMap,
    /// A mapping of scalars and lists of scalars. Each value becomes a list of strings.
    Options,
    /// A list of `HOST=ADDRESS`.
    Hosts,
    /// A list of words, or a command line in shell syntax.
    Command,
    /// A list such as `["CMD", …]`, or a command line for the shell.
    HealthTest,
    /// A mapping of key names to optional paths.
    SshKeys,
    /// A mapping of names to a number, or to `soft` and `hard`.
    Ulimits,
    /// A list of paths with `required` and `format`.
    EnvFiles(&'static Object),
    Object(&'static Object),
    List(&'static Object),
    /// A mapping with any keys. An entry without a value becomes an empty mapping.
    Map(&'static Object),
    /// A mapping with any keys. An entry without a value stays without one.
    OptionalMap(&'static Object),
}

/// When an attribute is printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Printed {
    /// If it is not empty: not `false`, `0` or `""`, and not an empty list or mapping. The default
    /// of all types except objects.
    Filled,
    /// If the file sets it, even to an empty value. The default of objects.
    Stated,
    /// Always; as its zero value if the file does not set it.
    Always,
    /// As [`Printed::Filled`]; as this text if the file does not set it.
    OrElse(&'static str),
    /// As [`Printed::Filled`] in YAML, always in JSON.
    AlwaysInJson,
    /// As [`Printed::Stated`] in YAML; as `null` in JSON if the file does not set it.
    NullInJson,
    /// With the other `x-` keys.
    Extension,
    /// Never. The attribute is still read and checked.
    Never,
}

/// How Hoist supports an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// Supported as the Compose Specification describes it, by this component.
    Honoured(Implementer),
    /// Supported by Swarm services only. The text explains why it has no effect on containers.
    Services(&'static str),
    /// Supported by containers only. The text explains why it has no effect on Swarm services.
    Containers(&'static str),
    /// Supported differently or without effect. The text follows the name of the attribute in
    /// messages.
    Approximated(&'static str),
    /// Not supported: commands that deploy report an error. The text explains why.
    Refused(&'static str),
}

/// The component that implements an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Implementer {
    /// The loader. The loaded project no longer contains the attribute itself.
    Loader,
    /// The image builder.
    Builder,
    /// Swarm services and containers.
    Both,
    /// Containers only. A service with the attribute runs as containers, because Swarm does not
    /// support it.
    Placed,
}

/// Returns a key with the type that its syntax implies.
pub const fn key(name: &'static str, syntax: Syntax) -> Key {
    let loaded = Type::of(&syntax);
    Key {
        name,
        syntax,
        loaded,
        printed: match loaded {
            Type::Object(_) => Printed::Stated,
            _ => Printed::Filled,
        },
        support: None,
    }
}

/// Returns one of Hoist's own `x-` keys. The loaded project has its value as written.
pub const fn extension(name: &'static str, syntax: Syntax) -> Key {
    key(name, syntax).loaded_as(Type::Written).printed(Printed::Extension)
}

impl Key {
    /// Sets the type, for attributes with a format of their own.
    pub const fn loaded_as(mut self, loaded: Type) -> Self {
        self.loaded = loaded;
        self
    }

    pub const fn printed(mut self, printed: Printed) -> Self {
        self.printed = printed;
        self
    }

    const fn support(mut self, support: Support) -> Self {
        self.support = Some(support);
        self
    }

    pub const fn by(self, by: Implementer) -> Self {
        self.support(Support::Honoured(by))
    }

    pub const fn services(self, words: &'static str) -> Self {
        self.support(Support::Services(words))
    }

    pub const fn containers(self, words: &'static str) -> Self {
        self.support(Support::Containers(words))
    }

    pub const fn approximated(self, words: &'static str) -> Self {
        self.support(Support::Approximated(words))
    }

    pub const fn refused(self, words: &'static str) -> Self {
        self.support(Support::Refused(words))
    }
}

/// Returns an object that accepts `x-` keys, as most objects of the Compose Specification do.
pub const fn object(keys: &'static [Key]) -> Object {
    Object {
        keys,
        required: &[],
        others: AdditionalKeys::Extensions,
        capital_in_json: false,
    }
}

/// Returns an object that accepts no other keys.
pub const fn closed(keys: &'static [Key]) -> Object {
    object(keys).others(AdditionalKeys::None)
}

impl Object {
    pub const fn requires(mut self, required: &'static [&'static str]) -> Self {
        self.required = required;
        self
    }

    pub const fn others(mut self, others: AdditionalKeys) -> Self {
        self.others = others;
        self
    }

    pub const fn capital_in_json(mut self) -> Self {
        self.capital_in_json = true;
        self
    }

    pub fn key(&self, name: &str) -> Option<&'static Key> {
        self.keys.iter().find(|key| key.name == name)
    }
}

impl Type {
    /// Returns the type of the values that a syntax accepts. If it has a short and a long form,
    /// this is the type of the long form.
    pub const fn of(syntax: &Syntax) -> Type {
        match syntax {
            Syntax::Any => Type::Written,
            Syntax::Scalar(scalar) => match scalar.becomes {
                TargetType::Itself | TargetType::Text => Type::Text,
                _ => Type::Scalar(*scalar),
            },
            Syntax::List(item) | Syntax::Set(item) => match Type::of(item) {
                Type::Object(object) => Type::List(object),
                _ => Type::Texts,
            },
            Syntax::Map(_, value) => match (value, Type::of(value)) {
                (Syntax::Optional(_), Type::Object(object)) => Type::OptionalMap(object),
                (_, Type::Object(object)) => Type::Map(object),
                _ => Type::TextMap,
            },
            Syntax::Object(object) => Type::Object(object),
            Syntax::Either(choices) => {
                let mut long = Type::of(&choices[0]);
                let mut index = 1;
                while index < choices.len() {
                    long = match (long, Type::of(&choices[index])) {
                        (Type::Text, Type::Texts) => Type::TextList,
                        (Type::TextMap, _) => Type::TextMap,
                        // The mapping form of `external` is deprecated and becomes `true`.
                        (Type::Scalar(scalar), _) => Type::Scalar(scalar),
                        (_, other) => other,
                    };
                    index += 1;
                }
                long
            }
            Syntax::Optional(syntax) => Type::of(syntax),
        }
    }
}
