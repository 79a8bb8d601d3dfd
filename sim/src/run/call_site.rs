//! Reduces a backtrace to the frames that locate a call.
//!
//! Stable Rust exposes the frames of a [`Backtrace`](std::backtrace::Backtrace) only as text, which
//! [`frames`] parses.

use std::panic::Location;

use nix::unistd::{AccessFlags, access};

/// The number of frames that fit in a failure report.
const FRAMES_MAX: usize = 7;

/// Crates, each with a part of the paths of its source files.
type Crates = [(&'static str, &'static str)];

const SIMULATOR: &Crates = &[
    ("steadfast_sim", "/sim/src/"),
    ("steadfast_host", "/sim/host/src/"),
    // The directories of the published packages.
    ("steadfast_sim", "/steadfast-sim-0."),
    ("steadfast_host", "/steadfast-host-0."),
    ("madsim", "/madsim-"),
    ("async_task", "/async-task-"),
];

const STANDARD: &Crates = &[
    ("std", "/library/std/"),
    ("__rustc", "/library/std/"),
    ("core", "/library/core/"),
    ("alloc", "/library/alloc/"),
    ("test", "/library/test/"),
];

const LIBRARIES: &Crates = &[
    ("tokio", "/tokio-1."),
    ("tokio_util", "/tokio-util-"),
    ("futures_core", "/futures-core-"),
    ("futures_util", "/futures-util-"),
    ("steadfast_tokio", "/sim/tokio/src/"),
];

/// The crates through which other libraries open their sockets.
const SOCKETS: [&str; 4] = ["futures", "mio", "socket2", "tokio"];

struct Frame<'a> {
    /// With only line tables as debug information, it may lack its module path.
    function: &'a str,
    /// The source location, or an empty string.
    place: &'a str,
}

impl Frame<'_> {
    fn is_rust(&self) -> bool {
        self.function.contains("::") || self.place.contains(".rs:")
    }

    /// Returns the place, with the directory of the package if that is one of the simulator's. A
    /// backtrace omits the current directory, which is that of the package under test.
    fn full_place(&self) -> String {
        if let Some(relative) = self.place.strip_prefix("./")
            && let Ok(directory) = std::env::current_dir()
            && directory.starts_with(env!("CARGO_MANIFEST_DIR"))
        {
            return directory.join(relative).display().to_string();
        }
        self.place.to_owned()
    }

    /// Returns the name of its crate, if the backtrace shows it.
    fn crate_name(&self) -> Option<&str> {
        if let Some((_, path)) = self.place.split_once("/registry/src/") {
            return Some(path.split('/').nth(1)?.rsplit_once('-')?.0);
        }
        let (root, _) = self
            .function
            .trim_start_matches(['<', '&'])
            .split_once("::")?;
        Some(root).filter(|root| !root.contains([' ', '<']))
    }

    /// Without debug information, most dependencies count as the program.
    fn is_in_program(&self) -> bool {
        let is_dependency =
            self.place.contains("/registry/src/") || library_path(self.place).is_some();
        !is_dependency && !self.is_in(STANDARD) && !self.is_in(LIBRARIES)
    }

    /// Returns `true` if neither a place nor a module path shows its crate, as in some optimized code.
    fn is_anonymous(&self) -> bool {
        let name = self.function.split('<').next().unwrap_or_default();
        self.place.is_empty() && !name.is_empty() && !name.contains("::")
    }

    fn describe(&self) -> String {
        match self.place {
            "" => self.function.to_owned(),
            _ => format!("{} at {}", self.function, self.place()),
        }
    }

    /// Returns the place, which starts at the workspace like that of a panic.
    fn place(&self) -> String {
        let in_workspace = self.place.strip_prefix("./").and_then(|relative| {
            let package = std::env::current_dir().ok()?;
            // `Path::exists` would be reported as a node's use of the real disk.
            let root = package
                .ancestors()
                .find(|folder| access(&folder.join("Cargo.lock"), AccessFlags::F_OK).is_ok())?;
            Some(package.strip_prefix(root).ok()?.join(relative))
        });
        match in_workspace {
            Some(path) => path.display().to_string(),
            None => portable_path(self.place).to_owned(),
        }
    }

    fn is_in(&self, crates: &Crates) -> bool {
        let mut path = self.function.trim_start_matches(['<', '&']);
        // A blanket implementation, such as `<&mut F as core::future::Future>`, belongs to its trait.
        if let Some((implementor, rest)) = path.split_once(" as ")
            && !implementor.contains("::")
        {
            path = rest;
        }
        let path = path.split('<').next().unwrap_or(path);
        let place = self.full_place();
        crates
            .iter()
            .any(|(name, source)| match path.split_once("::") {
                Some((root, _)) if !root.contains(' ') => root == *name,
                Some(_) | None => place.contains(source),
            })
    }
}

