//! The hosts and the workload of a test file.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use steadfast_host::__private::{for_test_file, is_system_call};
use steadfast_host::{Client, Host, Process, Workload, servers};
use steadfast_sim::files::FileSystem;
use toml::Spanned;

use super::command::{self, Pipelines, Syntax, split};
use super::format::TestFile;
use super::format::{Contents, Disk, ENTRIES_MAX, HostTable, Ready, Settings, Text};
use super::names::{Member, Names};
use super::search_path::SearchPath;
use super::source::{MANUAL, Mistake};

const DATA: &str = "/data";

/// The limits of the real files that one table copies. Every run holds them in memory.
const COPIED_BYTES_MAX: u64 = 256 << 20;
const COPIED_FILES_MAX: u64 = 10_000;

/// The limit of the copies of all hosts together, which is that of all disks of a run.
const RUN_BYTES_MAX: u64 = 2 << 30;

/// The highest error number of Linux, `EHWPOISON`.
const ERROR_NUMBER_MAX: i32 = 133;

const SERVERS: [&str; 3] = ["postgres", "redis", "etcd"];

const EITHER: &str = "a host needs either `command` or `server`";

const SDK_VARIABLES: [&str; 2] = ["ANTITHESIS_OUTPUT_DIR", "ANTITHESIS_SDK_LOCAL_OUTPUT"];

/// The defaults of `env`. Python would otherwise delay events and logs until it exits.
const VARIABLES: [(&str, &str); 2] = [("HOME", "/home/user"), ("PYTHONUNBUFFERED", "1")];

/// Returns the programs of a file as a workload.
pub(super) fn workload(
    file: &TestFile,
    names: &Names<'_>,
    directory: &Path,
) -> Result<Workload, Mistake> {
    check_shared_files(file.workload.settings())?;
    let mut workload = Workload::new();
    for member in names.hosts() {
        workload = workload.host(host(member, file, names, directory)?);
    }
    check_total_size(names, directory)?;
    let table = &file.workload;
    let program = |name, number| Program {
        name,
        number,
        settings: table.settings(),
        directory,
        pipelines: Pipelines::LastCommand,
    };
    if let Some(command) = &table.setup {
        workload = workload.setup(program("setup", 1).step(command)?);
    }
    for (number, member) in (1..).zip(names.clients()) {
        let process = program(member.name, number).step(&member.command)?;
        let mut client = Client::new(member.name, process);
        if !member.has_history {
            client = client.without_history();
        }
        if member.has_own_machine {
            client = client.own_machine();
        }
        workload = workload.add_client(client);
    }
    for (name, command) in &file.faults.select {
        let name = &*name.get_ref().clone().leak();
        workload = workload.selector(name, program(name, 1).step(command)?);
    }
    if let Some(command) = &table.check {
        let check = Program {
            pipelines: Pipelines::EveryCommand,
            ..program("check", 1)
        };
        workload = workload.check(check.step(command)?);
    }
    if let Some(command) = &table.checker {
        workload = workload.checker(program("checker", 1).step(command)?);
    }
    Ok(workload)
}

/// Rejects a file of the workload that would differ between its programs, which share one disk.
fn check_shared_files(settings: Settings<'_>) -> Result<(), Mistake> {
    for contents in settings.files.values() {
        if let Contents::Inline { text } = contents.get_ref()
            && fill(text, "", 0) != *text
        {
            let message = "all programs of the workload share this file, so it cannot use `{name}` or `{number}`";
            return Err(Mistake::at(
                contents,
                message,
                "pass them in `env` or in the command",
            ));
        }
    }
    Ok(())
}

/// Rejects `files` whose copies on all hosts would not fit into a run.
fn check_total_size(names: &Names<'_>, directory: &Path) -> Result<(), Mistake> {
    let mut total = 0;
    for member in names.hosts() {
        for contents in member.table.settings().files.values() {
            let mut size = Size::default();
            if let Contents::Copy(real) = contents.get_ref() {
                // The host's own table has been checked.
                drop(size.add(&directory.join(real)));
            }
            total += size.bytes;
            if total > RUN_BYTES_MAX {
                let message = format!(
                    "the `files` of all hosts and replicas exceed {} MiB, and are held in memory",
                    RUN_BYTES_MAX >> 20
                );
                return Err(Mistake::at(
                    contents,
                    message,
                    "for read-only files, use `visible`",
                ));
            }
        }
    }
    Ok(())
}

