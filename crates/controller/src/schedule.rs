//! Decides when to order. Pure; all times are seconds since 1970.

use crate::ca::OrderError;
use crate::self_check::Sight;
use hoist_engine::acme::{Attempts, Certificate};

const MINUTE: i64 = 60;
const HOUR: i64 = 3600;
/// Let's Encrypt allows five failed validations of a name in an hour.
const REFUSALS_IN_AN_HOUR: usize = 4;
/// The CA may see what the pool does not, so a failed self-check only delays an order.
const WRONG_NAME_DELAY: i64 = 30 * MINUTE;
/// After these failures, attempts get rarer. Let's Encrypt pauses a name that fails about 1,000 times.
const MANY_FAILURES: u32 = 48;
/// This many failures without a validation take about ten minutes.
const PASSING_FAILURES: u32 = 8;
/// An order is given up after this many failures, which take about three hours at first and eight later. ZeroSSL
/// leaves some orders `processing` for days.
const FAILURES_OF_AN_ORDER: u32 = 16;
const LONGEST_PAUSE: i64 = 6 * HOUR;
const LONGEST_ERROR: usize = 1000;

/// Returns the time at which these percent of a certificate's life have passed.
fn at_percent(certificate: &Certificate, percent: i64) -> i64 {
    certificate.stored + (certificate.expires - certificate.stored) * percent / 100
}

/// Returns the time of the renewal. The bounds keep a CA from causing a loop or an expiry.
pub(crate) fn renewal(certificate: &Certificate, suggested: Option<i64>) -> i64 {
    match suggested {
        Some(time) => time.max(at_percent(certificate, 1)).min(at_percent(certificate, 90)),
        None => at_percent(certificate, 66),
    }
}

/// Returns whether a certificate is renewed with one that is due, so that the routers change once.
pub(crate) fn joins_batch(certificate: &Certificate, now: i64) -> bool {
    now >= at_percent(certificate, 50)
}

/// Returns whether the CA may be called now.
pub(crate) fn may_order(attempts: &Attempts, sight: &Sight, now: i64) -> bool {
    let has_improved = !sight.is_wrong && attempts.seen.as_ref().is_some_and(|seen| *seen != sight.text);
    let recent = attempts.refusals.iter().filter(|time| now - **time < HOUR);
    let limit = if attempts.failures < MANY_FAILURES {
        REFUSALS_IN_AN_HOUR
    } else {
        1
    };
    (now >= attempts.next || has_improved) && recent.count() < limit
}

/// Returns whether a name that could use DNS-01 tries HTTP-01 this time. The CA may see another zone than the pool.
pub(crate) fn tries_http(attempts: &Attempts) -> bool {
    let is_lasting = attempts.seen.is_some() || attempts.failures > PASSING_FAILURES;
    attempts.failures % 2 == 1 && is_lasting && !attempts.name.starts_with('*')
}

/// Delays the first order of a name that does not lead to the pool.
pub(crate) fn await_dns(attempts: &mut Attempts, sight: &Sight, now: i64) {
    attempts.error = Some(sight.text.clone());
    attempts.seen = Some(sight.text.clone());
    attempts.next = now + WRONG_NAME_DELAY;
}

