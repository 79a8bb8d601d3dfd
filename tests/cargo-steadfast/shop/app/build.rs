//! A build script that uses tokio, and a file outside its package.

fn main() -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let menu = runtime.block_on(async { std::fs::read_to_string("../menu.txt") })?;
    println!("cargo::rerun-if-changed=../menu.txt");
    println!("cargo::rustc-env=MENU={menu}");
    Ok(())
}
