//! The rules of the repository as a test, so that CI knows no check that
//! `cargo test` does not.

use std::collections::{BTreeMap, BTreeSet};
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
        let (mut statements, mut text) = (Vec::new(), String::new());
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

fn root() -> PathBuf {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    package
        .parent()
        .expect("the package lies in the workspace")
        .to_path_buf()
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) {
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
            .expect("the file lies in the repository")
            .to_string_lossy()
            .replace('\\', "/"),
        text: fs::read_to_string(&file).expect("a source file is text"),
    })
    .collect()
}

fn check(violations: &[String]) {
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

#[test]
fn methods_of_a_type_are_in_at_most_two_files() {
    let mut files = BTreeMap::<(String, String), BTreeSet<String>>::new();
    let mut definitions = BTreeMap::<(String, String), u32>::new();
    for source in sources().iter().filter(|source| !source.is_test()) {
        let module = source.path.split('/').take(3).collect::<Vec<_>>().join("/");
        for (_, line) in source.code() {
            let name = |rest: &str| {
                let end = rest
                    .find(|c: char| !c.is_alphanumeric())
                    .unwrap_or(rest.len());
                (module.clone(), rest[..end].to_owned())
            };
            let visible = line
                .split_once("struct ")
                .or_else(|| line.split_once("enum "));
            if let Some((before, rest)) = visible
                && (before.is_empty() || before.starts_with("pub"))
            {
                *definitions.entry(name(rest)).or_default() += 1;
            }
            let Some(rest) = line.strip_prefix("impl") else {
                continue;
            };
            let rest = match rest.strip_prefix('<') {
                Some(generic) => generic.split_once("> ").map_or("", |(_, rest)| rest),
                None => rest.trim_start(),
            };
            if !rest.contains(" for ") {
                files
                    .entry(name(rest))
                    .or_default()
                    .insert(source.path.clone());
            }
        }
    }
    let mut violations = Vec::new();
    for (name, files) in files {
        // Several private types of one name cannot be told apart here.
        if files.len() > 2 && definitions.get(&name) == Some(&1) {
            violations.push(format!("{} of {}: methods in {files:?}", name.1, name.0));
        }
    }
    check(&violations);
}

/// The modules of core, the lowest first. Each may use those before it.
const LAYERS: &[&str] = &[
    "label",
    "milliseconds",
    "sync",
    "types",
    "event",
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
    "status",
    "system",
    "prelude",
];

#[test]
fn core_modules_import_only_lower_layers() {
    let layer = |name: &str| LAYERS.iter().position(|layer| *layer == name);
    let mut violations = Vec::new();
    for source in sources().iter().filter(|source| source.is_in("core/src/")) {
        let own = source.path["core/src/".len()..].split(['/', '.']).next();
        let own = own.expect("a path has a beginning");
        if source.is_test() || ["lib", "testing"].contains(&own) {
            continue;
        }
        let Some(own) = layer(own) else {
            violations.push(format!("{}: add `{own}` to LAYERS", source.path));
            continue;
        };
        for (number, line) in source.code() {
            for used in line.split("crate::").skip(1) {
                let end = used
                    .find(|c: char| !c.is_alphanumeric())
                    .unwrap_or(used.len());
                if layer(&used[..end]).is_some_and(|used| used > own) {
                    violations.push(format!("{}:{number}: {}", source.path, line.trim()));
                }
            }
        }
    }
    check(&violations);
}

/// A pattern, where it is banned, where it is allowed all the same, and why.
struct Ban {
    pattern: &'static str,
    folders: &'static [&'static str],
    except: &'static [&'static str],
    reason: &'static str,
}

const EVERYWHERE: &[&str] = &["core", "sim", "scenarios", "tests"];

/// This file names what it bans.
const SELF: &str = "tests/suite/tidy.rs";

