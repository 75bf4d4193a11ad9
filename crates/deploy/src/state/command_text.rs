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
    of("scale", &[], &Vec::from_iter(numbers))
}

/// Returns `up` with its options.
pub fn of_up(options: &UpOptions) -> String {
    let in_service = options.in_service.as_ref();
    let flags = [
        ("--upgrade", in_service.is_some_and(|asked| !asked.force)),
        ("--force-upgrade", in_service.is_some_and(|asked| asked.force)),
        ("--build", options.images.build),
        ("--no-build", options.images.no_build),
        ("--pull", options.images.pull),
        ("--force-recreate", options.force_recreate),
        ("--no-recreate", options.no_recreate),
        ("--always-recreate-deps", options.recreate_dependencies),
        ("--no-start", options.no_start),
        ("--renew-anon-volumes", options.renew_volumes),
        ("--recreate-volumes", options.recreate_volumes),
        ("--older-commit", options.older_commit),
        ("--remove-orphans", options.remove_orphans),
        ("--replace-hosts", options.replace_hosts),
        ("--all-at-once", options.all_at_once),
        ("--no-deps", options.no_deps),
    ];
    let batch = in_service.and_then(|asked| Some(format!("--batch-size {}", asked.batch?)));
    let interval = in_service.and_then(|asked| Some(format!("--interval {}", duration_text(asked.interval?))));
    let scale = options
        .scale
        .iter()
        .map(|(service, number)| format!("--scale {service}={number}"));
    let mut arguments = Vec::from_iter(batch.into_iter().chain(interval).chain(scale));
    arguments.extend(options.services.iter().cloned());
    of("up", &flags, &arguments)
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
