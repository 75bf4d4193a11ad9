//! Numbers the replicas of a service on one engine.

/// Returns the numbers of `count` replicas in ascending order, given those of the existing ones.
///
/// Existing replicas keep their numbers, and new ones follow the highest. If there are too many,
/// the outdated ones go first, and then those with the highest numbers.
pub(super) fn choose(mut numbers: Vec<u64>, count: usize, is_outdated: impl Fn(u64) -> bool) -> Vec<u64> {
    if numbers.len() > count {
        numbers.sort_by_cached_key(|number| (is_outdated(*number), *number));
        numbers.truncate(count);
    }
    numbers.sort_unstable();
    let highest = numbers.last().copied().unwrap_or(0);
    let new = (1..).map_while(|step| highest.checked_add(step));
    numbers.into_iter().chain(new).take(count).collect()
}
