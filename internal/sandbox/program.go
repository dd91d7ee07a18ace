package sandbox

import (
	"os"
	"sync"
)

// CheckPrograms returns an error that names the mechanism which this system lacks for programs, or
// nil.
func CheckPrograms() error { return checkPrograms() }

var checkPrograms = sync.OnceValue(func() error { return tryLauncher(false) })

// Program describes a process that runs a user's executable.
type Program struct {
	Path      string   // of a static executable
	Args, Env []string // complete, so Args begins with the program's name
	// Folders are those that the program can read and change. The first one is its working
	// directory. They must stay the same directories while the process lives.
	Folders        []string
	Read           []string // further files and folders that it can read
	Grants         Grants
	Stdout, Stderr *os.File   // nil discards the output; standard input is empty
	Files          []*os.File // its descriptors from 3 upwards
	FileBytes      int64      // greatest size of a file that it writes; 0: no limit
	Limits         Limits
	// OneOfMany is for a worker that keeps many idle programs. The sandbox then skips most
	// measurements of the program's memory while the program uses hardly any processor time.
	OneOfMany bool
	// Plain runs the program without the sandbox, so it reaches all that this process can. Its
	// children end with it unless they leave its process group.
	Plain bool
}

// Limits limits the memory of a program, in bytes. Zero means no limit.
type Limits struct {
	// Memory applies to Usage.Memory. The sandbox measures it regularly, also between calls, and
	// kills the program with ErrMemory.
	Memory int64
	// Mapped applies to the private memory that the program can write. The kernel refuses more,
	// which stops most large allocations at once. confine.DataLimit adds what threads need.
	Mapped int64
}
