//! The end of `hoist forward` in the network of a replica. It only has its standard streams, and opens no port.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Shutdown, TcpStream};
use std::os::fd::AsFd;
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;

/// The first argument of the program for this purpose.
pub(crate) const COMMAND: &str = "forward";
/// An engine does not notice that the operator's machine has lost its network.
const LONGEST_SILENCE: Duration = Duration::from_secs(90);
const CONNECT_LIMIT: Duration = Duration::from_secs(3);

/// With a port and addresses, carries one connection. Without, keeps the container running for those.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    match arguments.split_first().map(|(port, addresses)| carry(port, addresses)) {
        Some(Err(error)) => {
            let _nobody_to_tell = io::stderr().write_all(error.to_string().as_bytes());
            return ExitCode::FAILURE;
        }
        Some(Ok(())) => {}
        None => {
            let (sender, signs) = mpsc::channel();
            std::thread::spawn(move || while io::stdin().read_exact(&mut [0]).is_ok() && sender.send(()).is_ok() {});
            while signs.recv_timeout(LONGEST_SILENCE).is_ok() {}
        }
    }
    ExitCode::SUCCESS
}

/// Writes one byte as soon as an address accepts, and then what comes from there.
fn carry(port: &str, addresses: &[String]) -> io::Result<()> {
    let port: u16 = port.parse().map_err(io::Error::other)?;
    let connect = |address: IpAddr| TcpStream::connect_timeout(&(address, port).into(), CONNECT_LIMIT);
    let mut others = addresses
        .iter()
        .filter_map(|address| connect(address.parse().ok()?).ok());
    let mut stream = connect([127, 0, 0, 1].into()).or_else(|error| others.next().ok_or(error))?;
    stream.set_nodelay(true)?;
    // `Stdout` would hold back all after the last line break.
    let (mut output, mut sending) = (
        File::from(io::stdout().as_fd().try_clone_to_owned()?),
        stream.try_clone()?,
    );
    output.write_all(b"+")?;
    std::thread::spawn(move || copy(&mut io::stdin(), &mut sending).and(sending.shutdown(Shutdown::Write)));
    copy(&mut stream, &mut output)
}

/// With the concrete types, `io::copy` would use `splice`, which locks the pipe while it waits for the socket.
fn copy(from: &mut dyn Read, to: &mut dyn Write) -> io::Result<()> {
    io::copy(from, to).map(drop)
}
