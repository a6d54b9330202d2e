// The part of include/zepto_plugin.h that this plugin uses, and the functions that the host calls.
package main

import (
	"encoding/binary"
	"runtime/debug"
	"unsafe"
)

const (
	kindSnapshot = 1 << 2

	evStop      = 0x101
	evHealth    = 0x105
	evSnapBegin = 0x140

	statusOK          = 0
	statusUnsupported = -2
	statusBadState    = -10

	// Offsets of fields in zp_open, zp_event and zp_snap.
	openMemoryAt = 32
	eventKindAt  = 8
	eventTokenAt = 24
	eventBodyAt  = 64
	snapLabelAt  = 56
)

var (
	le  = binary.LittleEndian
	ctx uint64
	// The host writes its messages here. The variable keeps the garbage collector away from them.
	inbox []uint64
)

//go:wasmimport zepto_host_v1 set_error
func hostSetError(ctx uint64, status int32, text string) int32

//go:wasmimport zepto_host_v1 reply
func hostReply(ctx, token uint64, status int32, message unsafe.Pointer, n uint32) int32

// An event. Its body is valid until the handler returns.
type event struct {
	kind  uint32
	token uint64
	body  []byte
}

// reply agrees to a question, or refuses it for a reason that operators see.
func (e event) reply(refusal error) int32 {
	if refusal == nil {
		return hostReply(ctx, e.token, statusOK, nil, 0)
	}
	hostSetError(ctx, statusBadState, refusal.Error())
	return hostReply(ctx, e.token, statusBadState, nil, 0)
}

// span returns the bytes of the zp_span at an offset of a message.
func span(message []byte, at int) []byte {
	off, n := le.Uint32(message[at:]), le.Uint32(message[at+4:])
	if n == 0 {
		return nil
	}
	return message[off : off+n]
}

// describe writes a zp_plugin_info.
func describe(kinds uint32, name, version, vendor string) (info [256]byte) {
	copy(info[:], "ZEPTOPLG")
	le.PutUint32(info[8:], 256) // struct_size
	le.PutUint16(info[12:], 1)  // abi_major
	le.PutUint16(info[18:], 32) // ptr_bits
	le.PutUint32(info[20:], kinds)
	copy(info[64:111], name)
	copy(info[112:143], version)
	copy(info[144:191], vendor)
	return info
}

//go:wasmexport zp_plugin_info_v1
func pluginInfo() unsafe.Pointer { return unsafe.Pointer(&about) }

//go:wasmexport zp_plugin_open_v1
func pluginOpen(c uint64, at *byte, n uint32) int64 {
	ctx = c
	// Go does not know the limit of its memory, and would collect garbage too late. The other
	// half is for its data and tables.
	debug.SetMemoryLimit(int64(le.Uint64(unsafe.Slice(at, n)[openMemoryAt:]) / 2))
	return 1
}

//go:wasmexport zp_plugin_event_v1
func pluginEvent(_ int64, at *byte, n uint32) int32 {
	m := unsafe.Slice(at, n)
	return handle(event{le.Uint32(m[eventKindAt:]), le.Uint64(m[eventTokenAt:]), span(m, eventBodyAt)})
}

//go:wasmexport zp_plugin_close_v1
func pluginClose(_ int64) int32 { return statusOK }

//go:wasmexport zp_alloc_v1
func alloc(n uint32) unsafe.Pointer {
	inbox = make([]uint64, n/8+1)
	return unsafe.Pointer(&inbox[0])
}

//go:wasmexport zp_free_v1
func free(_ unsafe.Pointer, _ uint32) { inbox = nil }
