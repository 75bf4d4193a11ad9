//! Generates ids, and finds objects by id, name or the beginning of an id.

/// Generates pseudo-random ids that are the same in each run.
#[derive(Debug, Default, Clone)]
pub(super) struct Ids {
    counter: u64,
    reserved: Option<String>,
}

impl Ids {
    /// Makes `id` the next one, if it is not `None`.
    pub(super) fn reserve(&mut self, id: Option<&str>) {
        self.reserved = id.map(str::to_owned);
        // A reserved id may come from this sequence, so continue with another one.
        self.counter = self.counter.wrapping_add(1);
    }

    fn next(&mut self) -> u64 {
        // SplitMix64 distributes consecutive numbers.
        self.counter = self.counter.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.counter ^ (self.counter >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Returns the id of an engine's object: 64 hexadecimal digits.
    pub(super) fn of_engine(&mut self) -> String {
        let reserved = self.reserved.take();
        reserved.unwrap_or_else(|| (0..4).map(|_| format!("{:016x}", self.next())).collect())
    }

    /// Returns the id of a cluster's object: 25 digits and lower-case letters.
    pub(super) fn of_cluster(&mut self) -> String {
        let mut id = self.reserved.take().unwrap_or_default();
        while id.len() < 25 {
            let mut number = self.next();
            for _ in 0..12 {
                let digit = u32::try_from(number % 36).unwrap_or_default();
                id.extend(char::from_digit(digit, 36));
                number /= 36;
            }
        }
        id.truncate(25);
        id
    }
}

/// Finds an object by its id, by its name, or by the beginning of its id, in this order. Returns the
/// number of matches as an error if it is not 1.
pub(super) fn find<'a>(
    wanted: &str,
    objects: impl Iterator<Item = (&'a str, &'a str)> + Clone,
) -> Result<&'a str, usize> {
    if let Some((id, _)) = objects.clone().find(|(id, _)| *id == wanted) {
        return Ok(id);
    }
    let named: Vec<&str> = objects
        .clone()
        .filter(|(_, name)| *name == wanted)
        .map(|(id, _)| id)
        .collect();
    let matching = match named.is_empty() && !wanted.is_empty() {
        true => objects
            .filter(|(id, _)| id.starts_with(wanted))
            .map(|(id, _)| id)
            .collect(),
        false => named,
    };
    match matching.as_slice() {
        [only] => Ok(only),
        several => Err(several.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_have_the_form_of_real_ones_and_differ() {
        let mut ids = Ids::default();
        let all: std::collections::BTreeSet<String> = (0..100).map(|_| ids.of_cluster()).collect();
        assert_eq!(all.len(), 100);
        assert!(all.iter().all(|id| id.len() == 25));
        assert_eq!(ids.of_engine().len(), 64);
    }

    #[test]
    fn names_come_before_beginnings_of_ids() {
        let objects = [("abc1", "web"), ("abc2", "abc"), ("abd3", "web")];
        let found = |wanted| find(wanted, objects.iter().copied());
        assert_eq!(found("abc1"), Ok("abc1"));
        assert_eq!(found("abc"), Ok("abc2"));
        assert_eq!(found("abd"), Ok("abd3"));
        assert_eq!(found("web"), Err(2));
        assert_eq!(found("none"), Err(0));
    }
}
