//! The identities of a pool: its certificate authority (CA), its operators and its hosts.
//! `docs/internals/decisions/operator-certificates.md` gives the reasons for the design.

mod ca_key;
mod certificate_store;
mod client_certificate;
mod error;
pub(crate) mod host_certificate;
mod host_trust;
mod ownership;
mod record;
#[cfg(test)]
mod tests;
mod x509;

pub use ca_key::{CaAccess, Protection};
pub use certificate_store::{CertificateStore, Trust, pool_key};
pub use error::TrustError;
pub use host_certificate::NodeTrust;
pub(crate) use host_trust::host_keys;
pub use host_trust::{HostLogin, HostTrust, release};
pub use record::{Enrolment, TrustRecord};
pub use x509::{Certificate, DAY, date, now};
