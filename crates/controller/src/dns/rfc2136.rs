//! Changes a zone with dynamic updates (RFC 2136), signed with TSIG (RFC 8945).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hickory_proto::op::{Message, OpCode, ResponseCode, UpdateMessage};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::rdata::tsig::{TsigAlgorithm, TsigError};
use hickory_proto::rr::{self, DNSClass, RData, RecordType, TSigner};

use super::{Answer, Provider, messages};
use hoist_engine::dns::{Record, TTL};

/// The seconds by which the clocks may differ.
const FUDGE: u16 = 300;

pub(super) struct Primary {
    zone: String,
    server: String,
    signer: TSigner,
}

/// Reads a key as `tsig-keygen` prints it, or as `nsupdate -y` takes it.
fn signer(text: &str) -> Option<TSigner> {
    let words = Vec::from_iter(
        text.split(|own: char| own.is_whitespace() || "\"{};:".contains(own))
            .filter(|own| !own.is_empty()),
    );
    let (["key", name, "algorithm", algorithm, "secret", key] | [algorithm, name, key]) = words[..] else {
        return None;
    };
    let algorithm = match algorithm.to_ascii_lowercase().as_str() {
        "hmac-sha256" => TsigAlgorithm::HmacSha256,
        "hmac-sha384" => TsigAlgorithm::HmacSha384,
        "hmac-sha512" => TsigAlgorithm::HmacSha512,
        _ => return None,
    };
    TSigner::new(STANDARD.decode(key).ok()?, algorithm, messages::name(name).ok()?, FUDGE).ok()
}

impl Primary {
    pub(super) fn new(zone: &str, server: &str, key: &str) -> Result<Primary, String> {
        let signer = signer(key).ok_or(
            "it is not the output of `tsig-keygen NAME`, nor `hmac-sha256:NAME:BASE64`; SHA-384 and SHA-512 work too",
        )?;
        Ok(Primary {
            zone: zone.to_owned(),
            server: server.to_owned(),
            signer,
        })
    }

    /// Questions are signed too, because the key may select a view.
    async fn call(&self, mut message: Message, action: &str) -> Result<Message, String> {
        let Primary { zone, server, signer } = self;
        let verifier = message
            .finalize(signer, crate::now().unsigned_abs())
            .map_err(|error| error.to_string())?;
        let (answer, bytes) = messages::exchange(server, &message).await?;
        let problem = match (answer.signature().and_then(|own| own.data.error), answer.response_code) {
            (Some(TsigError::BadTime), _) => "refuses the key: its clock differs from that of the pool".to_owned(),
            (Some(TsigError::BadKey), _) => "refuses the key: it knows none of that name and algorithm".to_owned(),
            (Some(_), _) => "refuses the key: it has another secret for it".to_owned(),
            (_, ResponseCode::NoError | ResponseCode::NXDomain) => match verifier.map(|mut own| own.verify(&bytes)) {
                Some(Ok(_)) => return Ok(answer),
                _ => "does not sign its answer with the key".to_owned(),
            },
            (_, ResponseCode::NotAuth | ResponseCode::NotZone) => format!("has no zone `{zone}`"),
            // PowerDNS answers a wrong secret so.
            (_, ResponseCode::Refused) if answer.signature().is_none() => {
                format!("has another secret for the key, or does not let it {action} in zone `{zone}`")
            }
            (_, ResponseCode::Refused) => format!("does not let this key {action} in zone `{zone}`"),
            (_, code) => format!("fails to {action} in zone `{zone}`: {code}"),
        };
        Err(format!("DNS server {server} {problem}"))
    }

    fn update(&self) -> Result<Message, String> {
        let mut message = messages::question(&self.zone, RecordType::SOA)?;
        message.metadata.op_code = OpCode::Update;
        Ok(message)
    }
}

