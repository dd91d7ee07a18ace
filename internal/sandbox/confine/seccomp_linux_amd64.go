package confine

import (
	"time"

	"golang.org/x/sys/unix"
)

// auditArch identifies this architecture to a seccomp filter.
const auditArch = unix.AUDIT_ARCH_X86_64

// archCalls are the permitted system calls that only this architecture has.
var archCalls = []uint32{unix.SYS_EPOLL_WAIT, unix.SYS_TIME, unix.SYS_ARCH_PRCTL}

// archFileCalls are the older forms of programCalls.
var archFileCalls = []uint32{
	unix.SYS_OPEN, unix.SYS_CREAT, unix.SYS_STAT, unix.SYS_LSTAT, unix.SYS_ACCESS, unix.SYS_MKDIR, unix.SYS_RMDIR, unix.SYS_UNLINK, unix.SYS_RENAME,
	unix.SYS_LINK, unix.SYS_SYMLINK, unix.SYS_READLINK, unix.SYS_GETDENTS, unix.SYS_DUP2, unix.SYS_PIPE, unix.SYS_POLL, unix.SYS_SELECT, unix.SYS_GETPGRP,
}

// archChanges are the older forms of metadataChanges.
var archChanges = []fileChange{
	{call: unix.SYS_CHMOD, naming: byPath, flagsArg: noFlags, apply: changeMode},
	{call: unix.SYS_CHOWN, naming: byPath, flagsArg: noFlags, apply: changeOwner},
	{call: unix.SYS_LCHOWN, naming: byLink, flagsArg: noFlags, apply: changeOwner},
	{call: unix.SYS_UTIME, naming: byPath, flagsArg: noFlags, apply: changeTimes(time.Second)},
	{call: unix.SYS_UTIMES, naming: byPath, flagsArg: noFlags, apply: changeTimes(time.Microsecond)},
	{call: unix.SYS_FUTIMESAT, naming: byFolderAndPath, flagsArg: noFlags, apply: changeTimes(time.Microsecond)},
}

// openCalls has the calls that open a file, with the index of their flags.
var openCalls = map[uint32]uint32{unix.SYS_OPENAT: 2, unix.SYS_OPEN: 1}