/// Replaces the placeholders, but not a shell's `${name}`.
fn fill(text: &str, name: &str, number: u32) -> String {
    let fill = |part: &str| {
        let named = part.replace("{name}", name);
        named.replace("{number}", &number.to_string())
    };
    text.split("${").map(fill).collect::<Vec<_>>().join("${")
}

fn host(
    member: &Member<'_>,
    file: &TestFile,
    names: &Names<'_>,
    directory: &Path,
) -> Result<Host, Mistake> {
    let table = member.table;
    let program = Program {
        name: member.name,
        number: member.number,
        settings: table.settings(),
        directory,
        pipelines: Pipelines::LastCommand,
    };
    let process = |command: &Option<Text>, server: &Option<Text>| {
        program.service(command.as_ref(), server.as_ref(), member, names)
    };
    let Some(first) = process(&table.command, &table.server)? else {
        return Err(Mistake::at(member.key, EITHER, MANUAL));
    };
    let mut host = Host::new(member.name, first).exit_codes(table.exit_codes.iter().copied());
    if let Some(time) = &table.start_at {
        host = host.start_at(file.workload.during_faults(time)?);
    }
    if let Some(excess) = table.upgrades.get(ENTRIES_MAX) {
        let message = format!("`upgrades` has at most {ENTRIES_MAX} entries");
        return Err(Mistake::at(&excess.at, message, "remove some"));
    }
    check_rollbacks(table)?;
    for upgrade in &table.upgrades {
        let time = file.workload.during_faults(&upgrade.at)?;
        host = match process(&upgrade.command, &upgrade.server)? {
            Some(process) => host.upgrade(time, process),
            None => host.rollback(time),
        };
    }
    for dependency in &table.after {
        host = names
            .resolve(dependency)?
            .into_iter()
            .fold(host, Host::after);
    }
    let Some(ready) = &table.ready else {
        return Ok(host);
    };
    let Ready { port, log, command } = ready.get_ref();
    match (port, log, command) {
        (Some(port @ 1..), None, None) => Ok(host.ready_on_port(*port)),
        (None, Some(text), None) if !text.is_empty() => Ok(host.ready_on_log(program.fill(text))),
        (None, None, Some(command)) => {
            let probe = Program {
                settings: file.workload.settings(),
                ..program
            };
            Ok(host.ready_on_command(probe.step(command)?))
        }
        _ => {
            let hint = r#"write { port = 80 }, { log = "listening" } or { command = "…" }"#;
            Err(Mistake::at(
                ready,
                "`ready` needs exactly one condition",
                hint,
            ))
        }
    }
}

/// Rejects an entry of `upgrades` that has no command, and no earlier upgrade to roll back.
fn check_rollbacks(table: &HostTable) -> Result<(), Mistake> {
    let first = table
        .upgrades
        .iter()
        .min_by_key(|upgrade| upgrade.at.get_ref().0);
    match first.filter(|first| first.command.is_none() && first.server.is_none()) {
        Some(rollback) => Err(Mistake::at(
            &rollback.at,
            "the first upgrade needs a `command` or `server`",
            "only a later entry can be a rollback",
        )),
        None => Ok(()),
    }
}

/// The context in which a command runs.
struct Program<'a> {
    name: &'static str,
    number: u32,
    settings: Settings<'a>,
    directory: &'a Path,
    pipelines: Pipelines,
}

