//! The integration tests of the proto crate. They are one program, which links faster than many.

mod codec;
mod stored_forms;
mod wire;
