//! Finds the program `hoist-controller` of this installation, and makes its image.

mod command;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};

use hoist_bootstrap::viewers::{Build, PROGRAMS};
use hoist_engine::containers::UploadedFile;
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

/// The places where this installation may have builds.
pub(crate) struct Programs {
    /// The folder of `hoist`.
    own: Option<PathBuf>,
    /// The folder for builds that the operator adds. Those of another commit are elsewhere.
    added: PathBuf,
}

impl Programs {
    /// `state` is Hoist's state directory.
    pub(crate) fn of(state: &Path) -> Programs {
        let program = std::env::current_exe().and_then(std::fs::canonicalize).ok();
        let build = hoist_base::commit::get().unwrap_or(env!("CARGO_PKG_VERSION"));
        Programs {
            own: program.as_deref().and_then(Path::parent).map(Path::to_owned),
            added: state.join(format!("controllers/{build:.12}")),
        }
    }

    /// Returns the build for a processor, such as `x86_64`.
    pub(crate) fn for_machine(&self, machine: &str) -> Result<Program, IngressError> {
        let name = format!("{NAME}-{machine}");
        let installed = (self.own.iter()).flat_map(|own| [own.join(NAME), own.join("../lib/hoist").join(&name)]);
        let mut all = installed.chain([self.added.join(&name)]).filter_map(Program::at);
        all.find(|program| program.machine == machine).ok_or_else(|| {
            let platform = platforms::own("linux", machine);
            if MACHINES.iter().all(|(_, known)| *known != machine) {
                return IngressError::NoController { platform };
            }
            let hint = command::hint(self.own.as_deref(), &platform, &self.added);
            IngressError::ControllerNotBuilt { platform, hint }
        })
    }

    /// Returns the same build as the filter for viewers, or why there is none.
    pub(crate) fn filter(&self, machine: &str) -> Result<Build, String> {
        let program = self.for_machine(machine).map_err(|error| match error {
            IngressError::ControllerNotBuilt { hint, .. } => format!("viewers need `{NAME}` for {machine}; {hint}"),
            other => other.to_string(),
        })?;
        let pack = || {
            // Its name is known only once it is packed.
            let (files, words) = program.in_folder("FOLDER")?;
            let mut archive = tar::Builder::new(Vec::new());
            for file in files {
                let mut header = tar::Header::new_gnu();
                header.set_size(file.content.len() as u64);
                header.set_mode(file.mode);
                archive.append_data(&mut header, file.path.trim_start_matches("FOLDER/"), &file.content[..])?;
            }
            let archive = archive.into_inner()?;
            let digest = format!("{:.12}", digest::hexadecimal(&Sha256::digest(&archive)));
            let placed = |word: &String| word.replace("FOLDER", &format!("{PROGRAMS}/{digest}"));
            let words = words.iter().map(placed).collect();
            io::Result::Ok(Build { digest, archive, words })
        };
        pack().map_err(|error| format!("cannot read {}: {error}", program.path.display()))
    }

    /// Returns the builds for the hosts' processors. A manager can run at least one of them.
    pub(crate) fn for_pool(&self, nodes: &[ObservedNode]) -> Result<Vec<Program>, IngressError> {
        // A host that is only planned has no platform yet.
        let known = Vec::from_iter(nodes.iter().filter(|node| !node.id.is_empty()));
        let is_used = |machine: &&str| known.is_empty() || known.iter().any(|node| node.architecture == *machine);
        let machines = MACHINES.map(|(_, machine)| machine).into_iter().filter(is_used);
        let found = Vec::from_iter(machines.filter_map(|machine| self.for_machine(machine).ok()));
        let mut managers = Vec::from_iter(known.iter().filter(|node| node.manager));
        let fits = |own: &Program| managers.is_empty() || managers.iter().any(|node| node.architecture == own.machine);
        if found.iter().any(fits) {
            return Ok(found);
        }
        // The error names a processor for which a build can be added.
        managers.retain(|node| MACHINES.iter().any(|(_, machine)| node.architecture == *machine));
        let first = managers.first().copied().or(known.iter().find(|node| node.manager));
        Ok(vec![
            self.for_machine(first.map_or(MACHINES[0].1, |node| &node.architecture))?,
        ])
    }
}

impl Program {
    /// Returns the files that run in a folder of any container, and the words that start them there.
    pub(crate) fn in_folder(&self, folder: &str) -> io::Result<(Vec<UploadedFile>, Vec<String>)> {
        let place = |path: &Path| format!("{folder}/{}", path.file_name().unwrap_or_default().display());
        let mut files = Vec::new();
        for path in self.libraries()?.iter().chain([&self.path]) {
            files.push(UploadedFile {
                path: place(path),
                content: std::fs::read(path)?,
                mode: 0o555,
                user: 0,
                group: 0,
            });
        }
        let mut words = Vec::new();
        if let Some(loader) = loader(&File::open(&self.path)?)? {
            words.extend([
                format!("/{}", place(Path::new(&loader))),
                "--library-path".to_owned(),
                format!("/{folder}"),
            ]);
        }
        words.push(format!("/{}", place(&self.path)));
        Ok((files, words))
    }

