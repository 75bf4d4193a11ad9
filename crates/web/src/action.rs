//! Defines the changes that a page can ask for.

use std::collections::BTreeMap;

use hoist_compose::limits::REPLICAS;

/// A change of the project of the file, or of a host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    Scale(String, u64),
    Restart(String),
    Confirm(String),
    /// Of a service's unconfirmed upgrade.
    RollBack(String),
    /// To a revision.
    RollBackTo(u64),
    Drain(String),
    Activate(String),
    /// A job.
    Run(String),
    BackUp,
}

impl Action {
    /// Reads the fields of a form.
    pub(crate) fn of(fields: &BTreeMap<String, String>) -> Result<Action, String> {
        let field = |key: &str| fields.get(key).map_or("", String::as_str);
        let name = || {
            let name = field("name");
            // It becomes an argument of a command.
            let is_plain = name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
            let is_valid = is_plain && !name.is_empty() && !name.starts_with('-');
            is_valid
                .then(|| name.to_owned())
                .ok_or(format!("`{name}` is not the name of a service or host"))
        };
        let number = |most: u64| {
            let number = field("number").parse().ok().filter(|number| *number <= most);
            number.ok_or(format!("`{}` is not a number from 0 to {most}", field("number")))
        };
        Ok(match field("kind") {
            "scale" => Action::Scale(name()?, number(REPLICAS)?),
            "restart" => Action::Restart(name()?),
            "confirm" => Action::Confirm(name()?),
            "rollback" => Action::RollBack(name()?),
            "revision" => Action::RollBackTo(number(u32::MAX.into())?),
            "drain" => Action::Drain(name()?),
            "activate" => Action::Activate(name()?),
            "run" => Action::Run(name()?),
            "backup" => Action::BackUp,
            other => return Err(format!("`{other}` is not an action")),
        })
    }

    pub(crate) fn title(&self) -> String {
        match self {
            Action::Scale(name, number) => format!("Scale {name} to {number}"),
            Action::Restart(name) => format!("Restart {name}"),
            Action::Confirm(name) => format!("Confirm the upgrade of {name}"),
            Action::RollBack(name) => format!("Roll back {name}"),
            Action::RollBackTo(number) => format!("Roll back to revision {number}"),
            Action::Drain(name) => format!("Drain {name}"),
            Action::Activate(name) => format!("Activate {name}"),
            Action::Run(name) => format!("Start {name}"),
            Action::BackUp => "Back up now".to_owned(),
        }
    }
}
