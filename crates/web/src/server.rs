//! Answers the requests of tabs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::sse::{Event, Sse};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Form, Router, middleware};
use serde_json::json;

use crate::board::{Activity, Board, Topic};
use crate::guard::{self, Guard};
use crate::{Action, Page, render, script};

/// The pause between two events of a tab.
const PAUSE: Duration = Duration::from_millis(400);
const ASSETS: [(&str, &str, &str); 2] = [
    (
        "style.css",
        "text/css; charset=utf-8",
        include_str!("../assets/style.css"),
    ),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

type Fields = BTreeMap<String, String>;
type Refusal = (StatusCode, String);

pub(crate) fn router(guard: Arc<Guard>, board: Board) -> Router {
    let path = |rest: &str| format!("{}{rest}", guard.base);
    Router::new()
        .route(&path(""), get(async || Redirect::to("overview")))
        .route(&path("run"), post(run))
        .route(&path("{name}"), get(page))
        .route(&path("{name}/events"), get(events))
        .with_state(board)
        .layer(middleware::from_fn_with_state(guard, guard::check))
}

fn find(name: &str, fields: Fields) -> Result<Page, Refusal> {
    Page::new(name, fields).map_err(|reason| (StatusCode::NOT_FOUND, reason))
}

async fn page(
    State(board): State<Board>,
    Path(name): Path<String>,
    Query(fields): Query<Fields>,
) -> Result<Response, Refusal> {
    if let Some((_, kind, content)) = ASSETS.into_iter().find(|(own, ..)| *own == name) {
        return Ok(([(header::CONTENT_TYPE, kind)], content).into_response());
    }
    let html = render(&board, &find(&name, fields)?)
        .map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    Ok(Html(script::add_to(&html)).into_response())
}

/// Each event has the page if it has changed, and the new lines of its log. A tab that gets no event
/// knows that it is stale.
async fn events(
    State(board): State<Board>,
    Path(name): Path<String>,
    Query(fields): Query<Fields>,
) -> Result<Response, Refusal> {
    let start = (board, find(&name, fields)?, String::new(), 0);
    let events = futures_util::stream::unfold(start, async |(board, page, shown, mut last_line)| {
        if !shown.is_empty() {
            tokio::time::sleep(PAUSE).await;
        }
        let (html, mut lines) = (render(&board, &page).ok()?, Vec::new());
        for topic in page.topics().filter(|topic| matches!(topic, Topic::Log(..))) {
            for (number, replica, text) in &board.lock().want(topic.clone()).lines {
                if *number > last_line {
                    last_line = *number;
                    lines.push(json!([replica, text]));
                }
            }
        }
        let event =
            Event::default().data(json!({"html": (html != shown).then_some(&html), "lines": lines}).to_string());
        Some((Ok::<_, Infallible>(event), (board, page, html, last_line)))
    });
    Ok(Sse::new(events).into_response())
}

async fn run(State(board): State<Board>, Form(fields): Form<Fields>) -> Result<Redirect, Refusal> {
    let action = Action::of(&fields).map_err(|reason| (StatusCode::BAD_REQUEST, reason))?;
    let mut state = board.lock();
    match state.activity.as_ref().filter(|last| last.has_succeeded.is_none()) {
        _ if state.read_only => return Err((StatusCode::FORBIDDEN, "`hoist ui` runs with `--read-only`".to_owned())),
        // A second click.
        Some(running) if running.action == action => {}
        Some(_) => {
            return Err((
                StatusCode::CONFLICT,
                "another action is running; go back and wait for its end".to_owned(),
            ));
        }
        None => {
            let preview = state.entries.get(&Topic::Preview(action.clone()));
            let plan = preview.and_then(|own| own.value.as_ref()?.0.get_attr("plan").ok());
            let plan = plan.ok_or((
                StatusCode::CONFLICT,
                "the plan of this action is not shown; go back and wait for it".to_owned(),
            ))?;
            state.activity = Some(Activity {
                plan: plan.to_string(),
                action,
                command: String::new(),
                output: Default::default(),
                has_succeeded: None,
            })
        }
    }
    Ok(Redirect::to("activity"))
}
