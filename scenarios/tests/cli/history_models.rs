//! Transactions, queues and the user's checker in `steadfast test`, with shell scripts as the programs.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use crate::harness::{CommandOutput, Steadfast, is_packaged};

/// Shell functions that print an operation: `op OUTCOME NAME [ARGUMENT [RESULT]]`, and transactions of
/// one step.
const OPERATIONS: &str = r#"
op() {
    echo "{\"type\":\"invoke\",\"op\":\"$2\",\"value\":${3:-null}}"
    echo "{\"type\":\"$1\"${4:+,\"value\":$4}}"
}
append() { op "${2:-ok}" txn "[[\"append\",1,$1]]"; }
list() { op ok txn '[["r",1,null]]' "[[\"r\",1,[$1]]]"; }
"#;

pub(crate) const SERIALIZABLE: &str = "model = 'list-append'\nisolation = 'serializable'";
pub(crate) const QUEUE: &str = "model = 'queue'\ndelivery = 'exactly-once'";

/// Writes `t.toml`, with a client and a check that can use [`OPERATIONS`], before the lines `more`.
pub(crate) fn prepare(client: &str, check: &str, more: &str) -> Steadfast {
    let steadfast = Steadfast::with_file("ops.sh", OPERATIONS);
    let file = format!(
        "[workload]\nclients = '''. ./ops.sh; {client} '''\ncheck = '''. ./ops.sh; {check} '''\n\
         duration = '1s'\ntimeout = '2s'\n{more}"
    );
    steadfast.write("t.toml", file);
    steadfast
}

pub(crate) fn sweep(steadfast: &Steadfast) -> CommandOutput {
    steadfast.run("test t.toml --seeds 0..1 --shrink 0")
}

#[track_caller]
pub(crate) fn assert_result(output: &CommandOutput, code: i32, part: &str) {
    let text = format!("{}{}", output.stdout, output.stderr);
    assert!(output.code == code && text.contains(part), "{part}: {text}");
}

