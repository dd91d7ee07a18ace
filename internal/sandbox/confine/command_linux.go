//go:build linux && (amd64 || arm64)

package confine

import (
	"golang.org/x/sys/unix"

	"farm/internal/sandbox/restrict"
)

// This file has the seccomp filter of commands, and the confinement of two helper processes: the
// supervisor, which runs commands, and the guard, which starts the supervisor. reach_linux.go has
// the Landlock rules for the files of a command.

// adjustment is a system call that changes the limits, priority or CPU affinity of a process.
type adjustment struct {
	call   uint32
	pidArg uint32 // index of the argument with the ID of the process
	// ifSingle holds if the call names one process, and not a group or all processes of a user.
	ifSingle []condition
}

const ioprioWhoProcess = 1 // IOPRIO_WHO_PROCESS

var adjustments = []adjustment{
	{call: unix.SYS_PRLIMIT64},
	{call: unix.SYS_SCHED_SETAFFINITY},
	{call: unix.SYS_SCHED_SETSCHEDULER},
	{call: unix.SYS_SCHED_SETPARAM},
	{call: unix.SYS_SCHED_SETATTR},
	{call: unix.SYS_SETPRIORITY, pidArg: 1, ifSingle: []condition{arg(0).is(unix.PRIO_PROCESS)}},
	{call: unix.SYS_IOPRIO_SET, pidArg: 1, ifSingle: []condition{arg(0).is(ioprioWhoProcess)}},
}

// commandFilter returns a filter that permits all calls except those that would get around
// the given version of Landlock.
func commandFilter(version int) filter {
	f := newFilter()
	if version < truncateLandlock {
		f.guardTruncation()
	}
	if version < signalLandlock {
		f.askForSignals(uint32(unix.Getpgrp()))
	}
	f.askBrokerFor(metadataChanges)
	// Without a new limit (argument 2 is nil), the call only reads.
	f.answerIf(allow, unix.SYS_PRLIMIT64, arg(2).is(0), arg(2).upperHalf().is(0))
	// A process may adjust itself (ID 0). The Broker decides about any other single process.
	for _, a := range adjustments {
		f.answerIf(allow, a.call, append([]condition{arg(a.pidArg).is(0)}, a.ifSingle...)...)
		f.answerIf(ask, a.call, a.ifSingle...)
		f.answer(fail(unix.EPERM), a.call)
	}
	f.askBrokerFor(attributeChanges)
	// After ENOSYS, tools fall back on the older calls, which the broker handles.
	f.answer(fail(unix.ENOSYS), unix.SYS_SETXATTRAT, unix.SYS_REMOVEXATTRAT)
	f.answer(fail(unix.ENOSYS), unix.SYS_IO_URING_SETUP) // its operations pass no filter
	return f.otherwise(allow)
}

// EnterSupervision confines the calling thread and all that it starts. They lose all capabilities,
// and can inspect only each other. If the kernel can ensure it, they can also signal only each
// other. maxLandlock, unless it is 0, limits the version of Landlock for tests.
func EnterSupervision(maxLandlock int) error {
	version, err := usableLandlock(maxLandlock)
	if err != nil {
		return err
	}
	// Every Landlock ruleset forbids moves between folders (landlockFS2) unless it permits them. So
	// this one permits them everywhere.
	rules, err := newScopedRuleset(landlockFS2, version)
	if err != nil {
		return err
	}
	defer rules.Close()
	if err := rules.AllowAll(landlockFS2, "/"); err != nil {
		return err
	}
	return rules.EnterUnprivileged()
}

// newScopedRuleset returns a Landlock ruleset that denies the given file rights, and signals to
// processes outside the domain, as far as the given version of Landlock supports that.
func newScopedRuleset(rights uint64, version int) (*restrict.Ruleset, error) {
	denied := restrict.Rights{Files: rights & allRights(version).Files}
	if version >= signalLandlock {
		denied.Scopes = unix.LANDLOCK_SCOPE_SIGNAL
	}
	return restrict.NewRuleset(denied)
}
