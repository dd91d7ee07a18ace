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
	minFileSize     = 1 << 30
	minAddressSpace = 1800 << 20 // the Go runtime reserves most of it, but does not use it
	minDataSize     = 192 << 20
	minMemory       = 96 << 20
)

// checkLimits returns ErrLimits if a node with this data folder could later fail to open a file
// or to get memory.
func checkLimits(dir string) error {
	// A node keeps each segment of its log open. A new node creates the first segment, and must be
	// able to start again under the same limit. So only further segments raise the need.
	furtherSegments := max(countLogSegments(dir)-1, 0)
	rlimits := []struct {
		name     string
		resource int
		need     uint64
	}{
		{"the number of open files (ulimit -n)", syscall.RLIMIT_NOFILE, uint64(openfiles.Least + furtherSegments)},
		{"the size of files in bytes (ulimit -f)", syscall.RLIMIT_FSIZE, minFileSize},
		{"the address space in bytes (ulimit -v)", syscall.RLIMIT_AS, minAddressSpace},
		{"the size of data in bytes (ulimit -d)", syscall.RLIMIT_DATA, minDataSize},
	}
	var tooLow []string
	check := func(name string, limit, need uint64) {
		if limit < need {
			tooLow = append(tooLow, fmt.Sprintf("%s is %d, but a node needs %d", name, limit, need))
		}
	}
	for _, r := range rlimits {
		var limit syscall.Rlimit
		if err := syscall.Getrlimit(r.resource, &limit); err == nil {
			check(r.name, limit.Cur, r.need)
		}
	}
	if limit := offer.GroupMemory(); limit > 0 {
		check("the memory in bytes (of the control group)", uint64(limit), minMemory)
	}
	if len(tooLow) > 0 {
		return fmt.Errorf("%w: %s", ErrLimits, strings.Join(tooLow, "; "))
	}
	return nil
}

// countLogSegments returns the number of files in the log of a data folder. A node keeps them open.
func countLogSegments(dir string) int {
	segments, _ := fs.Glob(os.DirFS(filepath.Join(dir, "raft", "wal")), "*.wal") // the pattern is valid
	return len(segments)
}

// fitIntoFileLimit returns the connections, slots and processes that fit into the limit of open
// files.
func (n *Node) fitIntoFileLimit() openfiles.Needs {
	limit := openfiles.Current()
	slots := cmp.Or(n.cfg.Slots, runtime.NumCPU())
	processes := openfiles.ProcessesFor(slots)
	if n.cfg.NoWork {
		slots, processes = 0, 0
	}
	want := openfiles.Needs{Connections: MaxConnections, Slots: slots, Processes: processes, Sandboxed: len(n.cfg.Allow.Kinds) > 0}
	granted := limit.Grant(want, countLogSegments(n.cfg.Data))
	if granted.Slots < slots {
		n.log.Warn("this node has fewer slots, because it may open too few files: raise ulimit -n", "slots", granted.Slots, "wanted", slots, "open_files", int(limit))
	}
	if granted.Connections < MaxConnections {
		n.log.Info("the limit of open files (ulimit -n) lowers the number of connections; further clients wait", "connections", granted.Connections, "open_files", int(limit))
	}
	return granted
}
