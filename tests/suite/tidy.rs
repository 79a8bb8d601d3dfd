//! The rules of the repository, as tests, so that `cargo test` runs every check that CI runs.

use std::fs;
use std::path::{Path, PathBuf};

/// The longest source file, in lines: a type and its methods stay together.
const LINES_MAX: usize = 1000;

struct Source {
    /// Path from the root of the repository, with `/`.
    path: String,
    text: String,
}

impl Source {
    fn is_test(&self) -> bool {
        self.path.contains("/tests/") || self.path.ends_with("tests.rs")
    }

    fn is_in(&self, folder: &str) -> bool {
        self.path.starts_with(folder)
    }

    /// Lines of code with their numbers, without comment lines.
    fn code(&self) -> impl Iterator<Item = (usize, &str)> {
        let lines = self
            .text
            .lines()
            .enumerate()
            .map(|(index, line)| (index + 1, line));
        lines.filter(|(_, line)| !line.trim_start().starts_with("//"))
    }

    /// Returns the statements, each joined into one line, with the number of its last line.
    fn statements(&self) -> Vec<(usize, String)> {
        let mut statements = Vec::new();
        let mut text = String::new();
        for (number, line) in self.code() {
            if !line.trim_start().starts_with("#[") {
                text += line.trim();
            }
            let is_import = text.starts_with("use ") || text.contains(" use ");
            if line.ends_with(';') {
                statements.push((number, std::mem::take(&mut text)));
            } else if line.ends_with(['{', '}']) && !is_import {
                text.clear();
            }
        }
        statements
    }
}

pub(crate) fn root() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package
        .parent()
        .expect("the package is in the workspace")
        .to_path_buf()
}

pub(crate) fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
    let mut entries: Vec<_> = fs::read_dir(folder)
        .expect("a folder of the repository can be read")
        .map(|entry| entry.expect("an entry can be read").path())
        .collect();
    entries.sort();
    for entry in entries {
        if entry.is_dir() {
            collect(&entry, files);
        } else {
            files.push(entry);
        }
    }
}

fn sources() -> Vec<Source> {
    let root = root();
    let mut files = Vec::new();
    for folder in ["core", "sim", "scenarios", "tests"] {
        collect(&root.join(folder), &mut files);
    }
    let rust = files
        .into_iter()
        .filter(|file| file.extension().is_some_and(|e| e == "rs"));
    rust.map(|file| Source {
        path: file
            .strip_prefix(&root)
            .expect("the file is in the repository")
            .to_string_lossy()
            .replace('\\', "/"),
        text: fs::read_to_string(&file).expect("a source file is text"),
    })
    .collect()
}

pub(crate) fn check(violations: &[String]) {
    assert!(violations.is_empty(), "\n{}\n", violations.join("\n"));
}

#[test]
fn source_files_start_with_a_module_comment() {
    let bare = sources()
        .into_iter()
        .filter(|source| !source.text.starts_with("//!"));
    let violations: Vec<_> = bare
        .map(|source| format!("{}: open the file with a `//!` line", source.path))
        .collect();
    check(&violations);
}

#[test]
fn source_files_stay_within_the_line_limit() {
    let violations: Vec<_> = sources()
        .iter()
        .map(|source| (source, source.text.lines().count()))
        .filter(|(_, lines)| *lines > LINES_MAX)
        .map(|(source, lines)| {
            format!(
                "{}: {lines} lines, at most {LINES_MAX}; split it by concept",
                source.path
            )
        })
        .collect();
    check(&violations);
}

/// The layers of the base package, the lowest first. Each may use those before it.
const BASE_LAYERS: &[&str] = &["label", "sync", "types", "event", "incident", "runtime"];

/// The layers of the library, the lowest first.
const CORE_LAYERS: &[&str] = &[
    "milliseconds",
    "sync",
    "runtime",
    "failure",
    "telemetry",
    "process",
    "supervision",
    "boot",
    "membership",
    "store",
    "registry",
    "coordination",
    "cluster",
    "actor",
    "status",
    "control",
    "system",
    "prelude",
    "__fuzz",
];

