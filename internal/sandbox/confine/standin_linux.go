//go:build linux && (amd64 || arm64)

package confine

import (
	"golang.org/x/sys/unix"
)

// This file has the seccomp rules that replace protections which older versions of Landlock lack:
// against truncating a file (before version 3) and against signals to other processes (before
// version 6).

// Versions of Landlock.
const (
	minLandlock      = 2 // the first one that can permit moves between folders
	truncateLandlock = 3 // the first one that governs truncation
	signalLandlock   = 6 // the first one that governs signals
)

// signalCalls has the calls that choose the receiver of a signal, with the index of that argument.
var signalCalls = map[uint32]int{
	unix.SYS_KILL: 0, unix.SYS_TKILL: 0, unix.SYS_TGKILL: 0, unix.SYS_RT_SIGQUEUEINFO: 0, unix.SYS_RT_TGSIGQUEUEINFO: 0, unix.SYS_FCNTL: 2,
}

// askForSignals passes signals to the broker. group is the supervisor's process group. No process
// may enter it, because a process can signal its own group without asking.
func (f *filter) askForSignals(group uint32) {
	f.answerIf(fail(unix.EPERM), unix.SYS_SETPGID, arg(1).is(group))
	f.answerIf(allow, unix.SYS_KILL, arg(0).is(0)) // the caller's own group
	// F_SETOWN chooses the process that gets the SIGIO of a descriptor. 0 chooses none.
	f.answerIf(allow, unix.SYS_FCNTL, arg(1).is(unix.F_SETOWN), arg(2).is(0))
	f.answerIf(ask, unix.SYS_FCNTL, arg(1).is(unix.F_SETOWN))
	f.answer(ask, unix.SYS_KILL, unix.SYS_TKILL, unix.SYS_TGKILL, unix.SYS_RT_SIGQUEUEINFO, unix.SYS_RT_TGSIGQUEUEINFO)
	// These name the receiver in a way that the caller could change after the check.
	const fioSetOwn = 0x8901 // FIOSETOWN
	f.answerIf(fail(unix.EPERM), unix.SYS_FCNTL, arg(1).is(unix.F_SETOWN_EX))
	f.answerIf(fail(unix.EPERM), unix.SYS_IOCTL, arg(1).is(fioSetOwn, unix.SIOCSPGRP))
	f.answer(fail(unix.ENOSYS), unix.SYS_PIDFD_SEND_SIGNAL)
}

// truncation lets the broker truncate files by their paths.
var truncation = fileChange{call: unix.SYS_TRUNCATE, naming: byPath, flagsArg: noFlags, apply: func(t target, args []uint64) error {
	return unix.Truncate(t.path, int64(args[0]))
}}

// guardTruncation keeps a process from truncating a file that it cannot open for writing.
func (f *filter) guardTruncation() {
	// O_TRUNC truncates a file even if the call does not open it for writing.
	const neitherReadNorWrite = unix.O_ACCMODE // a special access mode of Linux
	for call, flagsArg := range openCalls {
		flags := arg(flagsArg).masked(unix.O_TRUNC | unix.O_ACCMODE)
		f.answerIf(fail(unix.EACCES), call, flags.is(unix.O_TRUNC|unix.O_RDONLY, unix.O_TRUNC|neitherReadNorWrite))
	}
	f.answer(fail(unix.ENOSYS), unix.SYS_OPENAT2) // a filter cannot read its flags
	f.answer(ask, truncation.call)
}
