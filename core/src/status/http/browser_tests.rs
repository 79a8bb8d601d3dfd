//! Opens the page in a headless Chromium.
//!
//! If Chromium is not on the path, the tests print a notice and are skipped, unless
//! `STEADFAST_REQUIRE_CHROMIUM` is set.

use std::io::Write as _;
use std::process::{Command, Stdio};

use serde::Deserialize;

use crate::status::Status;

const PROGRAMS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// The observations of a test script.
#[derive(Debug, Deserialize)]
pub(super) struct Observations {
    pub(super) details: String,
    pub(super) before: String,
    pub(super) filtered: String,
    pub(super) after: String,
    pub(super) silent: [String; 2],
    pub(super) narrow: bool,
}

/// Returns the page as a file in which a script mocks the node.
pub(super) fn mocked_page(status: &Status, script: &str) -> String {
    let json = serde_json::to_string(status).unwrap();
    let status = json.replace('<', "\\u003c");
    let node = format!(
        "<script>let responds = true, result = null;\n\
         window.fetch = async () => {{\n\
         if (!responds) throw new Error('refused');\n\
         return {{ ok: true, json: async () => ({status}) }};\n\
         }};</script></head>"
    );
    let epilogue = format!(
        "<script>(async () => {{ {script}\n\
         const made = document.createElement('pre');\n\
         made.id = 'result';\n\
         made.textContent = JSON.stringify(result);\n\
         document.body.append(made);\n\
         }})();</script></body>"
    );
    let page = include_str!("page.html");
    page.replace("</head>", &node).replace("</body>", &epilogue)
}

/// Runs a script that mocks the node in the page; returns `None` if there is no browser.
pub(super) fn run(status: &Status, script: &str) -> Option<Observations> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("page.html");
    std::fs::write(&path, mocked_page(status, script)).unwrap();
    let page = dom(&format!("file://{}", path.display()))?;
    let (_, result) = page.rsplit_once("<pre id=\"result\">").expect("a result");
    let (result, _) = result.split_once("</pre>").unwrap();
    let result = result.replace("&lt;", "<").replace("&gt;", ">");
    let plain = result.replace("&nbsp;", "\u{a0}").replace("&amp;", "&");
    Some(serde_json::from_str(&plain).unwrap())
}

/// Returns the page's DOM after some seconds of virtual time, or `None` if there is no
/// browser.
pub(super) fn dom(address: &str) -> Option<String> {
    let program = browser()?;
    let folder = tempfile::tempdir().unwrap();
    // The sandbox is unavailable to root, as in CI. The only page is ours.
    let output = Command::new(program)
        .args(["--headless", "--no-sandbox"])
        .args(["--disable-gpu", "--no-first-run"])
        .args(["--disable-background-networking", "--enable-logging=stderr"])
        .args(["--window-size=1400,900", "--virtual-time-budget=12000"])
        .arg(format!("--user-data-dir={}", folder.path().display()))
        .args(["--dump-dom", address])
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    let console = errors.lines().find(|line| line.contains("CONSOLE"));
    assert_eq!(console, None);
    Some(String::from_utf8(output.stdout).unwrap())
}

fn browser() -> Option<&'static str> {
    let runs = |program: &&str| {
        let mut command = Command::new(program);
        command.arg("--version").stdout(Stdio::null());
        command.stderr(Stdio::null()).status().is_ok()
    };
    let found = PROGRAMS.into_iter().find(|program| runs(program));
    if found.is_none() {
        let problem = "there is no Chromium; install it with `sudo apt-get install chromium`";
        let required = std::env::var_os("STEADFAST_REQUIRE_CHROMIUM").is_some();
        assert!(!required, "{problem}");
        // Output of `eprintln!` would be shown only for failed tests.
        let skipped = format!("\nskipped: a page in a browser: {problem}\n");
        std::io::stderr().write_all(skipped.as_bytes()).unwrap();
    }
    found
}