/// The layers of the simulator, the lowest first. The `mod.rs` of a directory that groups layers
/// only re-exports them, like `lib.rs`.
const SIM_LAYERS: &[&str] = &[
    "sync",
    "plan/key",
    "plan/order",
    "plan/topology",
    "plan/fault",
    "plan/event",
    "plan/definition",
    "plan/premises",
    "record/decode",
    "record/syntax",
    "record/subject",
    "record/outcome",
    "record/history",
    "record/trace",
    "record/run_report",
    "record/build",
    "record/installed",
    "check",
    "diagnose/explain",
    "diagnose/report",
    "diagnose/timeline",
    "diagnose/view",
    "run/invariants",
    "run/call_site",
    "run/os",
    "run/panic",
    "run/incident",
    "run/injector",
    "run/disk",
    "run/runtime/network/stack",
    "run/runtime",
    "run/calls",
    "run/world",
    "run/scenario",
    "run/history_recorder",
    "run/isolation",
    "run/driver",
    "run/phases",
    "run/host_support",
    "run/script",
    "run/watchdog",
    "run/etcd",
    "search/capsule",
    "search/comparison",
    "search/confirmation",
    "search/coverage",
    "search/sweep",
    "search/verdict",
    "search/examination",
    "search/work",
    "search/shrink",
    "search/kept",
    "search/annotated",
    "search/strategy",
    "search/nearest",
    "search/curve",
    "testing",
];

/// The layers of the cluster supervisor, the lowest first.
const SUPERVISOR_LAYERS: &[&str] = &[
    "mail",
    "record",
    "records",
    "placement",
    "plan",
    "activity",
    "exit",
    "handover",
    "rounds",
    "moves",
    "contacts",
    "closing",
    "last_voter",
    "mode",
    "slot",
    "lost_hosts",
    "removals",
    "alarms",
    "listing",
    "view",
    "senders",
    "directory",
    "activation",
    "waking",
    "refresh",
    "shutdown",
    "suspension",
    "follow",
    "states",
    "child",
    "requests",
    "drain",
    "repair",
    "writes",
    "instances",
    "children",
    "host",
    "tenure",
];

/// The layers of messaging between nodes, the lowest first.
const MESSAGING_LAYERS: &[&str] = &[
    "link frame",
    "queue",
    "open_calls",
    "caller",
    "endpoint",
    "peer",
    "transport",
    "waiter",
    "letter",
    "courier",
    "outbox",
    "hub",
    "task",
    "incoming",
    "driver",
];

/// The layers of actors, the lowest first.
const ACTOR_LAYERS: &[&str] = &[
    "error",
    "evidence",
    "overload",
    "watch",
    "tether",
    "intake",
    "timers",
    "reply",
    "reminders",
    "stored",
    "checkpoint",
    "saver",
    "slot",
    "storage",
    // The public signatures of `Actor`, `ActorContext` and `ActorRef` refer to each other.
    "definition context address envelope",
    "remote",
    "format",
    "saving",
    "reminding",
    "idleness",
    "request",
    "inheritance",
    "runner",
    "local",
    "spawned",
    "instance",
    "survey",
    "repair",
    "settings",
    "model",
];

/// The layers of the cluster, the lowest first.
const CLUSTER_LAYERS: &[&str] = &[
    "deadline jobs stack_guard error",
    "message",
    "format",
    "remote_reply",
    "positional",
    "encoding",
    "wire",
    "messaging",
    // `Cluster` creates addresses and monitors, and has methods of the supervisor. They all use it.
    "address handle liveness monitor removal supervisor",
];

/// The layers of the encoding of users' values, the lowest first.
const ENCODING_LAYERS: &[&str] = &[
    "contents order parts",
    "scan shape sites",
    "fields",
    "body",
    "check",
    "draft positions",
];

