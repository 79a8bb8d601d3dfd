//! `cargo steadfast init`.

use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};

use cargo_metadata::Edition;

use crate::arguments::Arguments;
use crate::error::{Error, at};
use crate::files::{parent, read_toml};
use crate::project::Project;

const TEST: &str = include_str!("../template/simulation.rs");

/// Writes a first test into the selected package.
pub(crate) fn run(arguments: &Arguments) -> Result<(), Error> {
    let project = Project::load(arguments)?;
    let members = &project.metadata.packages;
    let member = match (arguments.values("--package").last(), &members[..]) {
        (Some(name), _) => members.iter().find(|member| member.name == name),
        (None, [only]) => Some(only),
        (None, _) => project.member(&project.manifest),
    };
    let Some(member) = member else {
        let names = Vec::from_iter(members.iter().map(|member| member.name.as_str()));
        return Err(Error::NoPackage(names.join(", ")));
    };
    if member.edition == Edition::E2015 {
        return Err(Error::OldEdition(member.name.to_string()));
    }
    let path = parent(&member.manifest_path).join("tests/simulation.rs");
    fs::create_dir_all(parent(&path)).map_err(at(parent(&path)))?;
    match File::create_new(&path).and_then(|mut file| file.write_all(TEST.as_bytes())) {
        Err(cause) if cause.kind() == ErrorKind::AlreadyExists => {
            return Err(Error::TestExists(path));
        }
        result => result.map_err(at(&path))?,
    }
    println!("Created {path}");
    let manifest = read_toml(&member.manifest_path)?;
    let discovers = manifest
        .get("package")
        .and_then(|table| table.get("autotests"));
    if discovers.and_then(toml_edit::Item::as_bool) == Some(false) {
        println!(
            "Cargo.toml has `autotests = false`, so add `[[test]]` with `name = \"simulation\"`."
        );
    }
    println!(
        "Run it with: cargo steadfast test -p {} --test simulation",
        member.name
    );
    Ok(())
}
