// Package confine limits the damage that a child process can do. It knows nothing of what the
// process runs, and never starts one itself. On Linux, there are three steps, and each one works
// without the next:
//
//   - [EnterThread] sets no_new_privs for the thread that starts children, and enters a Landlock
//     domain. The domain permits no TCP, and only the files that are necessary to start the
//     program. Children inherit both before they run any code.
//   - The parent starts each child with [ChildAttr] and calls [LowerPriority].
//   - A child that is a Go program calls [Self], which sets its resource limits and then installs a
//     seccomp filter for all its threads. The filter permits the system calls of the Go runtime.
//     The child can create threads, but it cannot open files or sockets, start processes or
//     programs, or reach other processes.
//
// If a kernel lacks one of these measures, the others still apply. [Level] names the missing ones.
//
// Those steps rely on the child's own code. For an executable that nobody trusts,
// [ProgramRules.Plan] confines a thread that then runs it. [EnterSupervision] and [CommandRules]
// confine commands, which reach all but a few paths. These fail if the kernel lacks a measure.
// Landlock does not govern the modes, owners and times of files, so the seccomp filters of programs
// and commands pass such calls to a [Broker] outside the sandbox. The broker receives them on a
// listener, the descriptor of seccomp's user notification. A real path is an absolute path without
// symbolic links.
package confine

import "strings"

// Full is the level of isolation if all measures are in force.
const Full = "full"

// Level returns the level of isolation. It lists the denied measures, for example
// "no landlock, no seccomp".
func Level(denied []string) string {
	if len(denied) == 0 {
		return Full
	}
	var missing []string
	for _, d := range denied {
		name, _, _ := strings.Cut(d, ":")
		missing = append(missing, "no "+name)
	}
	return strings.Join(missing, ", ")
}