impl Program<'_> {
    fn fill(&self, text: &str) -> String {
        fill(text, self.name, self.number)
    }

    /// Fills a text that is passed to a process, which cannot receive a zero byte.
    fn argument(&self, text: &Text) -> Result<Text, Mistake> {
        if text.get_ref().contains('\0') {
            return Err(Mistake::at(text, "the text has a zero byte", "remove it"));
        }
        Ok(Spanned::new(text.span(), self.fill(text.get_ref())))
    }

    /// Returns the process of a command whose exit code is its result.
    fn step(&self, command: &Text) -> Result<Process, Mistake> {
        if command::has_bare_wait(command.get_ref()) {
            let message = "`wait` without arguments ignores the failures of background processes";
            let hint = "wait for each one: `a & pid=$!; b; wait $pid`";
            return Err(Mistake::at(command, message, hint));
        }
        self.command(command)
    }

    fn command(&self, command: &Text) -> Result<Process, Mistake> {
        let is_provided = |program: &Path| {
            let mut paths = self.settings.files.keys();
            paths.any(|path| program.starts_with(self.directory.join(path.get_ref())))
        };
        let command = self.argument(command)?;
        let mut variables = self.settings.env.iter();
        let configured = variables.find(|(name, _)| name.get_ref() == "PATH");
        let configured = configured.map(|(_, value)| self.fill(value.get_ref()));
        let search_path = SearchPath::of_command(configured.as_deref(), self.directory);
        let process = command::process(
            &command,
            self.pipelines,
            self.directory,
            &search_path,
            is_provided,
        )?;
        self.configure(process, &search_path)
    }

    /// Returns the process of a host or of its upgrade, unless neither key is set.
    fn service(
        &self,
        command: Option<&Text>,
        server: Option<&Text>,
        member: &Member<'_>,
        names: &Names<'_>,
    ) -> Result<Option<Process>, Mistake> {
        let process = match (command, server, &member.table.prepare) {
            (Some(command), None, None) => self.command(command)?.directory(DATA),
            (Some(command), None, Some(prepare)) => {
                self.command(command)?.prepare(DATA, self.step(prepare)?)
            }
            (None, Some(server), None) => self.server(server, &names.resolve(member.key)?)?,
            (None, Some(_), Some(prepare)) => {
                let hint = "fill it with `setup` in [workload]";
                return Err(Mistake::at(
                    prepare,
                    "a `server` prepares its own data",
                    hint,
                ));
            }
            (Some(_), Some(server), _) => return Err(Mistake::at(server, EITHER, MANUAL)),
            (None, None, _) => return Ok(None),
        };
        Ok(Some(process.file_system(
            match member.table.file_system.0 {
                Disk::Ext4 => FileSystem::Ext4,
                Disk::Posix => FileSystem::Posix,
            },
        )))
    }

    fn server(&self, server: &Text, replicas: &[&str]) -> Result<Process, Mistake> {
        let Syntax::Words(words) = split(self.argument(server)?.get_ref()) else {
            let message = "the arguments of a `server` cannot use a shell";
            return Err(Mistake::at(server, message, "put them in single quotes"));
        };
        let name = words.first().map_or("", String::as_str);
        let process = match name.to_ascii_lowercase().as_str() {
            "postgres" => servers::postgres(),
            "redis" => servers::redis(),
            "etcd" => servers::etcd_member(replicas),
            _ => {
                let name = Spanned::new(server.span(), name.to_owned());
                return Err(Mistake::unknown(&name, "server", &SERVERS));
            }
        };
        self.configure(process.args(words.iter().skip(1)), &SearchPath::of_system())
    }

    fn configure(&self, process: Process, search_path: &SearchPath) -> Result<Process, Mistake> {
        let process = search_path.expose(process, self.directory);
        let process = for_test_file(process, search_path.text());
        let mut process = process.visible(self.directory).current_dir(self.directory);
        for (name, value) in VARIABLES {
            process = process.env(name, value);
        }
        for (name, value) in self.settings.env {
            if name.get_ref().is_empty() || name.get_ref().contains(['=', '\0']) {
                return Err(Mistake::at(name, "invalid name of a variable", MANUAL));
            }
            if SDK_VARIABLES.contains(&name.get_ref().as_str()) {
                let message = "the simulator sets this variable to receive assertions";
                return Err(Mistake::at(name, message, "remove it"));
            }
            process = process.env(name.get_ref(), self.argument(value)?.into_inner());
        }
        process = self.add_files(process)?;
        for path in self.settings.visible {
            process = process.visible(self.real(path.get_ref(), path.span())?);
        }
        for (call, error) in self.settings.fail_call {
            let name = call.get_ref().to_ascii_lowercase();
            if !is_system_call(&name) {
                let message = format!("Linux has no system call {:?}", call.get_ref());
                return Err(Mistake::at(call, message, "copy its name from the report"));
            }
            process = process.fail_call(&name, error_number(error)?);
        }
        if let Some(limit) = self.settings.spin_limit {
            process = process.spin_limit(limit.0);
        }
        Ok(process)
    }

    fn add_files(&self, mut process: Process) -> Result<Process, Mistake> {
        let mut copied = Size::default();
        for (key, contents) in self.settings.files {
            let path = self.directory.join(key.get_ref());
            let is_directory = match contents.get_ref() {
                Contents::Inline { text } => {
                    process = process.file(&path, self.fill(text));
                    false
                }
                Contents::Copy(real) => {
                    let real = self.real(real, contents.span())?;
                    copied.add(&real).map_err(|error| {
                        let message = format!("cannot copy {real:?}: {error}");
                        Mistake::at(contents, message, "for read-only files, use `visible`")
                    })?;
                    process = process.copy(&real, &path);
                    real.is_dir()
                }
            };
            let directories = [self.directory, Path::new(DATA), Path::new("/tmp")];
            let is_taken = directories.iter().any(|known| known.starts_with(&path));
            if path.file_name().is_none() || is_taken && !is_directory {
                let message = format!("{:?} is already a directory", key.get_ref());
                return Err(Mistake::at(key, message, "name a path inside it"));
            }
        }
        Ok(process)
    }

    /// Resolves a path of the real machine, which must exist.
    fn real(&self, path: &str, span: Range<usize>) -> Result<PathBuf, Mistake> {
        let joined = self.directory.join(path);
        let real = joined.canonicalize().map_err(|error| Mistake {
            span: Some(span),
            message: format!("cannot read {path:?}: {error}"),
            hint: "paths are relative to the test file; for the contents of a file, write \
                   { text = \"…\" }"
                .to_owned(),
        })?;
        // A link must stay visible by its own name.
        Ok(if path.contains("..") { real } else { joined })
    }
}

