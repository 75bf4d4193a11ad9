//! Runs the `hoist` program: parses its arguments and executes one command.

use std::process::ExitCode;

/// Loading Compose files allocates and frees very many small strings and maps. mimalloc does this
/// much faster than the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    hoist_base::commit::set(include_str!(env!("HOIST_COMMIT_FILE")));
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
