//! The integration tests of the proto crate. They are one program, which links faster than many.

mod codec;
mod script_parts;
mod stored_forms;
mod wire;
