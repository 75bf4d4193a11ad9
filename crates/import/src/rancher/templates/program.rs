//! Parses and executes a Go template.
//!
//! The template engine reports no positions during execution. This module therefore puts a mark
//! before each node of the syntax tree, and [`Rendered`] reads the marks from the output.

use std::sync::Arc;

use gotmpl::parse::{Expr, ListNode, Node, Parser, PipeNode, TextNode};
use gotmpl::{Template, TemplateError, Value};

use hoist_compose::source::{Diagnostic, Place, Source};

use super::rendered::{Rendered, TemplateNode, mark};
use super::{functions, limits};

/// Name of the template for the whole file, as opposed to those of `define`.
const MAIN: &str = "the file";

/// A parsed template.
pub(crate) struct Program {
    source: Arc<Source>,
    trees: Vec<(String, ListNode)>,
    /// The nodes by the number of their mark.
    origins: Vec<TemplateNode>,
    pub uses: Vec<FieldAccess>,
    /// Warnings about actions.
    pub remarks: Vec<(String, Place)>,
}

/// An occurrence of `.OBJECT.NAME`, such as `.Values.PORT`.
pub(crate) struct FieldAccess {
    pub object: String,
    pub name: String,
    pub action: Place,
    /// Whether the action prints the value without computing anything from it.
    pub only_prints: bool,
}

impl Program {
    pub(crate) fn parse(source: &Arc<Source>) -> Result<Self, Box<Diagnostic>> {
        if let Some(offset) = limits::excess_branch(&source.text) {
            let message = format!(
                "the template is too large: it has more than {} `else if`",
                limits::BRANCHES
            );
            return Err(Box::new(Diagnostic::error(
                message,
                Some(action_around(source, offset)),
            )));
        }
        let parsed = Parser::new(&source.text, "{{", "}}").and_then(Parser::parse);
        let (main, defined) = parsed.map_err(|error| syntax_error(source, error))?;
        let mut program = Program {
            source: Arc::clone(source),
            trees: Vec::new(),
            origins: Vec::new(),
            uses: Vec::new(),
            remarks: Vec::new(),
        };
        let defined = defined.into_iter().map(|define| (define.name.to_string(), define.body));
        for (name, mut tree) in defined.chain([(MAIN.to_owned(), main)]) {
            program.add_marks(&mut tree);
            program.trees.push((name, tree));
        }
        Ok(program)
    }

    pub(crate) fn execute(&self, data: &Value) -> Result<Rendered, Box<Diagnostic>> {
        let mut template = functions::add(limits::add(Template::new(MAIN)));
        for (name, tree) in &self.trees {
            template = template.add_parse_tree(name, tree.clone());
        }
        let mut rendered = Rendered::new(&self.source, self.origins.clone());
        let Err(error) = template.execute_template_fmt(&mut rendered, MAIN, data) else {
            return Ok(rendered);
        };
        let found = Diagnostic::error(format!("cannot render the template: {error}"), rendered.last_place());
        Err(Box::new(found.hint(
            "replace the action with its result, or import the files that `rancher export STACK` writes",
        )))
    }

    fn add_marks(&mut self, list: &mut ListNode) {
        for mut node in std::mem::take(&mut list.nodes) {
            if let Some(place) = self.visit(&mut node) {
                let text = mark(self.origins.len()).into();
                list.nodes.push(Node::Text(TextNode { pos: list.pos, text }));
                self.origins.push(TemplateNode {
                    place,
                    is_text: matches!(node, Node::Text(_)),
                });
            }
            list.nodes.push(node);
        }
    }

    /// Processes the parts of a node. Returns its location if it can print or fail.
    fn visit(&mut self, node: &mut Node) -> Option<Place> {
        let (offset, pipe, prints) = match node {
            Node::Text(text) => {
                // The position can be before white space that `-}}` removes.
                let start = text.pos.offset + self.source.text.get(text.pos.offset..)?.find(&*text.text)?;
                return Some(place(&self.source, start, text.text.len()));
            }
            Node::Action(action) => {
                let prints = only_prints(&action.pipe);
                (action.pipe.pos.offset, Some(&mut action.pipe), prints)
            }
            Node::If(branch) | Node::Range(branch) | Node::With(branch) => {
                self.add_marks(&mut branch.body);
                branch.else_body.iter_mut().for_each(|body| self.add_marks(body));
                (branch.pipe.pos.offset, Some(&mut branch.pipe), false)
            }
            Node::Template(call) => (call.pos.offset, call.pipe.as_mut(), false),
            Node::List(list) => {
                self.add_marks(list);
                return None;
            }
            Node::Define(_) | Node::Break(_) | Node::Continue(_) => return None,
        };
        let action = action_around(&self.source, offset);
        if let Some(pipe) = pipe {
            self.visit_pipe(pipe, &action, prints);
        }
        Some(action)
    }

    fn visit_pipe(&mut self, pipe: &mut PipeNode, action: &Place, only_prints: bool) {
        for command in &mut pipe.commands {
            // Rancher was built with a version of Go that accepts `(A) and B`, and evaluates only A.
            if let [Expr::Pipe(..), _, ..] = command.args.as_slice() {
                command.args.truncate(1);
                let why = "Rancher ignores the words after the parentheses of a template action, and so does the \
                           output: write `and (A) (B)`, not `(A) and (B)`";
                self.remarks.push((why.to_owned(), action.clone()));
            }
            for argument in &mut command.args {
                let argument = match argument {
                    Expr::Chain(_, inner, _) => inner.as_mut(),
                    other => other,
                };
                match argument {
                    Expr::Pipe(_, inner) => self.visit_pipe(inner, action, false),
                    Expr::Field(_, path) | Expr::Variable(_, _, path) if path.len() == 2 => {
                        self.uses.push(FieldAccess {
                            object: path[0].to_string(),
                            name: path[1].to_string(),
                            action: action.clone(),
                            only_prints,
                        })
                    }
                    _ => {}
                }
            }
        }
        limits::add_checks(pipe);
    }
}

/// Returns whether a pipeline prints a field, with or without quotes.
fn only_prints(pipe: &PipeNode) -> bool {
    let mut arguments = pipe.commands.iter().flat_map(|command| &command.args);
    pipe.decl.is_empty()
        && arguments.all(|argument| match argument {
            Expr::Identifier(_, name) => name == "quote" || name == "squote",
            other => matches!(other, Expr::Field(..) | Expr::Variable(..)),
        })
}

fn place(source: &Arc<Source>, start: usize, length: usize) -> Place {
    Place {
        source: Arc::clone(source),
        start,
        length,
    }
}

/// Returns the location of the action that contains a byte offset.
fn action_around(source: &Arc<Source>, offset: usize) -> Place {
    let text = &source.text;
    let start = text[..text.ceil_char_boundary(offset + 2)].rfind("{{").unwrap_or(0);
    place(source, start, text[start..].find("}}").map_or(0, |end| end + 2))
}

fn syntax_error(source: &Arc<Source>, error: TemplateError) -> Diagnostic {
    let (message, place) = match error {
        TemplateError::Parse { line, col, message, .. } | TemplateError::Lex { line, col, message, .. } => {
            let above = source.text.split_inclusive('\n').take(line.saturating_sub(1));
            let offset = above.map(str::len).sum::<usize>() + col.saturating_sub(1);
            (message, Some(action_around(source, offset)))
        }
        other => (other.to_string(), None),
    };
    Diagnostic::error(format!("not a valid Go template: {message}"), place)
        .hint("correct the action; if the file is not a template, begin it with the line `# notemplating`")
}
