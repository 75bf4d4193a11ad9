//! Exchanges DNS messages over TCP, where no answer is cut or lost.

use std::net::SocketAddr;
use std::time::Duration;

use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::Failure;
use hoist_engine::dns::Record;

const ANSWER_LIMIT: Duration = Duration::from_secs(5);

pub(super) fn name(text: &str) -> Result<Name, String> {
    Name::from_ascii(format!("{}.", text.trim_end_matches('.')))
        .map_err(|_| format!("`{text}` is not a valid name in DNS"))
}

pub(super) fn question(about: &str, kind: RecordType) -> Result<Message, String> {
    let mut message = Message::query();
    message.add_query(Query::query(name(about)?, kind));
    Ok(message)
}

/// Returns the answer, also as it was sent. `server` has a port.
pub(super) async fn exchange(server: &str, message: &Message) -> Result<(Message, Vec<u8>), String> {
    let exchanging = async {
        let (mut bytes, mut stream) = (message.to_vec()?, tokio::net::TcpStream::connect(server).await?);
        stream
            .write_all(&[&u16::try_from(bytes.len())?.to_be_bytes()[..], &bytes].concat())
            .await?;
        bytes.resize(stream.read_u16().await?.into(), 0);
        stream.read_exact(&mut bytes).await?;
        Ok::<_, Failure>((Message::from_vec(&bytes)?, bytes))
    };
    match tokio::time::timeout(ANSWER_LIMIT, exchanging).await {
        Ok(outcome) => outcome.map_err(|error| format!("DNS server {server} does not answer over TCP: {error}")),
        Err(_) => Err(format!("DNS server {server} does not answer over TCP")),
    }
}

/// Returns the records of this name and type, and none at the end of a CNAME.
pub(super) fn records(answer: &Message, name: &str, kind: RecordType) -> Vec<Record> {
    let all = answer.answers.iter().filter(|own| own.record_type() == kind);
    all.map(|own| Record::new(&own.name.to_ascii(), kind.into(), &own.data.to_string()))
        .filter(|own| own.name == name)
        .collect()
}

/// Asks a server, or else the resolvers of this container in turn.
pub(super) async fn ask(server: Option<&str>, name: &str, kind: RecordType) -> Result<Vec<Record>, String> {
    let mut message = question(name, kind)?;
    message.metadata.recursion_desired = server.is_none();
    let mut failure = "the controller knows no resolver".to_owned();
    for server in server.map_or_else(resolvers, |own| vec![own.to_owned()]) {
        match exchange(&server, &message)
            .await
            .map(|(own, _)| (own.response_code, own))
        {
            Ok((ResponseCode::NoError | ResponseCode::NXDomain, answer)) => return Ok(records(&answer, name, kind)),
            Ok((code, _)) => failure = format!("DNS server {server} answers `{code}` for {name}"),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

fn resolvers() -> Vec<String> {
    let text = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let addresses = text
        .lines()
        .filter_map(|line| line.strip_prefix("nameserver")?.trim().parse().ok());
    addresses.map(|own| SocketAddr::new(own, 53).to_string()).collect()
}
