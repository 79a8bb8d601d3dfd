//! Opens pages in a headless Chromium.
//!
//! If Chromium is not on the path, the tests print a notice and are skipped, unless
//! `STEADFAST_REQUIRE_CHROMIUM` is set.

use std::io::Write;
use std::process::{Command, Stdio};

use serde::de::DeserializeOwned;

const PROGRAMS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// Sizes of the window, as the width and the height in pixels.
pub(super) const WIDE: &str = "1400,900";
pub(super) const NARROW: &str = "500,900";

/// Opens a page with a script appended and returns its `result`, or `None` if there is no
/// browser. Scripts may wait, because time is virtual.
pub(super) fn open<R: DeserializeOwned>(page: &[u8], script: &str) -> Option<R> {
    open_in(WIDE, page, script)
}

/// Like [`open`], in a window of the given size.
pub(super) fn open_in<R: DeserializeOwned>(window: &str, page: &[u8], script: &str) -> Option<R> {
    let program = browser()?;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("page.html");
    let page = String::from_utf8(page.to_vec()).unwrap();
    let (before, after) = page.rsplit_once("</body>").unwrap();
    let ended = format!(
        "{before}<script>(async () => {{ {script}\n\
         document.body.append(element('pre', {{ id: 'result', textContent: JSON.stringify(result) }}));\n\
         }})();</script></body>{after}"
    );
    std::fs::write(&path, ended).unwrap();
    let mut command = Command::new(program);
    // The sandbox is unavailable to root, as in CI. The only page is ours.
    command.args(["--headless", "--no-sandbox", "--disable-gpu"]);
    command.args(["--disable-background-networking", "--no-first-run"]);
    command.arg("--enable-logging=stderr");
    command.arg(format!("--window-size={window}"));
    command.arg(format!("--user-data-dir={}", folder.path().display()));
    command.arg("--virtual-time-budget=5000");
    let output = command
        .arg("--dump-dom")
        .arg(format!("file://{}", path.display()))
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    let console: Vec<&str> = errors
        .lines()
        .filter(|line| line.contains("CONSOLE"))
        .collect();
    assert!(console.is_empty(), "{console:#?}");
    let dom = String::from_utf8(output.stdout).unwrap();
    let result = dom.rsplit_once("<pre id=\"result\">");
    let (_, result) = result.unwrap_or_else(|| panic!("no result: {errors}"));
    let (result, _) = result.split_once("</pre>").unwrap();
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&nbsp;", "\u{a0}"),
        ("&amp;", "&"),
    ];
    let plain = entities
        .iter()
        .fold(result.to_owned(), |text, (entity, char)| {
            text.replace(entity, char)
        });
    Some(serde_json::from_str(&plain).unwrap())
}

fn browser() -> Option<&'static str> {
    let runs = |program: &&str| {
        let mut command = Command::new(program);
        command.arg("--version").stdout(Stdio::null());
        command.stderr(Stdio::null()).status().is_ok()
    };
    let found = PROGRAMS.into_iter().find(|program| runs(program));
    if found.is_none() {
        let what = "there is no Chromium; install it with `sudo apt-get install chromium`";
        let required = std::env::var_os("STEADFAST_REQUIRE_CHROMIUM").is_some();
        assert!(!required, "{what}");
        // Output of `eprintln!` would be shown only for failed tests.
        let skipped = format!("\nskipped: a page in a browser: {what}\n");
        std::io::stderr().write_all(skipped.as_bytes()).unwrap();
    }
    found
}