/// The layers of sessions, the lowest first.
const SESSION_LAYERS: &[&str] = &[
    "claims error holders options",
    "hold",
    "expulsion",
    "state",
    "held_entries withdrawal",
    "coordinator_state",
    "handle",
    "driver",
];

/// The layers of the control socket, the lowest first.
const CONTROL_LAYERS: &[&str] = &[
    "failure socket",
    "protocol",
    "connection",
    "backup",
    "handler",
    "actors changes",
    "server",
];

const LAYERED_DIRECTORIES: [(&str, &[&str]); 10] = [
    ("core/base/src/", BASE_LAYERS),
    ("core/src/actor/", ACTOR_LAYERS),
    ("core/src/", CORE_LAYERS),
    ("core/src/cluster/", CLUSTER_LAYERS),
    ("core/src/cluster/encoding/", ENCODING_LAYERS),
    ("core/src/cluster/messaging/", MESSAGING_LAYERS),
    ("core/src/cluster/supervisor/", SUPERVISOR_LAYERS),
    ("core/src/control/", CONTROL_LAYERS),
    ("core/src/coordination/session/", SESSION_LAYERS),
    ("sim/src/", SIM_LAYERS),
];

/// Modules that export items of every layer.
const EXPORTING_MODULES: [&str; 1] = ["private"];

/// Returns whether `path` is `module` or inside it. Segments are separated by `/`.
fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn layer_of(layers: &[&str], path: &str) -> Option<usize> {
    let has_path = |layer: &&str| layer.split(' ').any(|module| is_within(path, module));
    layers.iter().position(has_path)
}

/// A path that a source file mentions, from the root of its crate and with `/` as the separator.
struct Reference {
    line: usize,
    target: String,
    /// The path under which a `use` makes the target available.
    alias: String,
}

/// Expands the path or `use` tree at the start of `text` into paths and the names that they bind.
/// Returns the remaining text.
fn expand<'a>(
    text: &'a str,
    prefix: &[&'a str],
    paths: &mut Vec<(Vec<&'a str>, &'a str)>,
) -> &'a str {
    let word = |text: &'a str| {
        let end = text.find(|c: char| !c.is_alphanumeric() && c != '_' && c != '*');
        text.split_at(end.unwrap_or(text.len()))
    };
    if let Some(mut rest) = text.trim_start().strip_prefix('{') {
        loop {
            rest = expand(rest, prefix, paths).trim_start();
            match rest.strip_prefix(',') {
                Some(next) => rest = next,
                None => return rest.strip_prefix('}').unwrap_or(rest),
            }
        }
    }
    let (segment, rest) = word(text.trim_start());
    let path = [prefix, &[segment]].concat();
    if let Some(rest) = rest.strip_prefix("::") {
        return expand(rest, &path, paths);
    }
    let (name, rest) = rest.strip_prefix(" as ").map_or((segment, rest), word);
    // A trailing comma leaves an empty segment.
    if !segment.is_empty() {
        paths.push((path, name));
    }
    rest
}

/// Returns the paths in a file of `module` that one of `markers` introduces, except in its tests.
fn references(source: &Source, module: &str, markers: &[&str]) -> Vec<Reference> {
    let (numbers, lines): (Vec<_>, Vec<_>) = source
        .code()
        .take_while(|(_, line)| *line != "mod tests {")
        .unzip();
    let text = lines.join("\n");
    let mut references = Vec::new();
    let mut offset = 0;
    let mut inline_module = None;
    for (&number, line) in numbers.iter().zip(&lines) {
        if !line.is_empty() && !line.starts_with(' ') {
            inline_module = line
                .split_once("mod ")
                .and_then(|(_, rest)| rest.strip_suffix(" {"));
        }
        let scope: Vec<_> = module.split_terminator('/').chain(inline_module).collect();
        let mut paths = Vec::new();
        for (start, marker) in markers.iter().flat_map(|marker| line.match_indices(marker)) {
            if !line[..start].ends_with("::") {
                let tree = &text[offset + start..];
                expand(
                    if marker == "use " { &tree[4..] } else { tree },
                    &[],
                    &mut paths,
                );
            }
        }
        for (path, name) in paths {
            let mut target = scope.clone();
            for segment in path {
                match segment {
                    "crate" => target.clear(),
                    "super" => drop(target.pop()),
                    "self" => {}
                    _ => target.push(segment),
                }
            }
            let target = target.join("/");
            let alias = [&scope[..], &[name]].concat().join("/");
            references.push(Reference {
                line: number,
                target,
                alias,
            });
        }
        offset += line.len() + 1;
    }
    references
}

