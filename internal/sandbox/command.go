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
	// Conceal asks for mounts wherever the system permits them. Unlike Landlock, mounts also hide
	// the names and sockets in Hidden. But they need a user namespace, in which a command loses the
	// user's supplementary groups. So if the user has such a group, for example for a project, most
	// commands run without mounts unless Conceal is set.
	Conceal bool
	// Grants has all grants that the worker offers. No command can change a folder that is granted
	// for reading.
	Grants Grants
	// Plain runs the commands without the sandbox. The other fields then have no effect.
	Plain bool
}

// Command describes one run of a command.
type Command struct {
	// Argv is the command line. A name without a slash is searched in the PATH of Env, and a
	// relative path begins at the working directory.
	Argv, Env []string
	// Folders are the command's private folders. The first one is its working directory, unless Dir
	// names another one.
	Folders []string
	Dir     string
	// MustCreate makes Start return a *ClosedError if the command could not create files directly
	// in Dir.
	MustCreate bool
	// Lock, unless it is nil, stays open until the last process has ended. The command inherits it
	// as descriptor 3, unless the file is read-only for commands.
	Lock *os.File
	// Umask, unless it is nil, replaces the umask that the command would inherit.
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
	// The processes are stopped after this much idle time. They are idle while they hardly use the
	// processor, write nothing, and wait for no "sleep" of a script.
	Idle time.Duration
	Most time.Duration // the processes are stopped after this time, idle or not

	// If the first process has died of the signal Warning, the others may be saving their state.
	// They then get at least the time in Warned. Warning is the signal of Tree.Warn.
	Warning syscall.Signal
	Warned  time.Duration
}

// firstPeriod returns how long the other processes get before the first check for idleness.
// status is that of the first process.
func (l Linger) firstPeriod(status syscall.WaitStatus) time.Duration {
	if status.Signaled() && status.Signal() == l.Warning {
		return max(l.Idle, l.Warned)
	}
	return l.Idle
}

// Binding describes the CPU affinity that a process has set for itself. The zero value means that
// it can use all CPUs of the worker.
type Binding struct {
	First int // the lowest number of a CPU that it can use
	CPUs  int // how many CPUs it can use
}
