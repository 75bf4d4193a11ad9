//! Shows what hooks print, such as the steps of a migration.

use futures_util::StreamExt;

use crate::event::Event;
use crate::step_context::StepContext;
use hoist_engine::Engine;
use hoist_engine::logs::LogOptions;

/// Reports lines of a hook without the secrets that it has.
pub(super) fn report<'a>(context: &StepContext, service: &str, hook: &str, lines: impl Iterator<Item = &'a str>) {
    let secrets = context.secret_values();
    for line in lines {
        context.events.emit(Event::HookOutput {
            service: service.to_owned(),
            hook: hook.to_owned(),
            line: secrets.hide(line.trim_end()),
        });
    }
}

/// Reports the output of a hook's container as it comes, until that has ended.
pub(super) async fn follow(context: &StepContext, service: &str, hook: &str, engine: &Engine, container: &str) {
    let options = LogOptions {
        follow: true,
        ..LogOptions::default()
    };
    let mut lines = engine.logs_of(container, &options);
    while let Some(line) = lines.next().await {
        match line {
            Ok(line) => report(context, service, hook, line.text.lines()),
            Err(error) => {
                let message = format!("the output of `{hook}` of service `{service}` cannot be read: {error}");
                return context.events.warn(message);
            }
        }
    }
}

/// Runs `waiting` for a hook together with `following` its output, which may lag behind.
pub(super) async fn during<T>(waiting: impl Future<Output = T>, following: impl Future<Output = ()>) -> T {
    const LAST_LINES: std::time::Duration = std::time::Duration::from_secs(2);
    let (mut waiting, mut following) = (std::pin::pin!(waiting), std::pin::pin!(following));
    tokio::select! {
        biased;
        () = &mut following => waiting.await,
        outcome = &mut waiting => {
            let _still_running = tokio::time::timeout(LAST_LINES, following).await;
            outcome
        }
    }
}
