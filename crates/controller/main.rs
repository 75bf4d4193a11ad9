//! The program `hoist-controller`, which Hoist runs inside a pool.

fn main() -> std::process::ExitCode {
    hoist_controller::main()
}