/// Returns the frames of Rust code outside the simulator, innermost first.
fn frames(backtrace: &str) -> Vec<Frame<'_>> {
    let mut frames: Vec<Frame<'_>> = Vec::new();
    for line in backtrace.lines().map(str::trim) {
        if let (Some(place), Some(frame)) = (line.strip_prefix("at "), frames.last_mut()) {
            frame.place = place;
        } else if let Some((_, function)) = line.split_once(": ") {
            let place = "";
            frames.push(Frame { function, place });
        }
    }
    frames.retain(|frame| frame.is_rust() && !frame.is_in(SIMULATOR));
    frames
}

/// Splits the backtrace of a task at the program's innermost frame. Returns the paths of the library
/// code within it, with `/` as the separator, and that frame as `at FILE:LINE` or `in FUNCTION`.
pub(crate) fn library_call(backtrace: &str) -> (String, Option<String>) {
    // The frames outside the task's wrapper belong to the executor. `Tracked` cannot mark it, because
    // that type also occurs in the generic arguments of a join handle.
    let wrapper =
        ["ownership::tracked::Running", "ownership/tracked.rs"].map(|name| backtrace.find(name));
    let end = wrapper
        .into_iter()
        .flatten()
        .min()
        .unwrap_or(backtrace.len());
    let mut paths = String::new();
    for frame in frames(&backtrace[..end]) {
        if frame.is_in_program() && !frame.is_anonymous() {
            let caller = match frame.place.trim_start_matches("./").rsplit_once(':') {
                Some((line, _column)) => format!("at {}", portable_path(line)),
                None => format!("in `{}`", frame.function.trim_end_matches("::{{closure}}")),
            };
            return (paths, Some(caller));
        }
        if frame.place.is_empty() {
            paths.push_str(&frame.function.replace("::", "/"));
        }
        paths.push_str(frame.place);
    }
    (paths, None)
}

/// Returns the crates that have led to the opening of a socket, innermost first.
pub(crate) fn calling_crates(backtrace: &str) -> Vec<String> {
    let mut names = Vec::new();
    for frame in frames(backtrace) {
        if let Some(name) = frame.crate_name()
            && !frame.is_in(STANDARD)
            && !frame.is_in(LIBRARIES)
            && !SOCKETS.contains(&name)
            && !names.iter().any(|known| known == name)
        {
            names.push(name.to_owned());
        }
    }
    names
}

