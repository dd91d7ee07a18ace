// Package launcher is the process that confines itself and then replaces itself with a program.
//
// Each process of a program begins as farm's whole binary, so the launcher must take over before
// the hundreds of other packages are initialized. Go initializes a package as soon as its imports
// are done, in the order of the import paths. So this package and those that it imports use nothing
// beyond what os, fmt and encoding/binary need. Even strings or golang.org/x/sys/unix would let a
// hundred packages go first. The worker makes all decisions, and sends them as an [Order].
// TestInitializationIsCheap in package bench checks the position.
package launcher

// Role is the name of the process.
const Role = "task-launcher"