/// Returns the highest layer that `path` leads to, following re-exports outside the layers.
fn resolve(layers: &[&str], exports: &[Reference], path: &str) -> Option<usize> {
    layer_of(layers, path).or_else(|| {
        let matching = exports
            .iter()
            .filter(|export| export.alias != export.target && is_within(path, &export.alias));
        let targets =
            matching.map(|export| format!("{}{}", export.target, &path[export.alias.len()..]));
        targets
            .filter_map(|target| resolve(layers, exports, &target))
            .max()
    })
}

#[test]
fn modules_import_only_lower_layers() {
    let sources = sources();
    let mut violations = Vec::new();
    for (root, layers) in LAYERED_DIRECTORIES {
        let mut exports = Vec::new();
        let mut imports = Vec::new();
        for source in sources
            .iter()
            .filter(|source| source.is_in(root) && !source.is_test())
        {
            let file = source.path[root.len()..].trim_end_matches(".rs");
            let module = if file == "lib" || file == "mod" {
                ""
            } else {
                file.trim_end_matches("/mod")
            };
            if let Some(own) = layer_of(layers, module) {
                let found = references(source, module, &["crate::", "super::"]);
                imports.extend(found.into_iter().map(|import| (source, own, import)));
            } else if module.is_empty() || layers.iter().any(|layer| is_within(layer, module)) {
                exports.extend(references(source, module, &["use "]));
            } else if !is_within(module, "testing") && !EXPORTING_MODULES.contains(&module) {
                violations.push(format!("{}: add its module to the layers", source.path));
            }
        }
        for (source, own, Reference { line, target, .. }) in imports {
            if let Some(used) = resolve(layers, &exports, &target).filter(|used| *used > own) {
                violations.push(format!(
                    "{}:{line}: `{}` is in `{}`, which is above `{}`",
                    source.path,
                    target.replace('/', "::"),
                    layers[used],
                    layers[own]
                ));
            }
        }
    }
    check(&violations);
}

/// A banned pattern, with its scope, its exceptions and the reason.
struct Ban {
    pattern: &'static str,
    folders: &'static [&'static str],
    except: &'static [&'static str],
    reason: &'static str,
}

pub(crate) const EVERYWHERE: &[&str] = &["core", "sim", "scenarios", "tests"];

/// The source of the library, with its base package.
const LIBRARY: &[&str] = &["core/src", "core/base/src"];

/// This file contains the patterns that it bans.
const SELF: &str = "tests/suite/tidy.rs";

/// Bans one of the macros of `tracing` in the library.
const fn unescaped_log(pattern: &'static str) -> Ban {
    Ban {
        pattern,
        folders: LIBRARY,
        except: &[],
        reason: "use `emit!`, or `log!` in the tokio adapter, which escape control characters",
    }
}

