//! Writes each code block of the tutorial to a file, from which `src/tutorial.md` assembles its
//! steps. Rustdoc cannot run the page directly, because its blocks are parts of one program.

use std::path::PathBuf;
use std::{env, fs, io};

const PAGE: &str = "../docs/tutorial.md";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={PAGE}");
    let directory = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default()).join("tutorial");
    // A block that has left the page must not remain available.
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    fs::create_dir(&directory)?;

    for section in fs::read_to_string(PAGE)?.split("\n## ") {
        let heading = section.lines().next().unwrap_or_default();
        let stem = heading.to_lowercase().replace(' ', "-");
        let blocks = section.split("```").skip(1).step_by(2);
        for (number, block) in (1..).zip(blocks) {
            let (tags, text) = block.split_once('\n').unwrap_or_default();
            let extension = match tags.trim_end() {
                "rust,ignore" => "rs",
                "text" => "txt",
                _ => continue,
            };
            // The page's tests are called as functions, because one of them must fail.
            let path = directory.join(format!("{stem}-{number}.{extension}"));
            fs::write(path, text.replace("#[test]", ""))?;
        }
    }
    Ok(())
}
