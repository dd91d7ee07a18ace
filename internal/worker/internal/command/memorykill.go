package command

import (
	"syscall"

	"farm/internal/sandbox"
	"farm/internal/sandbox/confine"
	"farm/internal/worker/internal/outcome"
)

// The kernel does not tell a process why it has killed it. It only counts its kills for lack of
// memory, for the worker's control group or else for the machine.

// memoryKillNote follows the standard error of a failed command during which the count of
// kills has risen.
const memoryKillNote = "farm: the kernel has killed a process for lack of memory while the command ran; if it was a part of the command, use --memory"

// signalExitBase is the exit code to which a shell adds the number of the signal that has ended its
// child.
const signalExitBase = 128

// killsSince returns the rise of the kernel's count of kills. After a success it does not matter,
// and is not read.
func killsSince(before uint64, exit sandbox.Exit) uint64 {
	if exit.Code == 0 {
		return 0
	}
	return max(confine.MemoryKills(), before) - before
}

// explainByMemory returns the failure of a command that the kernel has killed for lack of memory,
// or else a note if the kernel may have killed one of its processes. kills is the rise of the count
// while the command ran.
func explainByMemory(exit sandbox.Exit, kills uint64) (note string, failure error) {
	gotSIGKILL := exit.Signal == syscall.SIGKILL || exit.Code == signalExitBase+int(syscall.SIGKILL)
	switch {
	case kills == 0 || exit.Code == 0 || exit.Exceeded != nil:
		return "", nil //nolint:nilerr // the caller reports the exceeded limit
	case !gotSIGKILL:
		return memoryKillNote, nil
	}
	return "", fail(&outcome.Failure{Kind: outcome.Memory, Message: "out of memory: the kernel killed the command with " + exit.String(),
		Advice: "state what the command needs with --memory, so that fewer run at once or a larger machine gets it"})
}