#[test]
fn transactions_pass_only_if_they_have_shown_their_level() {
    let stale = "append 5; list 5; list";
    let aborted = "append 5 fail; append 6; list 5";
    for (client, check, code, part) in [
        (stale, "list 5", 0, "passed"),
        (aborted, "list 6", 10, "aborted read (G1a)"),
        (stale, "list", 10, "lost append"),
        (stale, "true", 10, "check did not read key 1"),
        ("append 5 fail; append 5", "list 5", 10, "use a new value"),
        ("append 5 info; list 5", "list 5", 14, "no write succeeded"),
        ("append 5; list", "list 5", 14, "read an append of another"),
        ("append 5 fail", "list", 10, "no operation succeeded"),
    ] {
        assert_result(&sweep(&prepare(client, check, SERIALIZABLE)), code, part);
    }
    let strict = SERIALIZABLE.replace("'ser", "'strict-ser");
    let output = sweep(&prepare(stale, "list 5", &strict));
    assert_result(&output, 10, "precedes T2: it completed before T2");
    assert_result(&output, 10, r#"client1 invokes: txn [["append" 1 5]]"#);
}

#[test]
fn queue_passes_only_after_a_drain_of_the_check() {
    // Another thread of the program shows that this receive has removed nothing.
    let received = r#"echo '{"type":"invoke","op":"dequeue","process":"a"}'
        echo '{"type":"ok","value":1,"process":"a"}'; op fail dequeue 1"#;
    let (empty, drain) = ("op ok drain null []", "op ok drain null [1]");
    for (client, check, code, part) in [
        (received, empty, 10, "lost messages: 1"),
        ("op ok dequeue null 1", empty, 0, "passed"),
        ("op ok dequeue 1", drain, 10, "duplicated"),
        ("true", empty, 10, "lost messages: 1"),
        (drain, "op ok dequeue", 10, "no final `drain`"),
        ("op info dequeue", empty, 14, "print `fail` for a receive"),
    ] {
        let client = format!("op ok enqueue 1; {client}");
        assert_result(&sweep(&prepare(&client, check, QUEUE)), code, part);
    }
}

#[test]
fn checker_passes_a_run_only_with_true_and_success() {
    let assertion = r#"{"antithesis_assert":{}}"#;
    let rejects = r"printf '::error::a\033[2Jb\nh.json \t false\n'; exit 1";
    let broken = "echo true; echo broken >&2; exit 1";
    let unknown = "echo false >&2; echo unknown";
    for (checker, code, part) in [
        (&*format!("echo '{assertion}'; echo True"), 0, "passed"),
        (rejects, 10, "| ::error::a2Jb"),
        (broken, 14, "exit code 1; broken"),
        (unknown, 14, "does not end with `true` or `false`"),
        ("true; ./missing", 14, "exit code 127"),
        ("./invalid", 14, "the checker reached no verdict"),
        ("./missing", 2, "cannot find the program"),
        ("echo true; sleep 9", 14, "had not exited 2s after"),
        ("yes ''", 14, "printed more than 1 MiB"),
        ("while :; do :; done", 14, "without a system call"),
    ] {
        let spins = checker.starts_with("while");
        let limit = if spins { "50ms" } else { "10s" };
        let more = format!("spin_limit = '{limit}'\nchecker = '''{checker} '''");
        let steadfast = prepare("op ok transfer", "true", &more);
        steadfast.write("invalid", "#!/missing\n");
        let executable = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(steadfast.path().join("invalid"), executable).unwrap();
        assert_result(&sweep(&steadfast), code, part);
    }
}

#[test]
fn checker_reads_jepsens_form_and_its_failure_replays() {
    let client = r#"op info move '{"to":1}'; op ok move 2; op ok read null 3"#;
    let checker =
        "checker = '''sed -E 's/\"time\":[0-9]+,//' /steadfast/history.json; echo false'''";
    let steadfast = prepare(client, "true", checker);
    let output = sweep(&steadfast);
    for line in [
        r#"[{"client":"client1","f":"move","index":0,"process":0,"type":"invoke","value":{"to":1}},"#,
        r#"{"client":"client1","f":"move","index":1,"process":0,"type":"info","value":{"to":1}},"#,
        r#"{"client":"client1","f":"move","index":3,"process":1,"type":"ok","value":2},"#,
        r#"{"client":"client1","f":"read","index":5,"process":1,"type":"ok","value":3}]"#,
    ] {
        assert_result(&output, 10, line);
    }
    let replayed = steadfast.run("replay t.toml --seed 0");
    assert_result(&replayed, 10, "the checker rejected the history");
}

#[test]
fn checker_does_not_excuse_an_invalid_history_or_a_violated_model() {
    let accepts = "checker = 'echo true'";
    for (client, part) in [
        ("op done move", "`type` must be"),
        (r#"echo '{"type":"ok"}'"#, "no operation to complete"),
        ("true", "printed no operation"),
    ] {
        assert_result(&sweep(&prepare(client, "true", accepts)), 10, part);
    }
    for checker in [accepts, "checker = 'echo unknown'"] {
        let more = format!("{QUEUE}\n{checker}");
        let both = prepare("op ok enqueue 1", "op ok drain null []", &more);
        assert_result(&sweep(&both), 10, "lost messages");
    }
}

#[test]
fn model_without_its_parameter_or_its_check_is_rejected() {
    let steadfast = Steadfast::new();
    for (lines, part) in [
        (
            "model = 'list-append'",
            "line 3: the list-append model needs `isolation`",
        ),
        (
            "model = 'set'\ndelivery = 'exactly-once'",
            "line 4: `delivery` applies only to",
        ),
        (
            "isolation = 'serializable'",
            "line 3: `isolation` applies only to",
        ),
        ("isolation = 'serialisable'", "did you mean `serializable`"),
        (SERIALIZABLE, "needs a `check`"),
        (QUEUE, "needs a `check`"),
    ] {
        steadfast.write("t.toml", format!("[workload]\nclients = 'true'\n{lines}"));
        assert_result(&sweep(&steadfast), 2, part);
    }
}

#[test]
fn examples_of_transactions_are_valid_files() {
    if is_packaged() {
        return;
    }
    let steadfast = Steadfast::new();
    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/transactions");
    let copy = steadfast.path().join("client.py");
    std::fs::copy(examples.join("client.py"), copy).unwrap();
    for name in ["serializable.toml", "write-skew.toml"] {
        // The file is loaded without PostgreSQL, and the shard has no seed.
        let file = std::fs::read_to_string(examples.join(name)).unwrap();
        let file = file.replace("server = \"postgres\"", "command = 'true'");
        steadfast.write("t.toml", file);
        let output = steadfast.run("test t.toml --seeds 0..1 --shard 2/2");
        assert_result(&output, 14, "the shard has no runs");
    }
}
