//! Formats commands as text for locks, audit records and `hoist history`.

use std::collections::BTreeMap;

use hoist_compose::units::duration_text;
use hoist_plan::UpOptions;

/// Returns a command with the flags that are set, and its arguments.
pub fn of(command: &str, flags: &[(&str, bool)], arguments: &[String]) -> String {
    let mut words = vec![command];
    words.extend(flags.iter().filter(|(_, given)| *given).map(|(flag, _)| *flag));
    words.extend(arguments.iter().map(String::as_str));
    words.join(" ")
}

/// Returns `scale` with its arguments.
pub fn of_scale(replicas: &BTreeMap<String, u64>) -> String {
    let numbers = replicas.iter().map(|(service, number)| format!("{service}={number}"));
    let words: Vec<String> = ["scale".to_owned()].into_iter().chain(numbers).collect();
    words.join(" ")
}

/// Returns `up` with its options.
pub fn of_up(options: &UpOptions) -> String {
    let in_service = options.in_service.as_ref();
    let flags = [
        (in_service.is_some_and(|asked| !asked.force), "--upgrade"),
        (in_service.is_some_and(|asked| asked.force), "--force-upgrade"),
        (options.images.build, "--build"),
        (options.images.no_build, "--no-build"),
        (options.images.pull, "--pull"),
        (options.force_recreate, "--force-recreate"),
        (options.no_recreate, "--no-recreate"),
        (options.recreate_dependencies, "--always-recreate-deps"),
        (options.no_start, "--no-start"),
        (options.renew_volumes, "--renew-anon-volumes"),
        (options.recreate_volumes, "--recreate-volumes"),
        (options.remove_orphans, "--remove-orphans"),
        (options.replace_hosts, "--replace-hosts"),
        (options.all_at_once, "--all-at-once"),
        (options.no_deps, "--no-deps"),
    ];
    let flags = flags
        .iter()
        .filter(|(given, _)| *given)
        .map(|(_, flag)| (*flag).to_owned());
    let batch = in_service.and_then(|asked| Some(format!("--batch-size {}", asked.batch?)));
    let interval = in_service.and_then(|asked| Some(format!("--interval {}", duration_text(asked.interval?))));
    let words = ["up".to_owned()].into_iter().chain(flags).chain(batch).chain(interval);
    let scale = options
        .scale
        .iter()
        .map(|(service, number)| format!("--scale {service}={number}"));
    words
        .chain(scale)
        .chain(options.services.iter().cloned())
        .collect::<Vec<_>>()
        .join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use hoist_plan::operations::in_service::InService;

    #[test]
    fn command_text_contains_the_given_options() {
        assert_eq!(of_up(&UpOptions::default()), "up");
        let upgrade = UpOptions {
            services: vec!["web".to_owned()],
            remove_orphans: true,
            all_at_once: true,
            in_service: Some(InService {
                batch: std::num::NonZeroU64::new(2),
                ..InService::default()
            }),
            scale: [("db".to_owned(), 3)].into(),
            ..UpOptions::default()
        };
        let given = "up --upgrade --remove-orphans --all-at-once --batch-size 2 --scale db=3 web";
        assert_eq!(of_up(&upgrade), given);
        assert_eq!(of_scale(&upgrade.scale), "scale db=3");
    }
}
