//! A server with the files of a release.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Serves the files with GitHub's paths, and returns its address. The repositories `wrong/hoist` and
/// `cut/hoist` damage each archive.
pub fn serve(files: BTreeMap<String, Vec<u8>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut client in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&client).lines().map(Result::unwrap);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
            let path = head[0].split(' ').nth(1).unwrap();
            let (folder, name) = path.rsplit_once('/').unwrap();
            let answer = match files.get(name) {
                Some(_) if folder.ends_with("/hoist/releases/latest/download") => {
                    format!("302 Found\r\nlocation: ../../download/v{VERSION}/{name}\r\n\r\n").into_bytes()
                }
                Some(content) if folder.ends_with(&format!("/hoist/releases/download/v{VERSION}")) => {
                    let head = format!("200 OK\r\ncontent-length: {}\r\n\r\n", content.len());
                    let mut answer = [head.as_bytes(), content].concat();
                    match (path.split('/').nth(1), name.ends_with(".tar.gz")) {
                        // The time in the header of gzip has no checksum of its own.
                        (Some("wrong"), true) => answer[head.len() + 4] ^= 1,
                        (Some("cut"), true) => answer.truncate(answer.len() / 2),
                        _ => {}
                    }
                    answer
                }
                _ => b"404 Not Found\r\n\r\n".to_vec(),
            };
            client.write_all(&[b"HTTP/1.0 ", &answer[..]].concat()).unwrap();
        }
    });
    address
}