/// The total size of real files and directories.
#[derive(Default)]
struct Size {
    files: u64,
    bytes: u64,
}

impl Size {
    /// Adds a file or directory. Fails if the total exceeds a limit.
    fn add(&mut self, path: &Path) -> io::Result<()> {
        let status = path.metadata()?;
        self.files += 1;
        self.bytes += if status.is_file() { status.len() } else { 0 };
        if self.files > COPIED_FILES_MAX || self.bytes > COPIED_BYTES_MAX {
            return Err(io::Error::other(format!(
                "`files` is limited to {} MiB in {COPIED_FILES_MAX} files",
                COPIED_BYTES_MAX >> 20
            )));
        }
        if status.is_dir() {
            for entry in path.read_dir()? {
                self.add(&entry?.path())?;
            }
        }
        Ok(())
    }
}

/// Returns the number of an error such as `ENOSYS`. `Errno` has its names only in `Debug`.
fn error_number(name: &Text) -> Result<i32, Mistake> {
    let is_named = |number: &i32| {
        let error = Errno::from_raw(*number);
        error != Errno::UnknownErrno && format!("{error:?}").eq_ignore_ascii_case(name.get_ref())
    };
    let unknown = || Mistake::at(name, "unknown error", "use a name such as ENOSYS or EPERM");
    (1..=ERROR_NUMBER_MAX).find(is_named).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_a_directory_count_towards_the_limit_of_files() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        assert!(Size::default().add(&directory).is_ok());
        let mut size = Size {
            files: COPIED_FILES_MAX - 1,
            bytes: 0,
        };
        let error = size.add(&directory).unwrap_err();
        assert!(error.to_string().contains("10000 files"), "{error}");
    }
}
