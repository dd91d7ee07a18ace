package replica

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"farm/internal/base/process/openfiles"
	"farm/internal/work/resources/offer"
)

// ErrLimits means that the operating system gives the process too few resources for a node. The
// message names each limit.
var ErrLimits = errors.New("limits of this process are too low for a node")

// Smallest resource limits with which a node starts. They are in bytes.
const (
	leastFileSize     = 1 << 30
	leastAddressSpace = 1800 << 20 // the Go runtime reserves most of it, but does not use it
	leastData         = 192 << 20
	leastMemory       = 96 << 20
)

// checkLimits returns ErrLimits if a node with this data folder could later fail to open a file
// or to get memory.
func checkLimits(dir string) error {
	// A new node creates the first segment of the log, and must be able to start again. So only
	// further segments raise the need.
	furtherSegments := max(logSegments(dir)-1, 0)
	var low []string
	check := func(name string, is, need uint64) {
		if is < need {
			low = append(low, fmt.Sprintf("%s is %d, but a node needs %d", name, is, need))
		}
	}
	for _, l := range []struct {
		name  string
		which int
		need  uint64
	}{
		{"the number of open files (ulimit -n)", syscall.RLIMIT_NOFILE, uint64(openfiles.Least + furtherSegments)},
		{"the size of files in bytes (ulimit -f)", syscall.RLIMIT_FSIZE, leastFileSize},
		{"the address space in bytes (ulimit -v)", syscall.RLIMIT_AS, leastAddressSpace},
		{"the size of data in bytes (ulimit -d)", syscall.RLIMIT_DATA, leastData},
	} {
		var is syscall.Rlimit
		if err := syscall.Getrlimit(l.which, &is); err == nil {
			check(l.name, is.Cur, l.need)
		}
	}
	if limit := offer.GroupMemory(); limit > 0 {
		check("the memory in bytes (of the control group)", uint64(limit), leastMemory)
	}
	if len(low) > 0 {
		return fmt.Errorf("%w: %s", ErrLimits, strings.Join(low, "; "))
	}
	return nil
}

// logSegments returns the number of files in the log of a data folder. A node keeps them open.
func logSegments(dir string) int {
	segments, _ := fs.Glob(os.DirFS(filepath.Join(dir, "raft", "wal")), "*.wal") // the pattern is valid
	return len(segments)
}

// grantFiles returns the connections, slots and processes that fit into the limit of open files.
func (n *Node) grantFiles() openfiles.Needs {
	limit, slots := openfiles.Current(), cmp.Or(n.cfg.Slots, runtime.NumCPU())
	processes := openfiles.ProcessesFor(slots)
	if n.cfg.NoWork {
		slots, processes = 0, 0
	}
	want := openfiles.Needs{Connections: MaxConnections, Slots: slots, Processes: processes, Sandboxed: len(n.cfg.Allow.Kinds) > 0}
	granted := limit.Grant(want, logSegments(n.cfg.Data))
	if granted.Slots < slots {
		n.log.Warn("this node has fewer slots, because it may open too few files: raise ulimit -n", "slots", granted.Slots, "wanted", slots, "open_files", int(limit))
	}
	if granted.Connections < MaxConnections {
		n.log.Info("the limit of open files (ulimit -n) lowers the number of connections; further clients wait", "connections", granted.Connections, "open_files", int(limit))
	}
	return granted
}
