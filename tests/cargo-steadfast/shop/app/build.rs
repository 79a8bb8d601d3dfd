//! A build script that uses tokio, a file outside its package, and the repository.

fn main() -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let menu = runtime.block_on(async { std::fs::read_to_string("../menu.txt") })?;
    println!("cargo::rerun-if-changed=../menu.txt");
    println!("cargo::rustc-env=MENU={menu}");
    println!("cargo::rerun-if-changed=../.git/HEAD");
    let mut git = std::process::Command::new("git");
    assert!(git.args(["log", "-1", "HEAD"]).output()?.status.success());
    Ok(())
}
