//! The `quartet` binary. All code is in the library, except for the allocator: under write load,
//! the system allocator took a fifth of a node's CPU time.

use mimalloc::sys::{mi_option_arena_purge_min_size, mi_option_set_default};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The smallest free range that the allocator returns to the system. By default it returns only
/// whole huge pages, and after deletions almost none of those is entirely free.
const MIN_RETURNED_KIB: std::ffi::c_long = 64;

fn main() -> std::process::ExitCode {
    #[expect(unsafe_code, reason = "the allocator has no safe way to set an option")]
    // SAFETY: the call takes no pointer, and no other thread exists yet.
    unsafe {
        mi_option_set_default(mi_option_arena_purge_min_size, MIN_RETURNED_KIB);
    }
    cli::run()
}
