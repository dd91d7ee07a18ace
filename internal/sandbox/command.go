package sandbox

import (
	"os"
	"syscall"
	"time"
)

// CommandRules lists the paths that no command of a worker can reach.
type CommandRules struct {
	Hidden []string // files and folders that commands can neither read nor change; they need not exist
	// Work contains the folders of tasks. It is like Hidden, except for Command.Folders.
	Work []string
	// Conceal also hides the names and sockets in Hidden, where the system permits mounts. It
	// matters only if the user has a supplementary group, such as that of a project. Mounts need a
	// user namespace, in which commands know only the primary group, so without Conceal the
	// commands of such a user mostly run without mounts.
	Conceal bool
	Grants  Grants // all that the worker offers; no command can change the folders for reading
	// Plain runs the commands without the sandbox. The other fields then have no effect.
	Plain bool
}

// Command describes one run of a command.
type Command struct {
	// Argv is the command line. A name without a slash is searched in the PATH of Env, and a
	// relative path begins at the working directory.
	Argv, Env []string
	// Folders are the command's own. The first one is its working directory, unless Dir names
	// another one.
	Folders []string
	Dir     string
	// MustCreate makes Start return a *ClosedError if the command could not create files directly
	// in Dir.
	MustCreate bool
	// Lock, unless it is nil, stays open until the last process has ended. The command inherits it
	// as descriptor 3, unless the file is read-only for commands.
	Lock *os.File
	// Umask, unless it is nil, replaces that of this process.
	Umask *uint32

	Grants         Grants        // those that the task has asked for
	Stdin          *os.File      // nil is empty; a command can open /dev/stdin only if the file is in one of its Folders
	Stdout, Stderr *os.File      // nil discards the output
	Memory         int64         // limit of Usage.Memory in bytes; 0: none
	Grace          time.Duration // time between SIGTERM and SIGKILL
	Linger         Linger
}

// Linger is the time that the other processes of a command get when the first one has ended. They
// can still be writing its output, as a compressor does. The zero value stops them at once.
type Linger struct {
	Idle time.Duration // they are stopped after this time without much use of the processor, without a write, and outside a "sleep" of a script
	Most time.Duration // and at the latest after this one

	// If the first process has died of the signal Warning, the others may be saving their state.
	// They then get at least the time in Warned.
	Warning syscall.Signal
	Warned  time.Duration
}

// first returns how long the other processes get at first, after the first process has ended with
// the given status.
func (l Linger) first(status syscall.WaitStatus) time.Duration {
	if status.Signaled() && status.Signal() == l.Warning {
		return max(l.Idle, l.Warned)
	}
	return l.Idle
}

// Binding describes the CPU affinity that a process has set for itself. The zero value means that
// it can use all CPUs of the worker.
type Binding struct {
	First int // the lowest number
	CPUs  int // how many they are
}