const BANS: &[Ban] = &[
    unescaped_log("trace!("),
    unescaped_log("debug!("),
    unescaped_log("info!("),
    unescaped_log("warn!("),
    unescaped_log("error!("),
    unescaped_log("event!("),
    Ban {
        pattern: "cfg(madsim)",
        folders: &["core"],
        except: &[],
        reason: "core must be identical in simulation and in production",
    },
    Ban {
        pattern: "madsim",
        folders: &["core"],
        except: &[],
        reason: "core must not depend on the simulator",
    },
    Ban {
        pattern: "steadfast_sim",
        folders: &["core"],
        except: &[],
        reason: "core must not depend on the simulator",
    },
    Ban {
        pattern: "steadfast_scenarios",
        folders: &["core", "sim", "scenarios/cli"],
        except: &[],
        reason: "the library and the simulator must not depend on the scenarios",
    },
    Ban {
        pattern: "tokio",
        folders: LIBRARY,
        except: &[
            "core/src/control",
            "core/src/runtime/tokio",
            "core/src/runtime/mod.rs",
            "core/src/status/http",
            "core/src/system",
        ],
        reason: "only the tokio adapter and the servers for operators touch the operating system",
    },
    Ban {
        pattern: "unsafe ",
        folders: EVERYWHERE,
        except: &[
            "scenarios/cli/src/interruption.rs",
            "sim/host/src/linux/linked.rs",
            "sim/host/src/linux/tracer/listener.rs",
            "sim/host/src/linux/tracer/sys.rs",
            "sim/host/tests/linux/calls/raw.rs",
            "sim/src/run/isolation/allocator.rs",
            "sim/src/run/isolation/child.rs",
            "sim/src/run/isolation/descriptors.rs",
            "sim/src/run/isolation/libc_io.rs",
            "sim/src/run/isolation/libc_libraries.rs",
            "sim/src/run/isolation/libc_sockets/",
            "sim/src/run/runtime/node/instance.rs",
            "sim/src/run/isolation/libc_threads.rs",
            "sim/src/run/isolation/threads.rs",
            "sim/src/run/os/stuck_thread.rs",
            "sim/src/run/runtime/clock/libc_clocks.rs",
            "sim/src/run/runtime/ownership/place.rs",
            "sim/src/run/runtime/ownership/process.rs",
            "sim/src/run/runtime/ownership/wait.rs",
            "sim/src/testing/scratch.rs",
            "sim/tokio/src/unsafe_api.rs",
            SELF,
        ],
        reason: "unsafe code is limited to the listed files",
    },
    Ban {
        pattern: "#[ignore",
        folders: EVERYWHERE,
        except: &[SELF],
        reason: "a test that does not run tests nothing",
    },
    Ban {
        pattern: "#[should_panic",
        folders: EVERYWHERE,
        // That file tests the support of this attribute.
        except: &["sim/tokio/tests/integration/existing.rs", SELF],
        reason: "assert the error instead",
    },
    Ban {
        pattern: "todo!(",
        folders: EVERYWHERE,
        except: &[SELF],
        reason: "finish it",
    },
    Ban {
        pattern: "unimplemented!(",
        folders: EVERYWHERE,
        except: &[SELF],
        reason: "finish it",
    },
    Ban {
        pattern: "let _ = ",
        folders: &[
            "core/src",
            "core/base/src",
            "core/ctl/src",
            "sim/src",
            "scenarios/src",
            "scenarios/cli/src",
        ],
        except: &[],
        reason: "handle the result, or discard it explicitly with `drop`",
    },
    Ban {
        pattern: "thread_local!",
        folders: LIBRARY,
        // The node or process whose future is being polled, during that poll.
        except: &[
            "core/src/store/raft/adapter/current_runtime.rs",
            "core/src/process/current.rs",
            // The location from the panic hook, until the poll that panicked returns.
            "core/src/process/panic_location.rs",
            // The reply channels of one message, while it is encoded or decoded.
            "core/src/cluster/remote_reply.rs",
            "core/src/actor/reply.rs",
            // The deadline of one call, while it is decoded.
            "core/src/cluster/messaging/caller.rs",
            // A cache of facts about types, which are the same for all nodes.
            "core/src/cluster/encoding/sites.rs",
            // The choice of one future to disable its timeout, during its poll.
            "core/src/store/raft/adapter/async_runtime.rs",
            // Tests whose `Deserialize` implementations need a context.
            "core/src/actor/format/generated/interpreter.rs",
            "core/src/actor/format/tests.rs",
        ],
        reason: "core has no global state",
    },
    Ban {
        pattern: "static mut",
        folders: EVERYWHERE,
        except: &[SELF],
        reason: "no global state",
    },
];

