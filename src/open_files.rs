//! Raises the limit of open files. Each host needs several connections, and macOS starts programs
//! with a limit of 256.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// `OPEN_MAX` of macOS, which may refuse more even if the hard limit is infinite.
const WANTED: u64 = 10_240;

/// Raises the soft limit of this process, as far as the hard limit allows. Never lowers it.
pub fn raise_limit() {
    // Small pools work with any limit.
    let _refused = setrlimit(Resource::Nofile, raised(getrlimit(Resource::Nofile)));
}

/// In a limit, `None` is infinite.
fn raised(limit: Rlimit) -> Rlimit {
    let allowed = limit.maximum.map_or(WANTED, |maximum| maximum.min(WANTED));
    Rlimit {
        current: limit.current.map(|current| current.max(allowed)),
        maximum: limit.maximum,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_rises_within_the_hard_limit() {
        for (current, maximum, expected) in [
            (Some(256), None, Some(WANTED)),
            (Some(1024), Some(524_288), Some(WANTED)),
            (Some(256), Some(4096), Some(4096)),
            (Some(65_536), None, Some(65_536)),
            (None, None, None),
        ] {
            let limit = raised(Rlimit { current, maximum });
            assert_eq!((limit.current, limit.maximum), (expected, maximum));
        }
    }

    #[test]
    fn system_accepts_the_raised_limit() {
        let expected = raised(getrlimit(Resource::Nofile));
        raise_limit();
        assert_eq!(getrlimit(Resource::Nofile).current, expected.current);
    }
}
