//! Samples of errors of one engine.

use std::io;

use super::{Sample, denied, lines};
use crate::cli::CliError;
use hoist_engine::EngineError;

pub fn calls() -> Vec<Sample> {
    samples!(
        EngineError,
        CliError::Engine,
        Unreachable {
            engine: "default".into(),
            endpoint: "unix:///var/run/docker.sock".into(),
            source: refused_connection()
        } | Unreachable {
            engine: "lab-2".into(),
            endpoint: "tcp://10.0.0.6:2376".into(),
            source: "no answer within 10 s".into()
        },
        Identity {
            engine: "lab-1".into(),
            reason: "`cert.pem` has no certificate".into()
        },
        Context {
            context: "prod".into(),
            reason: "the context does not exist".into()
        },
        Call {
            engine: "lab-1".into(),
            action: "create config `shop_site`".into(),
            status: Some(400),
            message: "invalid label".into()
        },
        NoQuorum {
            engine: "lab-1".into(),
            action: "list nodes".into(),
            message: "The swarm does not have a leader".into(),
        },
        Image {
            engine: "lab-1".into(),
            image: "nginx:1.72".into(),
            reason: "manifest unknown".into()
        },
        Index {
            image: "registry.example/web:1".into(),
            reason: "authentication required (401 Unauthorized)".into()
        },
        Copy {
            engine: "lab-1".into(),
            image: "shop-web".into(),
            reason: "write layer.tar: no space left on device".into()
        },
        Build {
            image: "shop-web".into(),
            reason: "The command '/bin/sh -c make' returned a non-zero code: 2".into(),
            output: lines([
                "Step 3/4 : RUN make",
                "make: *** No targets specified and no makefile found.  Stop."
            ]),
        },
        BuildRefused {
            image: "shop-web".into(),
            reason: "`--check` needs Docker Engine 27 or later (engine `default` has version 26.1.5)".into(),
            hint: "check the Dockerfile on a newer engine",
        },
        BuildContext {
            path: "/home/ann/shop/web".into(),
            source: denied()
        },
    )
}

/// Returns the error of a call that the engine refused.
pub fn refused() -> EngineError {
    EngineError::Call {
        engine: "lab-1".into(),
        action: "create network `shop_default`".into(),
        status: Some(403),
        message: "network with name shop_default already exists".into(),
    }
}

/// Returns the error of an engine that is not running on this machine.
pub fn not_running() -> EngineError {
    EngineError::Unreachable {
        engine: "default".into(),
        endpoint: "unix:///var/run/docker.sock".into(),
        source: refused_connection(),
    }
}

fn refused_connection() -> Box<io::Error> {
    // The number differs between systems.
    let message = "Connection refused (os error 111)";
    Box::new(io::Error::new(io::ErrorKind::ConnectionRefused, message))
}