#[test]
fn banned_patterns_are_absent() {
    let sources = sources();
    let mut violations = Vec::new();
    for ban in BANS {
        for source in &sources {
            let banned = ban.folders.iter().any(|folder| source.is_in(folder));
            let excused = ban.except.iter().any(|except| source.is_in(except));
            // Unit tests of core may run it on the production adapter.
            if !banned || excused || (ban.pattern == "tokio" && source.is_test()) {
                continue;
            }
            // Splitting every file into lines for every pattern is slow.
            if !source.text.contains(ban.pattern) {
                continue;
            }
            for (line, code) in source.code() {
                if code.contains(ban.pattern) {
                    violations.push(format!(
                        "{}:{line}: `{}`: {}",
                        source.path, ban.pattern, ban.reason
                    ));
                }
            }
        }
    }
    check(&violations);
}

/// Returns whether `code`, which has no whitespace, starts with an expression that discards the
/// result of a call.
fn starts_with_discard(code: &str) -> bool {
    let mut depth = 0;
    let end = code.find(|c| {
        depth += i32::from("([{".contains(c)) - i32::from(")]}".contains(c));
        depth < 0 || (depth == 0 && ",;".contains(c))
    });
    let (expression, rest) = code.split_at(end.unwrap_or(code.len()));
    let is_unused = rest.starts_with(';') && !expression.contains('=');
    let starts = |starts: &[&str]| starts.iter().any(|start| expression.starts_with(start));
    let ends = |ends: &[&str]| ends.iter().any(|end| expression.ends_with(end));
    // Their outputs are not `#[must_use]`.
    let wrappers = ["world.within(", "self.world.within(", "join_all("];
    (starts(&["let_=", "_="]) && !starts(&["_=>"]))
        || (starts(&["drop("]) && ends(&[".await)", ".await,)"]))
        || (is_unused && !starts(&["."]) && ends(&[".ok()"]))
        || (is_unused && starts(&wrappers) && ends(&[".await"]))
}

/// Returns the numbers of the lines that discard a result without a comment that gives the reason.
fn discards(text: &str) -> Vec<usize> {
    let lines: Vec<String> = text.lines().map(|line| line.replace(' ', "")).collect();
    let discards = |index: &usize| {
        let code = lines[*index..].iter().take(12).map(String::as_str);
        let code: String = code.filter(|line| !line.starts_with("//")).collect();
        let arm = lines[*index].find("=>").map(|arrow| arrow + 2);
        let previous = &lines[index - 1];
        let is_code = !lines[*index].is_empty() && !lines[*index].starts_with("//");
        is_code
            && !previous.starts_with("//Discarded:")
            && !previous.ends_with('=')
            && starts_with_discard(&code[arm.unwrap_or(0)..])
    };
    (1..lines.len())
        .filter(discards)
        .map(|index| index + 1)
        .collect()
}

#[test]
fn discards_are_told_from_uses() {
    for (code, is_discard) in [
        ("let _ = call();", true),
        ("drop(\n call(a, b)\n .await,\n);", true),
        ("_ => drop(call().await),", true),
        ("call()\n .await\n .ok();", true),
        ("world.within(limit, call).await;", true),
        ("join_all(calls).await;", true),
        ("drop(call().await?);", false),
        ("_ => drop(guard),", false),
        ("let found = call()\n .ok();", false),
        ("world.within(limit, call).await?;", false),
        ("// Discarded: a reason.\ndrop(call().await);", false),
    ] {
        assert_eq!(
            !discards(&format!("\n{code}")).is_empty(),
            is_discard,
            "{code}"
        );
    }
}

