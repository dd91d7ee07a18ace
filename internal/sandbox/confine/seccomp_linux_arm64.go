package confine

import "golang.org/x/sys/unix"

// auditArch identifies this architecture to a seccomp filter.
const auditArch = unix.AUDIT_ARCH_AARCH64

// archCalls are the permitted system calls that only this architecture has.
var archCalls []uint32

// This architecture has no older forms of calls.
var (
	archFileCalls []uint32
	archChanges   []fileChange
)

// openCalls has the calls that open a file, with the index of their flags.
var openCalls = map[uint32]uint32{unix.SYS_OPENAT: 2}
