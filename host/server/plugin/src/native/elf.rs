//! Reads the descriptor from the file of a shared library.

use crate::error::LoadError;
use object::elf::{EM_AARCH64, EM_X86_64, ET_DYN};
use object::read::elf::{ElfFile64, FileHeader};
use object::{Endianness, Object, ObjectSection, ObjectSymbol};
use zepto_message::Info;

/// The section with the descriptor.
const SECTION: &str = "zepto_plugin";

/// The functions that a plugin exports.
const EXPORTS: [&[u8]; 4] =
    [b"zp_plugin_bind_v1", b"zp_plugin_open_v1", b"zp_plugin_event_v1", b"zp_plugin_close_v1"];

const MACHINE: (object::elf::Machine, &str) =
    if cfg!(target_arch = "aarch64") { (EM_AARCH64, "aarch64") } else { (EM_X86_64, "x86-64") };

/// Reads the descriptor of a shared library without running any of its code.
///
/// # Errors
/// When the file is not a shared library for this machine, or has no descriptor.
pub fn descriptor(bytes: &[u8]) -> Result<Info, LoadError> {
    let not = |text: String| LoadError::NotAPlugin(text);
    let file = ElfFile64::<Endianness>::parse(bytes);
    let file = file.map_err(|error| not(format!("not a 64-bit ELF file: {error}")))?;
    let header = file.elf_header();
    let endian = file.endian();
    if header.e_type(endian) != ET_DYN {
        return Err(not("an ELF file, but not a shared library".into()));
    }
    let (machine, name) = MACHINE;
    if header.e_machine(endian) != machine {
        return Err(not(format!("a shared library for another architecture than {name}")));
    }
    for name in EXPORTS {
        let mut symbols = file.dynamic_symbols();
        if !symbols.any(|symbol| symbol.is_definition() && symbol.name_bytes() == Ok(name)) {
            let hint = if name == EXPORTS[0] { ": use ZP_PLUGIN(...) once" } else { "" };
            let name = String::from_utf8_lossy(name);
            return Err(not(format!("a shared library that does not export {name}{hint}")));
        }
    }
    let section = file.section_by_name(SECTION);
    let section = section.ok_or_else(|| {
        not(format!("a shared library without the section {SECTION}: use ZP_PLUGIN(...) once"))
    })?;
    let data = section.data().map_err(|error| not(error.to_string()))?;
    Info::read(data).ok_or_else(|| not(format!("no descriptor in its section {SECTION}")))
}
