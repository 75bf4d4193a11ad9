//! Chooses the addresses of a host on which its Docker API listens. Pure.

use std::net::{IpAddr, SocketAddr};

use crate::facts::HostSurvey;

/// Returns the host's own addresses at which operators arrive when they connect to `login`, an IP
/// address or a name. They differ from it behind NAT, such as a floating IP.
pub(crate) fn kept(survey: &HostSurvey, login: &str) -> Vec<IpAddr> {
    let state = &survey.state;
    let mut named = match login.parse::<IpAddr>() {
        Ok(address) => vec![address],
        // A name can have several addresses. Keep the present ones, because a change restarts the
        // engine.
        Err(_) => {
            Vec::from_iter((state.listen.iter()).filter_map(|listen| Some(listen.parse::<SocketAddr>().ok()?.ip())))
        }
    };
    named.retain(|address| state.addresses.contains(address));
    if named.is_empty() {
        // The address of a tunnel that ends on the host is not the address at which clients reach the
        // API.
        named.extend(state.ssh_address.filter(|address| !address.is_loopback()));
    }
    named
}

/// Returns the address for operators with the version of IP that `kept` lacks, if the host's name has
/// a record of it among `resolved`.
pub(crate) fn of_other_version(survey: &HostSurvey, kept: &[IpAddr], resolved: &[IpAddr]) -> Option<IpAddr> {
    let [kept] = kept else { return None };
    let is_other = |address: &IpAddr| address.is_ipv4() != kept.is_ipv4() && !address.is_loopback();
    let records = Vec::from_iter(resolved.iter().copied().filter(is_other));
    let own = records
        .iter()
        .copied()
        .filter(|address| survey.state.addresses.contains(address))
        .min();
    // Behind NAT, the host does not have the address of its record.
    let translated = (survey.state.ssh_address.into_iter().chain(survey.facts.private_address)).find(is_other);
    own.or(records.first().and(translated))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_survey;

    fn with_both_versions() -> (HostSurvey, [IpAddr; 2]) {
        let (mut survey, both) = (test_survey(), ["10.0.0.5", "fd00::5"].map(|text| text.parse().unwrap()));
        (survey.state.addresses, survey.state.ssh_address) = (both.into(), Some(both[0]));
        (survey, both)
    }

    #[test]
    fn api_listens_where_operators_arrive() {
        let (mut survey, [four, six]) = with_both_versions();
        survey.state.listen = vec!["2376".to_owned()];
        assert_eq!(kept(&survey, "fd00::5"), [six]);
        assert_eq!(kept(&survey, "203.0.113.7"), [four]);
        assert_eq!(kept(&survey, "web.example.org"), [four]);
        survey.state.listen = vec!["[fd00::5]:2376".to_owned()];
        assert_eq!(kept(&survey, "web.example.org"), [six]);
        survey.state.listen.push("10.0.0.5:2376".to_owned());
        assert_eq!(kept(&survey, "web.example.org"), [six, four]);
        survey.state.ssh_address = "127.0.0.1".parse().ok();
        assert!(kept(&survey, "203.0.113.7").is_empty());
    }

    #[test]
    fn name_with_both_records_adds_the_other_address() {
        let (mut survey, [four, six]) = with_both_versions();
        assert_eq!(of_other_version(&survey, &[four], &[four, six]), Some(six));
        assert_eq!(of_other_version(&survey, &[four], &[four]), None);
        assert_eq!(of_other_version(&survey, &[four, six], &[four, six]), None);
        survey.state.ssh_address = Some(six);
        assert_eq!(of_other_version(&survey, &[six], &[six]), None);
        let outside_nat = "203.0.113.7".parse().unwrap();
        assert_eq!(of_other_version(&survey, &[six], &[outside_nat, six]), Some(four));
    }
}
