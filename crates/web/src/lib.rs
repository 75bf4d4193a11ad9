//! Serves the pages of `hoist ui`.
//!
//! ```text
//! engines --feed--> Board --pages--> HTML --server--> tabs
//! ```
//!
//! Tabs only read the board and say which topics they show. The feed reads each of these once,
//! however many tabs there are, and nothing while there is none.

mod action;
mod board;
mod drawings;
mod feed;
mod guard;
mod pages;
mod script;
mod server;
mod traffic;
mod view;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use tokio::net::TcpListener;

pub use action::Action;
pub use board::{Board, Transcript};
pub use feed::feed;
use hoist_compose::Project;
use hoist_deploy::Operator;
use hoist_deploy::commands::history::RevisionComparison;
pub use pages::{Page, render};

/// The result of a command, or its error as text.
pub type Answer<'a, T> = LocalBoxFuture<'a, Result<T, String>>;

/// What the pages take from the command line, so that both say and do the same.
pub trait Commands {
    /// Loads the Compose files again.
    fn project(&self) -> Result<Arc<Project>, String>;
    /// Returns the output of `hoist plan`.
    fn plan(&self) -> Answer<'_, String>;
    /// Returns the output of `hoist diff`, without its heading.
    fn difference(&self, comparison: &RevisionComparison) -> String;
    /// Returns the effects of each host's loss, as `hoist hosts survive` predicts them.
    fn losses(&self) -> Answer<'_, BTreeMap<String, Vec<String>>>;
    /// Returns `hoist` with the options that select the project.
    fn start(&self) -> String;
    /// Returns the rest of an action's command.
    fn words(&self, action: &Action) -> String;
    /// Returns the plan of an action.
    fn preview<'a>(&'a self, action: &'a Action) -> Answer<'a, String>;
    /// Runs the command of an action, which writes to `output`. Returns whether it has succeeded.
    fn run<'a>(&'a self, action: &'a Action, output: Transcript) -> LocalBoxFuture<'a, bool>;
}

/// A port on the loopback address, with a new token.
pub struct Server {
    listener: TcpListener,
    guard: Arc<guard::Guard>,
}

impl Server {
    /// Takes a port; any free one for 0.
    pub async fn bind(port: u16) -> io::Result<Server> {
        let listener = TcpListener::bind(("127.0.0.1", port)).await?;
        let guard = Arc::new(guard::Guard::new(listener.local_addr()?.port())?);
        Ok(Server { listener, guard })
    }

    /// Returns the URL that admits a browser.
    pub fn link(&self) -> String {
        self.guard.link()
    }

    /// Serves until the operator interrupts, and a running action has ended.
    pub async fn run(self, project: Arc<Project>, operator: &Operator, commands: &dyn Commands, read_only: bool) {
        let board = Board::new(read_only);
        let serving = tokio::spawn(axum::serve(self.listener, server::router(self.guard, board.clone())).into_future());
        feed(&board, project, operator, commands).await;
        serving.abort();
    }
}