#[test]
fn scenarios_discard_no_result() {
    let mut violations = Vec::new();
    for source in sources() {
        // Specimens have bugs on purpose.
        if source.is_in("scenarios/src/") && !source.path.contains("/specimens") {
            violations.extend(discards(&source.text).iter().map(|line| {
                format!(
                    "{}:{line}: use `Checks::check`, or give a reason in `// Discarded: …`",
                    source.path
                )
            }));
        }
    }
    check(&violations);
}

#[test]
fn hidden_items_are_in_the_private_module() {
    let allowed_files = [
        // The methods through which process hosts serve system calls.
        "sim/src/run/runtime/disk/files.rs",
        "sim/src/run/runtime/network/sockets/tcp.rs",
        "sim/src/run/runtime/network/sockets/udp.rs",
    ];
    let allowed_items = [
        "pub mod ", // A method of a trait.
        "fn ",
    ];
    let mut violations = Vec::new();
    for source in sources() {
        if allowed_files.iter().any(|file| source.path.ends_with(file)) {
            continue;
        }
        let mut code = source.code().map(|(line, code)| (line, code.trim()));
        while let Some((line, _)) = code.find(|(_, code)| *code == "#[doc(hidden)]") {
            let item = code.find(|(_, code)| !code.starts_with("#["));
            let item = item.map_or("", |(_, item)| item);
            // The library's methods on the types of its base package.
            let is_for_library = source.is_in("core/base/src/") && item.starts_with("impl ");
            if !is_for_library && !allowed_items.iter().any(|start| item.starts_with(start)) {
                violations.push(format!("{}:{line}: export it from private.rs", source.path));
            }
        }
    }
    check(&violations);
}

#[test]
fn tokio_feature_gates_only_the_adapter_and_system() {
    let gate = "cfg(feature = \"tokio\")";
    let violations: Vec<_> = sources()
        .iter()
        .filter(|source| source.is_in("core/src") && !source.is_test())
        .filter(|source| source.path != "core/src/runtime/mod.rs")
        .filter(|source| !source.is_in("core/src/system/"))
        .filter(|source| source.text.contains(gate))
        .map(|source| {
            format!(
                "{}: the feature gates the adapter, in runtime/mod.rs, and `system`, which starts it",
                source.path
            )
        })
        .collect();
    check(&violations);
}

#[test]
fn checkers_share_no_code_with_the_core() {
    // Checkers may read event and identity types, but no decision logic.
    let allowed = [
        "steadfast::__private::audit",
        "steadfast::coordination",
        "steadfast::event",
        "steadfast::failure",
        "steadfast::membership::Member",
        "steadfast::process",
        "steadfast::registry",
        "steadfast::runtime",
        "steadfast::store",
        "steadfast::supervision",
        "steadfast::Label",
        "steadfast_base::__private::audit",
        "steadfast_base::event",
        "steadfast_base::label",
        "steadfast_base::runtime",
        "steadfast_base::types",
    ];
    let deciding = [
        "Backoff",
        "RestartLimit",
        "Supervisor",
        "SupervisorSpec",
        "ChildSpec",
        "Registry",
        "Backend",
        "Query",
        "Coordinator",
        "Mutex",
        "PermitRequest",
        "Store",
    ];
    let mut violations = Vec::new();
    for source in sources()
        .iter()
        .filter(|source| source.is_in("sim/src/check/") || source.path.contains("/checkers/"))
    {
        for (line, code) in source.statements() {
            let imports = code.contains("use steadfast::") || code.contains("use steadfast_base::");
            let foreign = imports && !allowed.iter().any(|path| code.contains(path));
            let mut words = code.split(|c: char| !c.is_alphanumeric());
            let decides = imports && words.any(|word| deciding.contains(&word));
            if foreign || decides {
                violations.push(format!(
                    "{}:{line}: restate it instead: {code}",
                    source.path
                ));
            }
        }
    }
    check(&violations);
}
