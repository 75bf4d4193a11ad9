use super::*;

fn drawn(random: &mut fastrand::Rng, requests: u64, share: f64) -> Counts {
    let mut own = Counts::default();
    (own.0[0], own.0[2]) = (requests, (0..requests).filter(|_| random.f64() < share).count() as u64);
    own
}

#[test]
fn only_a_worse_release_is_found_however_often_it_is_judged() {
    for seed in 0..1000 {
        let random = &mut fastrand::Rng::with_seed(seed);
        let share = [0.0, 0.001, 0.01, 0.05][seed as usize % 4];
        let (old, rate) = (drawn(random, 1000, share), random.u64(20..60));
        let mut is_found = |share| {
            let mut new = Counts::default();
            (0..30).any(|_| {
                new += &drawn(random, rate, share);
                is_worse(&old, &new)
            })
        };
        assert_eq!([is_found(share), is_found(0.2)], [false, true], "{seed}");
    }
}

/// Returns the minutes at which a problem begins or ends.
fn changes<T>(minutes: i64, mut value: impl FnMut(i64) -> T, judge: fn(&Series<T>, i64) -> Verdict) -> Vec<i64> {
    let (mut series, mut all) = (Series::new(), Vec::new());
    for minute in 0..minutes {
        series.insert(minute * MINUTE, value(minute));
        if let (Verdict::Bad(_), 0) | (Verdict::Good(_), 1) = (judge(&series, minute * MINUTE + 59), all.len() % 2) {
            all.push(minute);
        }
    }
    all
}

#[test]
fn fault_of_a_route_begins_once_and_ends_once() {
    for (rate, usual, fault) in [(2, 0.0, 1.0), (20, 0.01, 0.3), (60, 0.03, 0.3), (1000, 0.0, 0.03)] {
        let random = &mut fastrand::Rng::with_seed(rate);
        let share = |minute| if (120..300).contains(&minute) { fault } else { usual };
        let found = changes(400, |minute| drawn(random, rate, share(minute)), of_route);
        assert!(matches!(found[..], [120..=126, 300..=316]), "{rate}: {found:?}");
    }
}

#[test]
fn disk_is_reported_before_it_is_full_and_not_for_one_image() {
    let found = |used: fn(i64) -> i64| changes(500, |minute| Usage([0, 0, 0, 0, 50_000, used(minute) as u64]), of_disk);
    assert_eq!(found(|minute| if minute < 100 { 10_000 } else { 40_000 }), [0; 0]);
    assert_eq!(
        found(|minute| if minute < 100 { 45_100 - minute % 2 * 200 } else { 9000 }),
        [0, 100]
    );
    assert_eq!(
        found(|minute| if minute < 400 { 50 + minute * 100 } else { 9000 }),
        [260, 400]
    );
}
