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
// A guard and its supervisor are a pair. The worker talks to them over a link, a Unix socket. The
// supervisor starts one command after the other, measures it, and ends all its processes. It also
// does so when the worker dies. The guard does the same when the supervisor dies.
//
// Programs and commands can also run plain, which means without any confinement. A plain command
// needs only the calls of POSIX, so it also runs on other systems than Linux. The build tag
// "portable" leaves out the calls of Linux, for tests.
//
// The sandbox of a command uses Landlock, a seccomp filter and, where the system permits, mounts
// that cover hidden paths. The filter passes some system calls to a broker outside the sandbox
// (package confine). A grant gives a task access to a further folder or to the network. A real path
// is an absolute path without symbolic links.
//
// A [Witness] shows whether somebody has signalled all processes of the worker.
//
// The guard, the supervisor and the witness take over while this package is initialised, and the
// launcher even earlier. They therefore work in every binary that links it, and skip most of its
// start.
package sandbox
