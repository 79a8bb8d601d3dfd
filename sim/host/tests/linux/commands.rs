//! Installed programs, and what they see of the real machine.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::panic::catch_unwind;
use std::process::Command;

use nix::libc;
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::__private::isolation::relay;
use steadfast_sim::Test;

use super::calls::raw::forbid;
use super::{
    CRASH, Checked, as_client, as_server, assert_contains, assert_fails, deterministic, is_missing,
    read_capsule, server_log, shell, test, test_with, this_test_again,
};

/// Marks a new execution of a test.
const INNER: &str = "STEADFAST_HOST_INNER";

fn as_script(process: Process) -> Test {
    test().process_client("script", process)
}

fn script(script: &str) -> Test {
    as_script(shell(script))
}

/// Executes the calling test again with a variable, and returns its output.
fn output_with(name: &str, value: &std::ffi::OsStr) -> String {
    let mut command = this_test_again();
    command.arg("--nocapture");
    let output = command.env(INNER, "1").env(name, value).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn shell_script_is_deterministic_and_sees_a_small_machine() {
    let process = shell(
        "test $(id -un) = user; test $(nproc) = 5; test $(date +%F) = 2031-05-04
         test $(getent ahostsv4 script | head -1 | cut -d' ' -f1) = 10.255.0.1
         test $(seq 100000 | head -3 | wc -l) = 3; ls /usr/bin | grep -qx env
         env -i env | grep -q OPENSSL_ia32cap
         timeout 2 sleep 5 || test $? = 124; head -c8 /dev/urandom | od -x; mktemp",
    );
    let test = deterministic(as_script(process.cpus(5)));
    test.start_date(1_935_619_200 * super::SECOND)
        .run_programs();
}

#[test]
fn crash_kills_descendants_and_keeps_only_synced_data() {
    let process = shell(
        "echo found $(cat /log); echo synced >> /log; sync /log; echo unsynced >> /log
         (sleep 1.5; echo child survived) & sleep 0.2; kill -0 $!; sleep 1.2; kill $!; sleep 100",
    );
    let log = server_log(CRASH, process.file("/log", ""));
    assert_contains(&log, &["[server] found synced\n"]);
    assert!(!log.contains("child survived"), "{log}");
}

#[test]
fn installed_files_are_read_only_and_others_are_hidden() {
    let checked = relay(|_| {
        let directory = tempfile::tempdir().unwrap();
        let [shown, hidden] = ["shown", "hidden"].map(|name| directory.path().join(name));
        fs::create_dir(&shown).unwrap();
        fs::write(shown.join("file"), "intact").unwrap();
        fs::write(&hidden, "secret").unwrap();
        symlink(&hidden, shown.join("link")).unwrap();
        let process = shell(
            "cd $0; test $(cat file) = intact; test $(cat /copy/file) = intact
             for change in 'echo >> file' 'rm file' 'mv file other' 'chmod 0 file' \
                 'cat link' 'cat ../hidden' 'cat /etc/shadow'; do
               if sh -c \"$change\"; then exit 1; fi
             done
             echo new > new; test \"$(echo *)\" = 'file new'; echo changed > /copy/file",
        );
        let process = process
            .args([&shown])
            .visible(&shown)
            .copy(shown.join("file"), "/copy/file");
        as_script(process).run_programs();
        assert_eq!(fs::read_to_string(shown.join("file")).unwrap(), "intact");
        assert_eq!(fs::read_dir(&shown).unwrap().count(), 2);
    });
    checked.unwrap();
}

#[test]
fn repeated_lookups_resolve_links_and_stay_within_the_visible_directory() {
    let checked = relay(|_| {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for name in ["shown/real", "shown-not"] {
            fs::create_dir_all(path(name)).unwrap();
            fs::write(path(name).join("file"), "text").unwrap();
        }
        for (target, link) in [("real", "shown/link"), ("missing", "shown/dangling")] {
            symlink(target, path(link)).unwrap();
        }
        let process = shell(
            "cd $0; for round in 1 2; do
               test -d link; test -L link; test -f link/file; test ! -L link/file
               test \"$(echo link/*)\" = link/file; test ! -e link/file/below
               test ! -e dangling; test ! -e ../shown-not/file; test ! -e ../show
             done",
        );
        let process = process.args([path("shown")]).visible(path("./shown/"));
        as_script(process).run_programs();
    });
    checked.unwrap();
}

#[test]
fn host_that_a_shell_has_executed_needs_no_signal_handler() {
    let server = shell("trap exit TERM; exec sleep 1000");
    let test = script("sleep 1").process_host("server", server);
    test.run_programs();
}

#[test]
fn provided_script_is_executable_and_its_output_is_not_taken_for_dev_null() {
    let process = shell("/run.sh").file("/run.sh", "#!/bin/sh\necho found | grep found");
    let log = as_script(process).event_log(0);
    assert_contains(&log, &["[script] found"]);
}

#[test]
fn program_behind_a_link_sees_its_prefix_and_its_public_configuration() {
    let checked = relay(|_| {
        let prefix = tempfile::tempdir().unwrap();
        let path = |name: &str| prefix.path().join(name);
        for directory in ["bin", "lib"] {
            fs::create_dir(path(directory)).unwrap();
        }
        for file in ["pyvenv.cfg", "private"] {
            fs::write(path(file), "").unwrap();
        }
        for (target, link) in [
            ("/bin/sh", "bin/sh"),
            ("/etc/shells", "lib/public"),
            ("../private", "lib/private"),
        ] {
            symlink(target, path(link)).unwrap();
        }
        let script =
            "cd ${0%/bin/sh}; cat pyvenv.cfg lib/public; test ! -e private; test ! -e lib/private";
        let process = Process::command(path("bin/sh")).args(["-ec", script]);
        as_script(process).run_programs();
    });
    checked.unwrap();
}

#[test]
fn shell_finds_the_programs_of_an_active_environment() {
    if std::env::var_os(INNER).is_some() {
        return script("tool | grep found; test -z \"$(cat /dev/null)\"").run_programs();
    }
    let prefix = tempfile::tempdir().unwrap();
    let path = |name: &str| prefix.path().join(name);
    fs::create_dir(path("bin")).unwrap();
    fs::write(path("pyvenv.cfg"), "").unwrap();
    for name in ["bin/tool", "bin/cat"] {
        fs::write(path(name), "#!/bin/sh\necho found").unwrap();
        fs::set_permissions(path(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let search_path = format!("{}:/usr/bin:/bin", path("bin").display());
    assert_contains(&output_with("PATH", search_path.as_ref()), &["1 passed"]);
}

#[test]
fn minimal_proc_has_only_the_executable_and_the_descriptors() {
    let process = shell("test -x /proc/self/exe; echo > /dev/stderr; test ! -e /proc/self/stat");
    as_script(process.minimal_proc()).run_programs();
}

#[test]
fn replay_reports_installed_files_that_have_changed() {
    let checked = relay(|_| {
        let file = tempfile::NamedTempFile::new().unwrap();
        let reader = shell("cat $0; exit 1")
            .args([file.path()])
            .visible(file.path());
        let failing = || as_script(reader.clone());
        let report = assert_fails(failing(), &["exit code 1"]);
        let capsule = read_capsule(&report);
        assert_contains(&capsule, &["libc.so", "bin/cat"]);
        let unchanged = assert_fails(failing().replay(&capsule), &[]);
        assert!(!unchanged.contains("installed files"), "{unchanged}");
        fs::write(file.path(), "upgraded").unwrap();
        let warning = format!("have changed or are missing: {}\n", file.path().display());
        assert_fails(failing().replay(&capsule), &[&warning]);
    });
    checked.unwrap();
}

#[test]
fn missing_executable_or_file_fails_at_once() {
    let message = |process: Process| {
        let panic = catch_unwind(|| drop(as_server(process))).unwrap_err();
        *panic.downcast::<String>().unwrap()
    };
    let missing = Process::command("no-such-server");
    assert!(!missing.is_installed());
    assert_contains(&message(missing), &["no-such-server", "install it"]);
    let unreadable = shell("").visible("/no/such/file");
    assert_contains(&message(unreadable), &["cannot read \"/no/such/file\""]);
}

#[test]
fn forbidden_ptrace_fails_with_the_remedy() {
    let checked = relay(|_| {
        forbid(libc::SYS_ptrace);
        assert_fails(script("true"), &["cannot execute and trace", "SYS_PTRACE"]);
    });
    checked.unwrap();
}

#[test]
fn unsupported_call_names_the_executable_unless_the_test_chooses_its_error() {
    let parts = [
        "script (timeout) called `kill`",
        "at libc.so",
        "STEADFAST_CORE_DIR",
    ];
    assert_fails(script("timeout -s STOP 1 sleep 2"), &parts);
    let refused = shell("kill -STOP $$ 2>&1 | grep 'not permitted'").fail_call("kill", libc::EPERM);
    as_script(refused).run_programs();
}

#[test]
fn failing_process_leaves_a_core_file_that_a_debugger_reads() {
    fn give_up() {
        std::process::abort();
    }
    if std::env::var_os(INNER).is_some() {
        return as_server(Process::new(give_up)).run_programs();
    }
    let directory = tempfile::tempdir().unwrap();
    let report = output_with("STEADFAST_CORE_DIR", directory.path().as_os_str());
    let command = report
        .lines()
        .find_map(|line| line.split_once("wrote a core file: gdb "));
    let (_, files) = command.unwrap_or_else(|| panic!("{report}"));
    if !is_missing(&Process::command("gdb"), "install gdb") {
        let mut gdb = Command::new("gdb");
        gdb.args(["-nx", "-batch", "-ex", "bt"]);
        let output = gdb.args(files.split(' ')).output().unwrap();
        let backtrace = String::from_utf8_lossy(&output.stdout);
        assert_contains(&backtrace, &["abort", "give_up"]);
    }
}

#[test]
fn linked_program_can_execute_itself() {
    fn main() -> Checked {
        assert_eq!(std::thread::current().name(), Some("main"));
        if std::env::args().len() > 1 {
            std::process::exit(7);
        }
        let mut worker = Command::new(std::env::current_exe()?);
        assert_eq!(worker.arg("worker").status()?.code(), Some(7));
        Ok(())
    }
    as_client(Process::new(main)).run_programs();
}

#[test]
fn python_client_reaches_a_python_server_across_a_crash() {
    const CLIENT: &str = "
import socket, subprocess, time, urllib.request
def get():
    try: return urllib.request.urlopen('http://web:8000/page', timeout=1).read()
    except OSError: return time.sleep(0.3) or get()
assert [get(), time.sleep(1.2), get()] == [b'text', None, b'text']
assert socket.gethostbyname('WEB.') == '10.0.0.1'
print(id(get), {'a', 'b', 'c'}, subprocess.check_output('date'))";
    let python = Process::command("/usr/bin/python3");
    if is_missing(&python, "install python3") {
        return;
    }
    let server = python.clone().args(["-m", "http.server", "-d", "/www"]);
    deterministic(test_with(CRASH))
        .process_host("web", server.file("/www/page", "text"))
        .process_client("client", python.args(["-c", CLIENT]))
        .run_programs();
}
