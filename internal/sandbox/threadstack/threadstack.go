// Package threadstack gives small stacks to the threads of a child process.
//
// In a program with cgo, the C library gives each thread a stack of the size of ulimit -s, usually
// 8 MiB. Goroutines have their own stacks, so it stays unused, but it counts against a limit of the
// process's data. The library reads the size before any code of the program runs, and Go cannot set
// it for a single child. So the child lowers the size and replaces itself by a new run of the
// program. This package imports nothing that is slow to initialize, so that little work is
// repeated.
package threadstack

// Bytes is the size of the stack of one thread.
const Bytes = 256 << 10

// Setting is the entry for the environment of a child that must have small stacks.
const Setting = variable + "=1"

const variable = "FARM_SMALL_STACKS"
