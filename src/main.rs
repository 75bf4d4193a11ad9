//! Runs the `hoist` program: parses its arguments and executes one command.

// The future of a command contains those of all its steps. Their types nest deeper than 128 levels.
#![recursion_limit = "256"]

use std::process::ExitCode;

/// Loading Compose files allocates and frees very many small strings and maps. mimalloc does this
/// much faster than the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The usual stack of a main thread. In a debug build, the nested futures of a step need more than
/// Tokio's 2 MiB.
const STACK: usize = 8 << 20;

fn main() -> ExitCode {
    hoist::cli::panic::report_and_exit();
    // Two TLS stacks in this process must use the same cryptography provider. Install it before
    // either of them is used.
    let _already_set = rustls::crypto::aws_lc_rs::default_provider().install_default();
    if hoist::cli::completion::answer().unwrap_or_else(|error| error.exit()) {
        return ExitCode::SUCCESS;
    }
    let arguments = hoist::cli::Arguments::of_this_process();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = match runtime.enable_all().thread_stack_size(STACK).build() {
        Ok(runtime) => runtime,
        Err(_) => return ExitCode::FAILURE,
    };
    let code = runtime.block_on(hoist::cli::run(arguments));
    // Do not wait for background tasks, such as a followed log.
    runtime.shutdown_background();
    ExitCode::from(code)
}
