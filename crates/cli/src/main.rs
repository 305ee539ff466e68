//! The `quartet` binary. All code is in the library, except for the allocator: under write load,
//! the system allocator took a fifth of a node's CPU time.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    cli::run()
}