fn encoded(record: &Record, dns_class: DNSClass, ttl: u32) -> Result<rr::Record, String> {
    let data = match record.value.parse::<std::net::IpAddr>() {
        Ok(address) if record.kind != "TXT" => address.into(),
        _ => RData::TXT(TXT::try_new(std::iter::once(record.value.as_bytes())).map_err(|error| error.to_string())?),
    };
    let mut own = rr::Record::from_rdata(messages::name(&record.name)?, ttl, data);
    own.dns_class = dns_class;
    Ok(own)
}

impl Provider for Primary {
    fn read<'a>(&'a self, name: &'a str) -> Answer<'a, Vec<Record>> {
        Box::pin(async move {
            // A wildcard answers questions, but does not meet the prerequisite that a name is in use.
            let (mut empty, mut in_use) = (
                self.update()?,
                rr::Record::update0(messages::name(name)?, 0, RecordType::ANY),
            );
            in_use.dns_class = DNSClass::ANY;
            empty.add_pre_requisite(in_use);
            let mut all = Vec::new();
            if self.call(empty, "make changes").await?.response_code == ResponseCode::NoError {
                for kind in [RecordType::CNAME, RecordType::A, RecordType::AAAA, RecordType::TXT] {
                    let answer = self
                        .call(messages::question(name, kind)?, &format!("read {name}"))
                        .await?;
                    all.extend(messages::records(&answer, name, kind));
                    // An alias has no other record, and the server may refuse to follow it.
                    if kind == RecordType::CNAME && !all.is_empty() {
                        break;
                    }
                }
            }
            Ok(all)
        })
    }

    fn change<'a>(&'a self, add: &'a [Record], remove: &'a [Record]) -> Answer<'a, ()> {
        Box::pin(async move {
            let (mut message, mut names) = (self.update()?, std::collections::BTreeSet::new());
            for (all, class, ttl) in [(add, DNSClass::IN, TTL), (remove, DNSClass::NONE, 0)] {
                for record in all {
                    message.add_update(encoded(record, class, ttl)?);
                    names.insert(record.name.as_str());
                }
            }
            self.call(message, &format!("change {}", Vec::from_iter(names).join(" and ")))
                .await
                .map(drop)
        })
    }

    fn server(&self) -> Option<&str> {
        Some(&self.server)
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::{Message, OpCode, ResponseCode};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use crate::dns::Provider;

    #[tokio::test]
    async fn refusal_without_a_signature_may_mean_a_wrong_secret() {
        let server = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap().to_string();
        let refusing = async {
            let (mut stream, _) = server.accept().await.unwrap();
            let mut bytes = vec![0; stream.read_u16().await.unwrap().into()];
            stream.read_exact(&mut bytes).await.unwrap();
            let id = Message::from_vec(&bytes).unwrap().id;
            let answer = Message::error_msg(id, OpCode::Update, ResponseCode::Refused)
                .to_vec()
                .unwrap();
            stream.write_u16(answer.len().try_into().unwrap()).await.unwrap();
            stream.write_all(&answer).await.unwrap();
        };
        let primary = super::Primary::new("a.org", &address, "hmac-sha256:pool:a2V5").unwrap();
        let error = tokio::join!(primary.read("www.a.org"), refusing).0.unwrap_err();
        assert!(
            error.contains("has another secret for the key, or does not let it make changes"),
            "{error}"
        );
    }

    #[test]
    fn key_has_one_of_two_forms_and_a_strong_algorithm() {
        let keys = [
            "key \"pool\" {\n\talgorithm hmac-sha256;\n\tsecret \"a2V5\";\n};\n",
            "HMAC-SHA512:pool.:a2V5",
            "hmac-md5:pool:a2V5",
            "a2V5",
        ];
        let read = keys.map(|text| {
            super::signer(text).is_some_and(|own| own.key() == b"key" && own.signer_name().to_ascii() == "pool.")
        });
        assert_eq!(read, [true, true, false, false]);
    }
}
