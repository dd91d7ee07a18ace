package job

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"farm/cmd/farm/internal/view/usage"

	"golang.org/x/sys/unix"
)

// A command without a placeholder runs once, and gets no standard input. A user of xargs or GNU parallel
// expects something else, so farm refuses data that was meant for it. Two other kinds of standard input
// are harmless: an idle pipe, as under ssh, and one that farm has only inherited, as in a loop with
// "while read".

// dataWaitMillis is the time that the command before this one has to write its first byte.
const dataWaitMillis = 100

// refuseIgnoredInput returns an error if standard input has data for a command that would ignore it.
func (a *actions) refuseIgnoredInput(opts *runOptions) error {
	const advice = "add {} or --in - to run it for each line of standard input"
	file, ok := a.io.In.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err != nil {
		return nil //nolint:nilerr // a closed standard input has no data
	}
	isPipe, isFileWithData := info.Mode()&os.ModeNamedPipe != 0, info.Mode().IsRegular() && info.Size() > 0
	if !isPipe && !isFileWithData {
		return nil
	}
	if !isInherited(info) && hasData(file, info) {
		return usage.Errorf("run: the command has no placeholder, so it would run once, and ignore the data on standard input; %s, or </dev/null to run it once", advice)
	}
	if !opts.getsProducts { // a total runs once, as its user expects
		a.io.Message("the command has no placeholder, so it runs once; %s", advice)
	}
	return nil
}

// hasData reports whether nobody has begun to read a regular file, or whether a pipe has data.
func hasData(file *os.File, info os.FileInfo) bool {
	if info.Mode().IsRegular() {
		offset, err := file.Seek(0, io.SeekCurrent)
		return err == nil && offset == 0
	}
	state := []unix.PollFd{{Fd: int32(file.Fd()), Events: unix.POLLIN}}
	for {
		if _, err := unix.Poll(state, dataWaitMillis); !errors.Is(err, unix.EINTR) {
			return err == nil && state[0].Revents&unix.POLLIN != 0
		}
	}
}

// isInherited reports whether the process that has started this one has the same standard input. It
// looks past programs such as timeout, whose command lines end with this one. Without /proc, it cannot
// tell, and reports true.
func isInherited(stdin os.FileInfo) bool {
	ownArgs := []byte(strings.Join(os.Args, "\x00") + "\x00")
	for pid := os.Getppid(); ; {
		folder := fmt.Sprint("/proc/", pid)
		args, err := os.ReadFile(folder + "/cmdline")
		if err != nil {
			return true
		}
		if !bytes.HasSuffix(args, ownArgs) {
			theirs, err := os.Stat(folder + "/fd/0")
			return err == nil && os.SameFile(stdin, theirs)
		}
		status, _ := os.ReadFile(folder + "/status") // without it, the next round finds no process
		_, rest, _ := strings.Cut(string(status), "\nPPid:\t")
		number, _, _ := strings.Cut(rest, "\n")
		pid, _ = strconv.Atoi(number)
	}
}
