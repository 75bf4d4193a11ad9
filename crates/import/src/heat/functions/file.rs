//! Evaluates the function `get_file`.

use std::path::{Component, Path};

use crate::conversion::at;
use hoist_compose::tree::Node;

use super::{HeatValue, Piece, Translator, Unknown};

impl Translator<'_> {
    pub(super) fn file(&mut self, argument: &Node) -> Option<HeatValue> {
        let name = argument.as_text()?;
        if name.contains("://") {
            return None;
        }
        match (self.read)(Path::new(name)) {
            Ok(bytes) => {
                if is_outside(Path::new(name)) {
                    let text = format!(
                        "the file `{name}` is outside of the template's directory: check that it has no secrets"
                    );
                    self.conversion.warn(at([]), &text, &argument.place);
                }
                let text = String::from_utf8_lossy(&bytes).into_owned();
                Some(HeatValue::Text(vec![Piece::File(name.to_owned(), text)]))
            }
            Err(error) => {
                let why = format!("the file `{name}` cannot be read ({error}); put it next to the template");
                self.conversion.warn(at([]), &why, &argument.place);
                let shown = format!("{{get_file: {name}}}");
                Some(HeatValue::Text(vec![Piece::Unknown(Unknown { shown, why })]))
            }
        }
    }
}

/// Returns whether a path leaves the directory that it is relative to. Ignores symbolic links.
fn is_outside(path: &Path) -> bool {
    let step = |depth: usize, part| match part {
        Component::Normal(_) => Some(depth + 1),
        Component::CurDir => Some(depth),
        Component::ParentDir => depth.checked_sub(1),
        Component::RootDir | Component::Prefix(_) => None,
    };
    path.components().try_fold(0, step).is_none()
}
