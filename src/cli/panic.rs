//! Reports a panic, which is a bug in Hoist, and ends the process with its own exit code.
//!
//! A panic on any thread ends the process at once. Otherwise, the command could wait forever for a
//! lost task, or report success. The next run completes the interrupted work, as after `kill -9`.

use std::io::Write;
use std::panic::PanicHookInfo;

/// Exit code after a panic: `EX_SOFTWARE` of `sysexits.h`.
pub const EXIT_CODE: u8 = 70;

/// Installs a panic hook that prints one sentence and ends the process with [`EXIT_CODE`].
///
/// The panic's own message is omitted, because it may quote input values such as secrets. If
/// `RUST_BACKTRACE` is set, the hook also prints the message and the stack.
pub fn report_and_exit() {
    let full = std::panic::take_hook();
    let wants_more = std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
    std::panic::set_hook(Box::new(move |panic| {
        if wants_more {
            full(panic);
        }
        // Ignore a closed stderr instead of panicking again.
        let _unwritten = writeln!(std::io::stderr(), "{}", sentence(panic));
        #[expect(clippy::exit, reason = "the panic may be on a thread that is never joined")]
        std::process::exit(EXIT_CODE.into());
    }));
}

fn sentence(panic: &PanicHookInfo<'_>) -> String {
    let location = panic.location().map_or_else(
        || "an unknown location".to_owned(),
        |location| format!("{}:{}", file_in_crate(location.file()), location.line()),
    );
    let version = env!("CARGO_PKG_VERSION");
    format!(
        "error: Hoist crashed at {location}. This is a bug: please report this line, the command and the input \
         (hoist {version})"
    )
}

/// Removes the folder of the package registry from a path: `src/plan/operations/up.rs`,
/// `miette-7.6.0/src/lib.rs`.
fn file_in_crate(file: &str) -> &str {
    let packages = file
        .find("/registry/src/")
        .map(|at| &file[at + "/registry/src/".len()..]);
    packages
        .and_then(|path| path.split_once('/'))
        .map_or(file, |(_, path)| path)
}

/// Panics if the environment of a debug build requests it, so that a test can check the output.
#[cfg(debug_assertions)]
pub async fn on_request() {
    match std::env::var("HOIST_DEBUG_PANIC").as_deref() {
        Ok("main") => panic!("asked for, with a secret: swordfish"),
        Ok("task") => {
            let task = tokio::spawn(async { panic!("asked for, with a secret: swordfish") });
            let _lost = task.await;
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::file_in_crate;

    #[test]
    fn panic_location_omits_the_build_directory() {
        assert_eq!(file_in_crate("src/plan/operations/up.rs"), "src/plan/operations/up.rs");
        let path = "/home/ann/.cargo/registry/src/crates.example-1949cf8c/miette-7.6.0/src/lib.rs";
        assert_eq!(file_in_crate(path), "miette-7.6.0/src/lib.rs");
    }
}