/// Notes a failure and the time of the next attempt. `expires`: of the certificate in use.
pub(crate) fn after_failure(
    attempts: &mut Attempts,
    error: &OrderError,
    sight: &Sight,
    expires: Option<i64>,
    now: i64,
) {
    attempts.error = Some(error.to_string().chars().take(LONGEST_ERROR).collect());
    attempts.seen = None;
    let (first, longest) = match error {
        OrderError::Unavailable(_) | OrderError::NoPlace(_) | OrderError::Nonce => (2, HOUR / 2),
        OrderError::Refused(_) | OrderError::Validation(_) => {
            attempts.order = None;
            attempts.refusals.retain(|time| now - time < HOUR);
            attempts.refusals.push(now);
            (
                MINUTE,
                if attempts.failures < MANY_FAILURES {
                    HOUR / 2
                } else {
                    LONGEST_PAUSE
                },
            )
        }
    };
    if let OrderError::Validation(_) | OrderError::NoPlace(_) = error {
        attempts.seen = Some(sight.text.clone());
    }
    // Attempts get closer as a valid certificate nears its end.
    let left = expires
        .filter(|expires| *expires > now)
        .map_or(longest, |expires| (expires - now) / 8);
    attempts.next = now + (first << attempts.failures.min(16)).min(longest).min(left).max(first);
    attempts.failures = attempts.failures.saturating_add(1);
    if attempts.failures.is_multiple_of(FAILURES_OF_AN_ORDER) {
        attempts.order = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sight(text: impl ToString, is_wrong: bool) -> Sight {
        Sight {
            text: text.to_string(),
            is_wrong,
        }
    }

    /// Returns the times of the orders of a week in which all validations fail.
    fn failing(seen: impl Fn(i64) -> Sight) -> Vec<i64> {
        let (mut attempts, mut times) = (Attempts::default(), Vec::new());
        for now in (0..7 * 24 * HOUR).step_by(20) {
            if may_order(&attempts, &seen(now), now) {
                times.push(now);
                after_failure(
                    &mut attempts,
                    &OrderError::Validation("no".into()),
                    &seen(now),
                    None,
                    now,
                );
            }
        }
        times
    }

    #[test]
    fn failing_name_stays_within_the_limits_and_is_never_given_up() {
        let (steady, changing) = (failing(|_| sight("same", true)), failing(|now| sight(now, false)));
        assert!((48..80).contains(&steady.len()) && changing.len() < 220, "{steady:?}");
        for times in [steady, changing] {
            assert!(times.windows(5).all(|five| five[4] - five[0] >= HOUR), "{times:?}");
        }
    }

    #[test]
    fn wrong_name_waits_for_a_change_or_half_an_hour() {
        let mut attempts = Attempts::default();
        await_dns(&mut attempts, &sight("none", true), 0);
        assert!(!may_order(&attempts, &sight("another server", true), 60));
        assert!(may_order(&attempts, &sight("the pool", false), 60));
        assert!(may_order(&attempts, &sight("none", true), 1800));
    }

    #[test]
    fn http_takes_turns_with_a_failing_dns_01_except_for_wildcards() {
        let turns = |name: &str, error: OrderError| {
            let mut attempts = Attempts {
                name: name.into(),
                ..Attempts::default()
            };
            Vec::from_iter((1..=11).filter(|_| {
                after_failure(&mut attempts, &error, &sight("", false), None, 0);
                tries_http(&attempts)
            }))
        };
        assert_eq!(turns("a.org", OrderError::Validation("no".into())), [1, 3, 5, 7, 9, 11]);
        assert_eq!(turns("a.org", OrderError::Unavailable("slow".into())), [9, 11]);
        assert!(turns("*.a.org", OrderError::Validation("no".into())).is_empty());
    }

    #[test]
    fn order_that_stays_in_processing_is_given_up_after_hours() {
        let mut attempts = Attempts {
            order: Some("stuck".to_owned()),
            ..Attempts::default()
        };
        let mut now = 0;
        while attempts.order.is_some() && now < 24 * HOUR {
            now = attempts.next;
            let error = OrderError::Unavailable("timed out".into());
            after_failure(&mut attempts, &error, &sight("right", false), None, now);
        }
        assert!((2 * HOUR..6 * HOUR).contains(&now), "{now}");
    }

    #[test]
    fn renewal_follows_the_ca_within_bounds() {
        let certificate = Certificate {
            stored: 1000,
            expires: 2000,
            ..Certificate::default()
        };
        let times = [None, Some(1200), Some(0), Some(5000)].map(|time| renewal(&certificate, time));
        assert_eq!(times, [1660, 1200, 1010, 1900]);
    }
}
