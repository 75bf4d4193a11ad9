//! Runs the `hoist` program: parses its arguments and executes one command.

use std::process::ExitCode;

/// Loading Compose files allocates and frees very many small strings and maps. mimalloc does this
/// much faster than the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `build.rs` names the log. Nothing else of it gets into the program.
static COMMIT: Option<[u8; 40]> = last_commit(include_bytes!(env!("HOIST_GIT_LOG")));

/// Each line of the log starts with the former commit, a space, and the new commit.
const fn last_commit(log: &[u8]) -> Option<[u8; 40]> {
    let mut start = log.len().saturating_sub(1);
    while start > 0 && log[start - 1] != b'\n' {
        start -= 1;
    }
    match log.split_at_checked(start + 41) {
        Some((_, rest)) => rest.first_chunk().copied(),
        None => None,
    }
}

fn main() -> ExitCode {
    if let Some(Ok(commit)) = COMMIT.as_ref().map(|digits| str::from_utf8(digits)) {
        hoist_base::commit::set(commit);
    }
    hoist::cli::panic::report_and_exit();
    hoist::open_files::raise_limit();
    // Two TLS stacks in this process must use the same cryptography provider. Install it before
    // either of them is used.
    let _already_set = rustls::crypto::aws_lc_rs::default_provider().install_default();
    if hoist::cli::completion::answer().unwrap_or_else(|error| error.exit()) {
        return ExitCode::SUCCESS;
    }
    let arguments = hoist::cli::Arguments::of_this_process();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = match runtime.enable_all().build() {
        Ok(runtime) => runtime,
        Err(_) => return ExitCode::FAILURE,
    };
    let code = runtime.block_on(hoist::cli::run(arguments));
    // Do not wait for background tasks, such as a followed log.
    runtime.shutdown_background();
    ExitCode::from(code)
}
