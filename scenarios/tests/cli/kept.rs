//! Replays of a test file's kept failure.

#![cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]

use crate::transcript::transcripts;

transcripts! {
    failing_capsule_with_another_schedule_gets_a_remark,
}
