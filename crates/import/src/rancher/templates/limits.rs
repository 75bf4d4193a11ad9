//! Limits the memory, time and stack that a template can use.
//!
//! The template engine limits loops and calls, but not values: a loop can double a text or nest a
//! list. This module therefore passes each argument and each result through a function that
//! measures it.

use std::sync::atomic::{AtomicUsize, Ordering};

use gotmpl::parse::{CommandNode, Expr, PipeNode, Pos};
use gotmpl::{Template, TemplateError, Value};

/// Maximum size of the output or of one value in bytes, and maximum number of executed nodes.
pub(crate) const LIMIT: usize = 1 << 20;
/// Maximum size of all arguments and results together, in bytes.
const TOTAL: usize = 32 * LIMIT;
/// Maximum number of iterations of all loops together.
const ITERATIONS: u64 = 100_000;
/// Maximum depth of lists in lists.
const DEPTH: usize = 32;
/// Maximum number of verbs in a format of `printf`. Each of them can print a value of full size.
const VERBS: usize = 64;
/// Maximum number of `else if` and `else with` in a file. The parser recurses for each of a chain.
pub(crate) const BRANCHES: usize = 200;

// The names contain a space, so a template cannot call these functions.
const CHECK_SIZE: &str = "check size";
const CHECK_FORMAT: &str = "check format";

/// Adds the limits to a template, with the functions that [`add_checks`] inserts.
pub(crate) fn add(template: Template) -> Template {
    let total = AtomicUsize::new(0);
    let checked = |value: Option<&Value>, why: &str| value.cloned().ok_or_else(|| TemplateError::Exec(why.to_owned()));
    template
        .max_range_iters(ITERATIONS)
        .func(CHECK_SIZE, move |arguments| {
            let is_left = |size| total.fetch_add(size, Ordering::Relaxed) <= TOTAL;
            let value = arguments
                .first()
                .filter(|value| size(value, DEPTH).is_some_and(is_left));
            checked(value, "its values are too large")
        })
        .func(CHECK_FORMAT, move |arguments| {
            let value = arguments
                .first()
                .filter(|value| value.to_string().matches('%').count() <= VERBS);
            checked(value, "the format of `printf` is too large")
        })
}

/// Inserts the checks into a pipeline, but not into the pipelines inside it.
pub(crate) fn add_checks(pipe: &mut PipeNode) {
    for mut command in std::mem::take(&mut pipe.commands) {
        for argument in command.args.iter_mut().skip(1) {
            if matches!(argument, Expr::Dot(_) | Expr::Field(..) | Expr::Variable(..)) {
                wrap(argument, CHECK_SIZE);
            }
        }
        let pos = command.pos;
        if let [Expr::Identifier(_, name), format, ..] = command.args.as_mut_slice()
            && *name == "printf"
        {
            wrap(format, CHECK_FORMAT);
        }
        pipe.commands.extend([command, call(pos, CHECK_SIZE, None)]);
    }
}

fn call(pos: Pos, function: &str, argument: Option<Expr>) -> CommandNode {
    let args = std::iter::once(Expr::Identifier(pos, function.into()))
        .chain(argument)
        .collect();
    CommandNode { pos, args }
}

/// Replaces an argument by `(function argument)`.
fn wrap(argument: &mut Expr, function: &str) {
    let pos = argument.pos();
    let commands = vec![call(pos, function, Some(argument.clone()))];
    *argument = Expr::Pipe(
        pos,
        PipeNode {
            pos,
            decl: Vec::new(),
            commands,
            is_assign: false,
        },
    );
}

/// Returns the approximate size of a value in bytes, or `None` if it is too large or too deep.
fn size(value: &Value, depth: usize) -> Option<usize> {
    const EMPTY: usize = 16;
    let add = |sum: usize, inner| Some(sum + size(inner, depth.checked_sub(1)?)?);
    let size = match value {
        Value::String(text) => EMPTY + text.len(),
        Value::List(list) => list.iter().try_fold(EMPTY, add)?,
        Value::Map(map) => map.values().try_fold(EMPTY, add)?,
        _ => EMPTY,
    };
    (size <= LIMIT).then_some(size)
}

/// Returns the byte offset of the first `else if` or `else with` beyond [`BRANCHES`].
pub(crate) fn excess_branch(text: &str) -> Option<usize> {
    let is_chained = |offset: &usize| {
        let rest = text[offset + "else".len()..].trim_start();
        rest.starts_with("if") || rest.starts_with("with")
    };
    text.match_indices("else")
        .map(|(offset, _)| offset)
        .filter(is_chained)
        .nth(BRANCHES)
}
