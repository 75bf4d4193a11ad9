//! Lists the packages that Docker needs on hosts with AppArmor or SELinux. Pure.
//!
//! The engine confines each container with an AppArmor profile or an SELinux policy. If the profile
//! loader or the policy is missing, no container starts. Docker's packages only recommend these
//! packages, so minimal installations lack them.

use crate::facts::HostSurvey;

/// Returns the missing packages, by their names in the host's distribution.
pub(crate) fn missing_packages(survey: &HostSurvey) -> Vec<&'static str> {
    let manager = survey.facts.package_manager.as_deref().unwrap_or_default();
    let mut packages = Vec::new();
    if survey.facts.apparmor && !survey.state.apparmor_parser {
        match manager {
            "apt" => packages.push("apparmor"),
            "zypper" => packages.push("apparmor-parser"),
            // No distribution with dnf ships AppArmor. On such a host, the test container reports
            // the problem.
            _ => {}
        }
    }
    if survey.facts.selinux.is_some() && !survey.state.container_selinux && matches!(manager, "dnf" | "zypper") {
        packages.push("container-selinux");
    }
    packages
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_survey;

    fn missing(manager: &str, change: impl FnOnce(&mut HostSurvey)) -> Vec<&'static str> {
        let mut survey = test_survey();
        survey.facts.package_manager = Some(manager.to_string());
        change(&mut survey);
        missing_packages(&survey)
    }

    #[test]
    fn apparmor_package_depends_on_the_package_manager() {
        let apparmor = |survey: &mut HostSurvey| survey.facts.apparmor = true;
        assert_eq!(missing("apt", apparmor), ["apparmor"]);
        assert_eq!(missing("zypper", apparmor), ["apparmor-parser"]);
        assert!(missing("dnf", apparmor).is_empty());
    }

    #[test]
    fn selinux_requires_the_container_policy() {
        for mode in ["enforcing", "permissive"] {
            let selinux = |survey: &mut HostSurvey| survey.facts.selinux = Some(mode.to_string());
            assert_eq!(missing("dnf", selinux), ["container-selinux"]);
            assert_eq!(missing("zypper", selinux), ["container-selinux"]);
            assert!(missing("apt", selinux).is_empty());
        }
    }

    #[test]
    fn installed_or_disabled_modules_need_no_packages() {
        assert!(missing("apt", |_| ()).is_empty());
        let both = |survey: &mut HostSurvey| {
            survey.facts.apparmor = true;
            survey.facts.selinux = Some("enforcing".to_string());
            survey.state.apparmor_parser = true;
            survey.state.container_selinux = true;
        };
        for manager in ["apt", "dnf", "zypper"] {
            assert!(missing(manager, both).is_empty());
        }
    }
}
