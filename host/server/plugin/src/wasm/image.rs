//! The image of an instance between two calls: its memory and its mutable globals. That is all of
//! its state, unless its code changes a table.

use super::instance::{Inbox, WasmInstance};
use super::scan::scan;
use crate::error::LoadError;
use crate::instance::{Fault, FaultKind};
use wasmparser::{BinaryReaderError, Operator, Parser, Payload};
use wasmtime::{Val, ValType};

const PAGE_BYTES: usize = 64 << 10;
const EXPORT_SECTION: u8 = 7;
/// The kind of an export that is a global.
const GLOBAL: u8 = 3;

/// The same module, which also exports its mutable globals. The host reaches no others.
///
/// # Errors
/// It is no plugin, or has state that no image holds.
pub(crate) fn with_exported_globals(module: &[u8]) -> Result<Vec<u8>, LoadError> {
    scan(module)?;
    let invalid = |error: BinaryReaderError| LoadError::NotAPlugin(format!("not valid: {error}"));
    let refused = || {
        let why = "it changes a table or keeps a reference, so its state cannot be saved";
        LoadError::NotAPlugin(format!("{why}; a transform keeps its state in memory"))
    };
    let mut mutable = Vec::new();
    let mut changed = Vec::new();
    let mut section_start = 0;
    for payload in Parser::new(0).parse_all(module) {
        let payload = payload.map_err(invalid)?;
        let section_end = payload.as_section().map(|(_, range)| range.end as usize);
        match payload {
            Payload::GlobalSection(globals) => {
                // A plugin imports only functions, so these are all globals.
                for (index, global) in globals.into_iter().enumerate() {
                    let global = global.map_err(invalid)?.ty;
                    if global.mutable && global.content_type.is_reference_type() {
                        return Err(refused());
                    }
                    mutable.extend(global.mutable.then_some(index));
                }
            }
            Payload::ExportSection(exports) => {
                let (first, end) = (exports.original_position(), exports.range().end);
                let mut section = Vec::new();
                push_number(&mut section, exports.count() as usize + mutable.len());
                section.extend(&module[first as usize..end as usize]);
                mutable.iter().for_each(|index| push_export(&mut section, *index));
                changed = [&module[..section_start], &[EXPORT_SECTION]].concat();
                push_number(&mut changed, section.len());
                changed.extend(section.iter().chain(&module[end as usize..]));
            }
            Payload::CodeSectionEntry(body) => {
                for operator in body.get_operators_reader().map_err(invalid)? {
                    if changes_table(&operator.map_err(invalid)?) {
                        return Err(refused());
                    }
                }
            }
            _ => {}
        }
        section_start = section_end.unwrap_or(section_start);
    }
    Ok(changed)
}

fn changes_table(operator: &Operator<'_>) -> bool {
    use Operator::{TableCopy, TableFill, TableGrow, TableInit, TableSet};
    matches!(
        operator,
        TableSet { .. } | TableGrow { .. } | TableFill { .. } | TableCopy { .. } | TableInit { .. }
    )
}

fn push_export(section: &mut Vec<u8>, global: usize) {
    let name = format!("zepto global {global}");
    push_number(section, name.len());
    section.extend(name.bytes().chain([GLOBAL]));
    push_number(section, global);
}

/// Appends a number in LEB128.
fn push_number(bytes: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Takes the next bytes of an image.
pub(crate) fn take_bytes<const N: usize>(image: &mut &[u8]) -> Result<[u8; N], Fault> {
    let bytes = image.split_off(..N).and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or_else(of_other_module)
}

fn of_other_module() -> Fault {
    Fault::new(FaultKind::Broken, "the saved state is not of this module".into())
}

impl WasmInstance {
    /// Appends its image. This is a stored format, and must not change.
    pub(crate) fn save(&mut self, image: &mut Vec<u8>) {
        let store = &mut self.machine.store;
        image.extend(self.handle.to_le_bytes());
        image.extend([self.inbox.at, self.inbox.capacity].map(u32::to_le_bytes).as_flattened());
        image.push(store.data().is_seeded.into());
        for global in &self.globals {
            let bits: u128 = match global.get(&mut *store) {
                Val::I32(number) => number.cast_unsigned().into(),
                Val::I64(number) => number.cast_unsigned().into(),
                Val::F32(bits) => bits.into(),
                Val::F64(bits) => bits.into(),
                other => other.v128().map_or(0, |vector| vector.as_u128()),
            };
            image.extend(bits.to_le_bytes());
        }
        image.extend_from_slice(self.memory.data(store));
    }

    /// Continues from an image of the same module.
    pub(crate) fn restore(&mut self, mut image: &[u8]) -> Result<(), Fault> {
        let store = &mut self.machine.store;
        self.handle = i64::from_le_bytes(take_bytes(&mut image)?);
        let at = u32::from_le_bytes(take_bytes(&mut image)?);
        self.inbox = Inbox { at, capacity: u32::from_le_bytes(take_bytes(&mut image)?) };
        store.data_mut().is_seeded = take_bytes(&mut image)? != [0];
        for global in &self.globals {
            let bits = u128::from_le_bytes(take_bytes(&mut image)?);
            let value = match global.ty(&*store).content() {
                ValType::I32 => Val::I32(bits as i32),
                ValType::I64 => Val::I64(bits as i64),
                ValType::F32 => Val::F32(bits as u32),
                ValType::F64 => Val::F64(bits as u64),
                _ => Val::V128(bits.into()),
            };
            global.set(&mut *store, value).map_err(|_| of_other_module())?;
        }
        let lacking = image.len().saturating_sub(self.memory.data_size(&*store));
        self.memory.grow(&mut *store, (lacking / PAGE_BYTES) as u64).map_err(|_| {
            let text = format!("its saved memory has {} bytes; raise --limit mem=...", image.len());
            Fault::new(FaultKind::Broken, text)
        })?;
        let memory = self.memory.data_mut(store).get_mut(..image.len());
        memory.ok_or_else(of_other_module)?.copy_from_slice(image);
        Ok(())
    }
}
