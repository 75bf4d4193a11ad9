//! Facts about the machine that runs Hoist.
//!
//! Linux has them in `/proc`, which is fast and also exists in a container without any programs.
//! Other systems, such as macOS, are asked through their standard programs.

use std::process::Command;

/// Returns the trimmed output of a program of the operating system; `None` if it fails or prints
/// nothing. The user's search path, language and time zone do not affect it.
pub fn ask(program: &str, arguments: &[&str]) -> Option<String> {
    let output = Command::new(program)
        .args(arguments)
        .env_clear()
        .envs([("PATH", "/usr/bin:/bin:/usr/sbin:/sbin"), ("TZ", "UTC0")])
        .output()
        .ok()
        .filter(|output| output.status.success())?;
    trimmed(&output.stdout)
}

/// Returns the host name, as `hostname` prints it.
pub fn host_name() -> Option<String> {
    read("/proc/sys/kernel/hostname").or_else(|| ask("uname", &["-n"]))
}

/// Returns an id that differs between machines, and is new after each boot.
pub fn boot_id() -> Option<String> {
    read("/proc/sys/kernel/random/boot_id").or_else(|| ask("sysctl", &["-n", "kern.bootsessionuuid"]))
}

/// Returns the load average of the last minute.
pub fn load_average() -> Option<f64> {
    first_number(&read("/proc/loadavg").or_else(|| ask("sysctl", &["-n", "vm.loadavg"]))?)
}

fn read(path: &str) -> Option<String> {
    trimmed(&std::fs::read(path).ok()?)
}

fn trimmed(bytes: &[u8]) -> Option<String> {
    Some(String::from_utf8_lossy(bytes).trim().to_owned()).filter(|text| !text.is_empty())
}

fn first_number(text: &str) -> Option<f64> {
    text.split_whitespace().find_map(|word| word.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_has_all_facts() {
        assert_eq!(host_name().unwrap(), ask("uname", &["-n"]).unwrap());
        assert!(boot_id().is_some());
        assert!(load_average().is_some());
    }

    #[test]
    fn missing_failing_or_silent_program_gives_no_answer() {
        assert_eq!(ask("no-such-program", &[]), None);
        assert_eq!(ask("sh", &["-c", "echo text; exit 1"]), None);
        assert_eq!(ask("echo", &[]), None);
    }

    #[test]
    fn load_is_read_in_the_formats_of_linux_and_macos() {
        assert_eq!(first_number("1.50 0.75 0.25 2/345 6789"), Some(1.5));
        assert_eq!(first_number("{ 1.50 0.75 0.25 }"), Some(1.5));
    }
}
