//! Tests of the library and of the program that need no engine, no network and no privileges.

mod architecture;
mod bad_input;
mod cloud_keys;
mod completion;
mod environments;
mod fetched_secrets;
mod host_planning;
mod init;
mod installing;
mod loading;
mod log;
mod packing;
mod planning;
mod previews;
mod released_paths;
mod silent_cloud;
mod simulated_engine;
mod stored_formats;
mod ui;
