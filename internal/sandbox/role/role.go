// Package role lets the sandbox start this binary again in a special role, for example as a guard.
// Package launcher imports it, so it must stay as quick to initialize as that package demands.
package role

import (
	"errors"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"
)

// LinkVariable is the environment variable that tells a process in a role the descriptor of its
// link, the socket to the worker.
const LinkVariable = "FARM_SANDBOX_LINK"

// TakeOver returns at once unless this process has the role with the given name. Otherwise it calls
// run with the descriptor of the link, and ends the process. Only init functions can call it,
// because they run on the first thread, which Go never ends.
func TakeOver(name string, run func(link int)) {
	if len(os.Args) != 1 || os.Args[0] != name {
		return
	}
	link, err := strconv.Atoi(os.Getenv(LinkVariable))
	if err != nil {
		return
	}
	runtime.LockOSThread()
	nameProcess(name)
	closeOnExecAbove(link)
	run(link)
	syscall.Exit(0)
}

// closeOnExecAbove marks all descriptors above last as close-on-exec. The worker may have inherited
// such descriptors by accident, and programs and commands must not get them.
func closeOnExecAbove(last int) {
	if closeOnExecFrom(last + 1) {
		return
	}
	folder, err := os.Open(descriptorFolder)
	if err != nil {
		return
	}
	defer folder.Close()
	names, _ := folder.Readdirnames(-1) // after an error, these are the names so far
	for _, name := range names {
		if fd, err := strconv.Atoi(name); err == nil && fd > last {
			syscall.CloseOnExec(fd)
		}
	}
}

// WhileBusy repeats the start of an executable that is still open for writing. A process that was
// forked while the worker wrote the file keeps it open for a moment.
func WhileBusy(start func() error) error {
	for pause := time.Millisecond; ; pause *= 2 {
		if err := start(); !errors.Is(err, syscall.ETXTBSY) || pause > 2*time.Second {
			return err
		}
		time.Sleep(pause)
	}
}
