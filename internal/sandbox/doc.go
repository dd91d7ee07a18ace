// Package sandbox starts the processes of programs and commands, and ends them. It knows nothing of
// tasks or of what the processes say. It needs no privileges, namespaces or control groups.
//
// A program is an executable of a user. [StartProgram] starts this binary again as a launcher,
// which confines itself and then replaces itself with the program. The program is one process, and
// reaches only its own folders.
//
// A command is any process of the worker's machine, with its descendants. [Commands] keeps two
// processes for each command that runs at a time, and reuses them:
//
//	worker ── guard ── supervisor ── command ── its descendants
//
// The supervisor starts one command after the other, measures it, and ends all its processes. It
// also does so when the worker dies. The guard does the same when the supervisor dies.
//
// Both can also run plain, which means without any confinement. A plain command needs only the
// calls of POSIX, so it also runs on other systems than Linux. The build tag "portable" leaves out
// the calls of Linux, for tests.
//
// A [Witness] shows whether somebody has signalled all processes of the worker.
//
// The guard, the supervisor and the witness take over while this package is initialised, and the
// launcher even earlier. They therefore work in every binary that links it, and skip most of its
// start.
package sandbox