    fn at(path: PathBuf) -> Option<Program> {
        let mut header = [0; 20];
        File::open(&path).ok()?.read_exact(&mut header).ok()?;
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
        for (place, library) in places(self.libraries()?) {
            archive.append_path_with_name(library, place.trim_prefix("/"))?;
        }
        let archive = archive.into_inner()?;
        Ok((
            format!("{NAME}:{:.12}", digest::hexadecimal(&Sha256::digest(&archive))),
            archive,
        ))
    }

    /// Returns the libraries of a build that is linked dynamically, with their loader.
    fn libraries(&self) -> io::Result<BTreeSet<PathBuf>> {
        let Some(loader) = loader(&File::open(&self.path)?)? else {
            return Ok(BTreeSet::new());
        };
        // The loaders of glibc and musl have this option. Not every system has `ldd`.
        let listed = hoist_base::machine::ask(&loader, &["--list", &self.path.to_string_lossy()]).ok_or_else(|| {
            io::Error::other(format!(
                "`{loader} --list` does not find the libraries of {}; set `x-pool.controller.image` to an image \
                 from `crates/controller/Dockerfile` of Hoist's repository",
                self.path.display()
            ))
        })?;
        let paths = (listed.split_whitespace().chain([loader.as_str()]))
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
        Ok(paths.flat_map(with_resolver).filter(|path| path.exists()).collect())
    }
}

/// Returns the loader that a 64-bit ELF file names (System V ABI, "Program Header": `PT_INTERP`).
fn loader(file: &File) -> io::Result<Option<String>> {
    let number = |offset: u64, bytes: usize| {
        let mut value = [0; 8];
        file.read_exact_at(&mut value[..bytes], offset)?;
        io::Result::Ok(u64::from_le_bytes(value))
    };
    let (first, size, count) = (number(32, 8)?, number(54, 2)?, number(56, 2)?);
    for segment in (0..count).map(|index| first + index * size) {
        if number(segment, 4)? == 3 {
            let mut path = vec![0; number(segment + 32, 2)? as usize];
            file.read_exact_at(&mut path, number(segment + 8, 8)?)?;
            return Ok(Some(String::from_utf8_lossy(&path).trim_end_matches('\0').to_owned()));
        }
    }
    Ok(None)
}

/// Returns the library for each path of the image. The image has no cache of the loader, through
/// which some systems find libraries. So each is also in the folder of libc, which a loader searches.
fn places(libraries: BTreeSet<PathBuf>) -> BTreeMap<PathBuf, PathBuf> {
    let libc = libraries.iter().find(|path| path.ends_with("libc.so.6"));
    let next_to_libc = |library: &PathBuf| {
        let name = library
            .file_name()
            .filter(|name| name.to_string_lossy().starts_with("lib"))?;
        Some((libc?.with_file_name(name), library.clone()))
    };
    let own = libraries.iter().map(|library| (library.clone(), library.clone()));
    libraries.iter().filter_map(next_to_libc).chain(own).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn libraries_of_other_folders_are_also_next_to_libc() {
        let of_gentoo = [
            "/lib64/ld-linux-x86-64.so.2",
            "/usr/lib64/libc.so.6",
            "/usr/lib/gcc/14/libgcc_s.so.1",
        ];
        let mut all = places(of_gentoo.map(PathBuf::from).into());
        assert_eq!(
            all.remove(Path::new("/usr/lib64/libgcc_s.so.1")).unwrap(),
            Path::new(of_gentoo[2])
        );
        assert_eq!(all, of_gentoo.map(|path| (path.into(), path.into())).into());
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn build_without_its_loader_gets_no_image() {
        let shell = Program::at("/bin/sh".into()).unwrap();
        let name = loader(&File::open(&shell.path).unwrap()).unwrap().unwrap();
        let libraries = shell.libraries().unwrap();
        assert!(libraries.contains(Path::new(&name)), "{libraries:?}");

        let mut content = std::fs::read(&shell.path).unwrap();
        let start = content.windows(name.len()).position(|bytes| bytes == name.as_bytes());
        content[start.unwrap() + 1] = b'X';
        let foreign = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&foreign, content).unwrap();
        let error = Program::at(foreign.path().into()).unwrap().image().unwrap_err();
        assert!(error.to_string().contains("does not find the libraries"), "{error}");
    }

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
            let (own, added) = (Some(prefix.path().join("bin")), prefix.path().join("added"));
            Programs { own, added }.for_pool(&[node])
        };
        assert_eq!(find("aarch64").unwrap()[0].machine, "aarch64");
        let error = find("x86_64").unwrap_err();
        assert!(matches!(error, IngressError::ControllerNotBuilt { platform, .. } if platform == "linux/amd64"));
        write("added/hoist-controller-x86_64", b"\x7fELF", 62);
        assert_eq!(find("x86_64").unwrap()[0].machine, "x86_64");
        let platform = "linux/riscv64".into();
        assert_eq!(find("riscv64").unwrap_err(), IngressError::NoController { platform });
    }
}