/// Returns one line for each of the innermost frames of `backtrace`, in the format of
/// [`std::backtrace::Backtrace`]. Of the standard library's frames, only the function that
/// other code called is kept.
pub(crate) fn call_site(backtrace: &str) -> String {
    let frames = frames(backtrace);
    let caller = frames.iter().position(|frame| !frame.is_in(STANDARD));
    let (called, callers) = frames.split_at(caller.unwrap_or(0));
    let callers = callers.iter().filter(|frame| !frame.is_in(STANDARD));
    let lines = called
        .last()
        .into_iter()
        .chain(callers)
        .take(FRAMES_MAX)
        .map(|frame| format!("  {}", frame.describe()));
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns `true` if a thread was interrupted in the program, at an instruction without a source line.
pub(crate) fn starts_without_line(backtrace: &str) -> bool {
    frames(backtrace)
        .first()
        .is_some_and(|frame| frame.is_in_program() && frame.place.is_empty())
}

/// Describes the program's innermost frame.
#[cfg(target_os = "linux")]
pub(crate) fn program_caller(backtrace: &str) -> Option<String> {
    let innermost = frames(backtrace).into_iter().find(Frame::is_in_program)?;
    Some(innermost.describe())
}

/// Returns the program's innermost source line, within the backtrace of a library's `spawn`.
pub(crate) fn caller_of_library(backtrace: &str) -> Option<String> {
    let mut frames = frames(backtrace).into_iter();
    let caller = frames.find(|frame| frame.is_in_program() && !frame.place.is_empty())?;
    Some(caller.place())
}

/// Like [`call_site`], but omits dependencies too, whose frames could displace the program's.
pub(crate) fn program_frames(backtrace: &str) -> String {
    let frames = frames(backtrace);
    let Some(caller) = frames.iter().position(Frame::is_in_program) else {
        return call_site(backtrace);
    };
    let (called, callers) = frames.split_at(caller);
    let own = callers.iter().filter(|frame| frame.is_in_program());
    let shown = called.last().into_iter().chain(own).take(2 * FRAMES_MAX);
    let mut lines: Vec<_> = shown
        .map(|frame| format!("  {}", frame.describe()))
        .collect();
    if callers[0].place.is_empty() {
        lines.push("  (for source lines, build with `debug = \"line-tables-only\"`)".to_owned());
    }
    lines.join("\n")
}

/// Returns the machine-independent part of a source path: a relative path unchanged, or an
/// absolute path starting from its package directory.
pub fn portable_path(path: &str) -> &str {
    if !path.starts_with('/') && !path.contains(":\\") {
        return path;
    }
    let folders = ["/src/", "/tests/", "/benches/", "/examples/"];
    let start = folders.iter().filter_map(|folder| path.rfind(folder)).max();
    let package = start.map(|start| {
        path[..start]
            .rfind('/')
            .map_or(start + 1, |slash| slash + 1)
    });
    match package {
        Some(package) => &path[package..],
        None => path.rsplit(['/', '\\']).next().unwrap_or(path),
    }
}

/// Returns the `file:line` of a task's site.
pub(crate) fn site_place(location: &Location<'_>) -> String {
    let (file, line) = (location.file(), location.line());
    match library_path(file) {
        Some((name, file)) => format!("{name}/{file}:{line}"),
        None => format!("{}:{line}", portable_path(file)),
    }
}

/// Returns the crate and the file within it, if `cargo steadfast` has built a path as a dependency.
/// Other builds keep the names that their snapshots and capsules have.
pub(crate) fn library_path(path: &str) -> Option<(&str, &str)> {
    cfg!(steadfast).then(|| split_dependency(path))?
}

fn split_dependency(path: &str) -> Option<(&str, &str)> {
    let (folder, file) = portable_path(path).split_once('/')?;
    if let Some((_, checkout)) = path.split_once("/git/checkouts/") {
        // The directory of a repository's root package is named after the commit.
        let mut parts = checkout.split('/');
        let (repository, _hash) = parts.next()?.rsplit_once('-')?;
        let is_root = parts.next() == Some(folder);
        return Some((if is_root { repository } else { folder }, file));
    }
    let is_vendored = path.starts_with('/') && path.contains("/vendor/");
    if !is_vendored && !path.contains("/registry/src/") {
        return None;
    }
    // The name of a crate has no dot, so the first one is that of the version.
    let versioned = folder
        .split_once('.')
        .and_then(|(start, _)| start.rsplit_once('-'));
    Some((versioned.map_or(folder, |(name, _major)| name), file))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependency_is_named_without_its_version_or_commit() {
        for path in [
            "/c/registry/src/index-1/tea-pot-1.2.3-rc.1/src/a.rs",
            "/c/git/checkouts/tea-pot-9f8e/1f2e3d4/src/a.rs",
            "/c/git/checkouts/kitchen-9f8e/1f2e3d4/crates/tea-pot/src/a.rs",
            "/shop/vendor/tea-pot/src/a.rs",
        ] {
            assert_eq!(split_dependency(path), Some(("tea-pot", "src/a.rs")));
        }
        assert_eq!(split_dependency("crates/vendor/src/a.rs"), None);
    }

    #[test]
    fn portable_path_strips_the_machine_specific_prefix() {
        let cases = [
            ("core/src/process/node.rs", "core/src/process/node.rs"),
            ("/home/a/project/src/lib.rs", "project/src/lib.rs"),
            (
                "/x/registry/src/index-1/foo-1.2.3/src/a/b.rs",
                "foo-1.2.3/src/a/b.rs",
            ),
            ("/x/main.rs", "main.rs"),
            ("C:\\x\\main.rs", "main.rs"),
        ];
        for (path, portable) in cases {
            assert_eq!(portable_path(path), portable);
        }
    }

    #[test]
    fn simulator_and_standard_library_frames_are_omitted() {
        let backtrace = "   0: steadfast_sim::run::isolation::real_io::permits
   1: open64
             at /home/a/steadfast/sim/src/run/isolation/libc_io.rs:1:1
   2: {closure#0}<std::fs::File>
             at /rustc/1234/library/std/src/sys/fs/unix.rs:10:5
   3: std::fs::write
   4: save
             at /home/a/shop/src/lib.rs:7:9
   5: <core::pin::Pin<P> as core::future::future::Future>::poll
   6: <unknown>
   7: poll
             at /registry/src/index/steadfast-sim-0.1.3/src/run/runtime/mod.rs:1:1
   8: shop::main";
        let expected = "  std::fs::write\n  save at shop/src/lib.rs:7:9\n  shop::main";
        assert_eq!(call_site(backtrace), expected);
    }

    #[test]
    fn crates_behind_a_socket_are_named_with_or_without_debug_information() {
        let backtrace = "   0: socket2::sys::socket
   1: connect
             at /c/registry/src/index/hyper-util-0.1.2/src/client.rs:1:1
   2: <reqwest::Pending as core::future::future::Future>::poll
   3: reqwest::get";
        assert_eq!(calling_crates(backtrace), ["hyper-util", "reqwest"]);
    }
}
