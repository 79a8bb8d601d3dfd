//! The build script's refusal of a release build that links the simulator.

#[expect(dead_code, reason = "only Cargo calls the script's `main`")]
#[allow(clippy::print_stdout, reason = "a build script prints its directives")]
#[path = "../../build.rs"]
mod build_script;

const RELEASE: (&str, &str) = ("PROFILE", "release");
/// Cargo sets an empty variable for a `--cfg` without a value.
const MADSIM: (&str, &str) = ("CARGO_CFG_MADSIM", "");
const ALLOW: &str = "STEADFAST_ALLOW_RELEASE_SIMULATOR";

/// Returns the error that the script prints in this environment.
fn error(environment: &[(&str, &str)]) -> Option<String> {
    let directives = build_script::directives(|name| {
        let variable = environment.iter().find(|(key, _)| *key == name);
        variable.map(|(_, value)| (*value).into())
    });
    assert!(directives.contains(&format!("rerun-if-env-changed={ALLOW}")));
    directives
        .into_iter()
        .find(|directive| directive.starts_with("error="))
}

#[test]
fn release_build_with_the_simulator_fails_and_names_both_remedies() {
    for environment in [
        &[RELEASE, MADSIM][..],
        &[RELEASE, MADSIM, (ALLOW, "")],
        &[RELEASE, MADSIM, (ALLOW, "0")],
    ] {
        let error = error(environment).expect("the script fails");
        assert!(error.contains("RUSTFLAGS= cargo build"), "{error}");
        assert!(error.contains(&format!("{ALLOW}=1")), "{error}");
        // Cargo shows only the first line.
        assert!(!error.contains('\n'), "{error}");
    }
}

#[test]
fn debug_production_and_allowed_builds_succeed() {
    assert_eq!(error(&[("PROFILE", "debug"), MADSIM]), None);
    assert_eq!(error(&[RELEASE]), None);
    assert_eq!(error(&[RELEASE, MADSIM, (ALLOW, "1")]), None);
}
