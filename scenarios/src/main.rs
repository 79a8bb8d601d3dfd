//! The `steadfast` command.

use std::process::ExitCode;

use steadfast_scenarios::{catalogue, command_line, specimens};
use steadfast_sim::__private::CachingAllocator;

#[global_allocator]
static ALLOCATOR: CachingAllocator = CachingAllocator;

fn main() -> ExitCode {
    command_line(catalogue(), specimens())
}
