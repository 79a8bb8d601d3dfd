//! Tests of process hosts. `STEADFAST_ALL_SEEDS=500` raises the number of seeds.

#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod linux;

#[test]
#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")))]
fn unsupported_platform_fails_with_the_reason() {
    use steadfast_host::{Process, ProcessHosts as _};

    let add = || {
        drop(
            steadfast_sim::test("elsewhere")
                .no_faults()
                .process_host("a", Process::new(|| ())),
        )
    };
    let panic = std::panic::catch_unwind(add).expect_err("the platform is not supported");
    let text = panic.downcast::<String>().expect("the reason is text");
    assert!(text.contains("need x86-64 Linux"), "{text}");
}
