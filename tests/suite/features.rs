//! Checks that commands which should share a build select the same features. Nothing is compiled.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Returns a line for each package that the arguments select, with its features.
fn packages(directory: &Path, arguments: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--prefix", "none", "--format", "{p} {f}"])
        .args(["--color", "never"])
        .args(arguments.split_whitespace())
        .current_dir(directory)
        .env("RUSTFLAGS", "--cfg madsim")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.replace(" (*)", "")).collect()
}

/// Asserts that each package of `part` has the same features in `whole`.
#[track_caller]
fn assert_shared(part: &BTreeSet<String>, whole: &BTreeSet<String>, remedy: &str) {
    let name = |line: &String| line.split(' ').next().map(str::to_owned);
    let found: Vec<_> = part.difference(whole).collect();
    let needed: Vec<_> = (whole.difference(part))
        .filter(|line| found.iter().any(|other| name(other) == name(line)))
        .collect();
    assert!(
        found.is_empty(),
        "these packages are compiled twice: {found:#?}\n{remedy}: {needed:#?}"
    );
}

#[test]
fn parts_of_the_tests_share_the_build_of_the_workspace() {
    let root = Path::new(ROOT);
    let workspace = packages(root, "--locked --workspace");
    let remedy = "enable these features in tests/features/Cargo.toml";
    assert_shared(&packages(root, "--locked"), &workspace, remedy);
    for suffix in ["", "-base", "-cli", "-ctl", "-host", "-scenarios", "-sim"] {
        let selection = format!("--locked -p steadfast{suffix} -p steadfast-features");
        assert_shared(&packages(root, &selection), &workspace, remedy);
    }
}

#[test]
fn simulated_tokio_and_process_hosts_do_not_depend_on_the_library() {
    let selection = "--locked --edges no-dev --all-features -p steadfast-tokio -p steadfast-host";
    let packages = packages(Path::new(ROOT), selection);
    let has = |name: &str| packages.iter().any(|line| line.starts_with(name));
    assert!(has("steadfast-sim ") && !has("steadfast "), "{packages:#?}");
}

/// Cargo fetches only the dependencies of the selected packages, and a new machine has no `protoc`.
#[test]
fn each_command_that_builds_etcd_fetches_protoc() {
    for selection in [
        "--locked",
        "--locked --workspace --exclude steadfast",
        "--locked -p steadfast -p steadfast-features",
    ] {
        let packages = packages(Path::new(ROOT), selection);
        let has = |name: &str| packages.iter().any(|line| line.starts_with(name));
        assert!(has("etcd-client "), "{selection}");
        assert!(has("protoc-bin-vendored-"), "{selection}");
    }
}

/// The Nightly workflow repeats this test with the newest versions of the dependencies.
#[test]
fn project_of_the_manual_shares_its_build_between_run_and_test() {
    let root = Path::new(ROOT);
    let page = fs::read_to_string(root.join("docs/installing.md")).unwrap();
    let mut blocks = page
        .split("```")
        .filter_map(|block| block.strip_prefix("toml"));
    let manifest = blocks.find(|block| block.contains(r#"["raft"]"#)).unwrap();
    let project = tempfile::tempdir().unwrap();
    let project = project.path();
    fs::create_dir(project.join("src")).unwrap();
    fs::write(project.join("src/main.rs"), "").unwrap();
    for feature in ["default", "http", "raft", "tls"] {
        let manifest = manifest
            .replace("raft", feature)
            .replace("../steadfast", ROOT);
        let manifest = format!("[package]\nname = 'user'\nedition = '2024'\n[workspace]{manifest}");
        fs::write(project.join("Cargo.toml"), manifest).unwrap();
        fs::copy(root.join("Cargo.lock"), project.join("Cargo.lock")).unwrap();
        let run = packages(project, "--offline --edges no-dev");
        let remedy = format!("for `{feature}`, enable these features in core/Cargo.toml");
        assert_shared(&run, &packages(project, "--offline"), &remedy);
    }
}