const BANS: &[Ban] = &[
    Ban {
        pattern: "cfg(madsim)",
        folders: &["core"],
        except: &[],
        reason: "core is the same bytes in both worlds",
    },
    Ban {
        pattern: "madsim",
        folders: &["core"],
        except: &[],
        reason: "core knows nothing of the simulator",
    },
    Ban {
        pattern: "steadfast_sim",
        folders: &["core"],
        except: &[],
        reason: "core knows nothing of the simulator",
    },
    Ban {
        pattern: "steadfast_scenarios",
        folders: &["core", "sim"],
        except: &[],
        reason: "the simulator knows nothing of the catalogue",
    },
    Ban {
        pattern: "tokio",
        folders: &["core/src"],
        except: &[
            "core/src/runtime/tokio",
            "core/src/runtime/mod.rs",
            "core/src/status/http",
            "core/src/system",
        ],
        reason: "only the tokio adapter and the server for operators touch the operating system",
    },
    Ban {
        pattern: "unsafe ",
        folders: EVERYWHERE,
        except: &[
            "scenarios/src/cli/interruption.rs",
            "sim/host/src/linux/guest/start.rs",
            "sim/host/src/linux/guest/trap.rs",
            "sim/host/src/linux/sys.rs",
            "sim/src/isolation/child.rs",
            "sim/src/isolation/libc_io.rs",
            "sim/src/runtime/libc_clocks.rs",
            SELF,
        ],
        reason: "unsafe code is limited to the listed files, which call the operating system",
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
        except: &[SELF],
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
        folders: &["core/src", "sim/src", "scenarios/src"],
        except: &[],
        reason: "handle the result, or discard it explicitly with `drop`",
    },
    Ban {
        pattern: "thread_local!",
        folders: &["core/src"],
        // They say whose future is being polled, for the length of a poll.
        except: &[
            "core/src/store/raft/current_runtime.rs",
            "core/src/process/current.rs",
            // What the panic hook knows, for the end of the poll that panicked.
            "core/src/process/panic_place.rs",
            // The reply channels of one message, while it is encoded or decoded.
            "core/src/process/mailbox/remote_reply.rs",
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

#[test]
fn errors_are_not_discarded_with_ok() {
    let mut violations = Vec::new();
    for source in sources() {
        if source.is_test() || !(source.is_in("core/src") || source.is_in("sim/src")) {
            continue;
        }
        for (line, code) in source.statements() {
            // A statement that starts with a bracket is the tail of a longer one.
            let is_used = code.contains(" =") || code.starts_with("return ");
            if code.ends_with(".ok();") && !is_used && !code.starts_with(['}', ')', '.']) {
                violations.push(format!(
                    "{}:{line}: handle the result, or discard it explicitly with `drop`",
                    source.path
                ));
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
        .filter(|source| source.is_in("sim/src/check/"))
    {
        for (line, code) in source.statements() {
            let imports = code.contains("use steadfast::");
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

#[test]
fn the_architecture_page_names_every_module() {
    let page = fs::read_to_string(root().join("ARCHITECTURE.md")).expect("the page is there");
    let mut violations = Vec::new();
    for source in sources() {
        let mut parts = source.path.splitn(4, '/');
        let (Some(package), Some("src"), Some(entry)) = (parts.next(), parts.next(), parts.next())
        else {
            continue;
        };
        let module = entry.trim_end_matches(".rs");
        let named = [format!("`{module}`"), format!("`{package}/src/{module}")];
        if !["lib", "main"].contains(&module) && !named.iter().any(|name| page.contains(name)) {
            violations.push(format!(
                "{}: ARCHITECTURE.md does not name `{module}`",
                source.path
            ));
        }
    }
    violations.dedup();
    check(&violations);
}

#[test]
fn documents_contain_no_local_paths() {
    let root = root();
    let top = [
        "README.md",
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "CHANGELOG.md",
        "justfile",
    ];
    let mut documents = Vec::new();
    for folder in EVERYWHERE.iter().chain(&["docs"]) {
        collect(&root.join(folder), &mut documents);
    }
    documents.retain(|file| file.extension().is_some_and(|extension| extension == "md"));
    documents.extend(top.map(|name| root.join(name)));
    let mut violations = Vec::new();
    for document in documents {
        let name = document.display();
        let text = fs::read_to_string(&document).expect("the document is there");
        for (index, line) in text.lines().enumerate() {
            if ["/home/", "/root/", "/Users/", "C:\\"]
                .iter()
                .any(|path| line.contains(path))
            {
                violations.push(format!("{name}:{}: {line}", index + 1));
            }
        }
    }
    check(&violations);
}

#[test]
fn every_store_engine_runs_the_contract_on_tokio_and_in_simulation() {
    let files = [
        "core/src/store/local/tests/suite.rs",
        "scenarios/src/catalogue/store_contract.rs",
        "tests/raft/on_tokio.rs",
        "tests/raft/contract.rs",
        "core/tests/etcd/promises.rs",
        "sim/tests/integration/etcd_store.rs",
    ];
    for file in files {
        let text = fs::read_to_string(root().join(file)).expect(file);
        assert!(text.contains("store::contract"), "{file}");
    }
}
