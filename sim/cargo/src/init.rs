//! `cargo steadfast init`.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};

use cargo_metadata::camino::Utf8PathBuf;
use cargo_metadata::{Edition, Package, Target};
use toml_edit::{Array, DocumentMut, InlineTable, Item, Value, value};

use crate::arguments::Arguments;
use crate::error::{Error, at};
use crate::files::parent;
use crate::project::Project;

const TEST: &str = include_str!("../template/simulation.rs");

pub(crate) fn path(member: &Package) -> Utf8PathBuf {
    parent(&member.manifest_path).join("tests/simulation.rs")
}

/// Adds the first test to a manifest whose `autotests = false` hides it.
pub(crate) fn declare(manifest: &mut DocumentMut, member: &Package) {
    if !path(member).exists()
        || member.targets.iter().any(|target| {
            target.src_path == path(member) || target.is_test() && target.name == "simulation"
        })
    {
        return;
    }
    // The declared tests are either an array or an array of tables.
    let declared = manifest.remove("test").map(Item::into_value);
    let mut tests = match declared {
        Some(Ok(Value::Array(tests))) => tests,
        _ => Array::new(),
    };
    tests.push(InlineTable::from_iter([("name", "simulation")]));
    manifest["test"] = value(tests);
}

/// Writes a first test into the selected package.
pub(crate) fn run(arguments: &Arguments) -> Result<(), Error> {
    let project = Project::load(arguments)?;
    // The tests of a macro run on the build machine, which has no simulator.
    let members = project.metadata.packages.iter();
    let members =
        Vec::from_iter(members.filter(|member| !member.targets.iter().any(Target::is_proc_macro)));
    let member = match (arguments.values("--package").last(), &members[..]) {
        (Some(name), _) => members.iter().find(|member| member.name == name),
        (None, [only]) => Some(only),
        (None, _) => members
            .iter()
            .find(|member| member.manifest_path == project.manifest),
    };
    let Some(member) = member else {
        let names = Vec::from_iter(members.iter().map(|member| member.name.as_str()));
        return Err(Error::NoPackage(names.join(", ")));
    };
    if member.edition == Edition::E2015 {
        return Err(Error::OldEdition(member.name.to_string()));
    }
    let path = path(member);
    fs::create_dir_all(parent(&path)).map_err(at(parent(&path)))?;
    match File::create_new(&path).and_then(|mut file| file.write_all(TEST.as_bytes())) {
        Err(cause) if cause.kind() == ErrorKind::AlreadyExists => {
            return Err(Error::TestExists(path));
        }
        result => result.map_err(at(&path))?,
    }
    println!("Created {path}");
    if member.targets.iter().all(|target| !target.is_lib()) {
        println!(
            "To test the functions of a binary, move it into a module with `#[cfg(all(test, steadfast))]`."
        );
    }
    println!(
        "Run it with: cargo steadfast test -p {} --test simulation",
        member.name
    );
    Ok(())
}
