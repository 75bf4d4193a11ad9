//! Finds the program `hoist-controller` of this installation, and makes its image.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

use hoist_engine::observation::ObservedNode;
use hoist_plan::controller::NAME;
use hoist_plan::digest;
use hoist_plan::ingress::IngressError;
use hoist_plan::resources::platforms;

/// The numbers of processors in ELF files, with their names in `uname -m`.
const MACHINES: [(u16, &str); 2] = [(62, "x86_64"), (183, "aarch64")];

/// A build for Linux.
#[derive(Debug)]
pub(crate) struct Program {
    path: PathBuf,
    pub machine: &'static str,
}

impl Program {
    /// Returns a build that one of the managers can run.
    pub(crate) fn find(nodes: &[ObservedNode]) -> Result<Program, IngressError> {
        let own = std::env::current_exe().and_then(std::fs::canonicalize).ok();
        Program::near(own.as_deref().and_then(Path::parent), nodes)
    }

    fn near(folder: Option<&Path>, nodes: &[ObservedNode]) -> Result<Program, IngressError> {
        // A host that is only planned has no platform yet.
        let managers = Vec::from_iter(nodes.iter().filter(|node| node.manager && !node.id.is_empty()));
        let of_release = MACHINES.map(|(_, machine)| format!("../lib/hoist/{NAME}-{machine}"));
        let names = [NAME.to_owned()].into_iter().chain(of_release);
        let mut all = names.filter_map(|name| Program::at(folder?.join(name)));
        let found =
            all.find(|program| managers.is_empty() || managers.iter().any(|node| node.architecture == program.machine));
        found.ok_or_else(|| IngressError::NoController {
            platform: managers
                .first()
                .map_or_else(|| "Linux".to_owned(), |node| platforms::of_node(node)),
        })
    }

    fn at(path: PathBuf) -> Option<Program> {
        let mut header = [0; 20];
        std::fs::File::open(&path).ok()?.read_exact(&mut header).ok()?;
        let (_, machine) = MACHINES
            .into_iter()
            .find(|(number, _)| header.ends_with(&number.to_le_bytes()))?;
        header.starts_with(b"\x7fELF").then_some(Program { path, machine })
    }

    /// Returns the name of the image, which has a digest of the content, and its files as an archive.
    pub(crate) fn image(&self) -> io::Result<(String, Vec<u8>)> {
        let mut archive = tar::Builder::new(Vec::new());
        archive.mode(tar::HeaderMode::Deterministic);
        // Engines cannot unpack sparse files.
        archive.sparse(false);
        archive.append_path_with_name(&self.path, format!("bin/{NAME}"))?;
        for library in self.libraries() {
            archive.append_path_with_name(&library, library.strip_prefix("/").unwrap_or(&library))?;
        }
        let archive = archive.into_inner()?;
        Ok((
            format!("{NAME}:{:.12}", digest::hexadecimal(&Sha256::digest(&archive))),
            archive,
        ))
    }

    /// Returns the libraries of a build that is linked dynamically.
    fn libraries(&self) -> BTreeSet<PathBuf> {
        let listed = hoist_base::machine::ask("ldd", &[&self.path.to_string_lossy()]).unwrap_or_default();
        let paths = listed
            .split_whitespace()
            .filter(|word| word.starts_with('/'))
            .map(Path::new);
        // Before 2.34, glibc loads these only when it resolves a name.
        let with_resolver = |path: &Path| {
            [
                path.to_owned(),
                path.with_file_name("libnss_dns.so.2"),
                path.with_file_name("libresolv.so.2"),
            ]
        };
        paths.flat_map(with_resolver).filter(|path| path.exists()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_must_fit_a_manager() {
        let prefix = tempfile::tempdir().unwrap();
        let write = |name: &str, start: &[u8], machine: u8| {
            let path = prefix.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, [start, &[0; 14], &[machine, 0]].concat()).unwrap();
        };
        write("bin/hoist-controller", b"\xcf\xfa\xed\xfe", 62);
        write("lib/hoist/hoist-controller-aarch64", b"\x7fELF", 183);
        let find = |machine: &str| {
            let node = ObservedNode {
                id: "1".into(),
                manager: true,
                operating_system: "linux".into(),
                architecture: machine.into(),
                ..Default::default()
            };
            Program::near(Some(&prefix.path().join("bin")), &[node])
        };
        assert_eq!(find("aarch64").unwrap().machine, "aarch64");
        assert_eq!(
            find("x86_64").unwrap_err(),
            IngressError::NoController {
                platform: "linux/amd64".into()
            }
        );
    }
}
