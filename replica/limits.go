package replica

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"

	"farm/internal/openfiles"
)

// ErrLimits means that the operating system gives the process too few resources for a node. The
// message names each limit.
var ErrLimits = errors.New("limits of this process are too low for a node")

// Smallest resource limits with which a node works. They are in bytes.
const (
	leastFileSize     = 1 << 30
	leastAddressSpace = 1800 << 20 // the Go runtime reserves most of it, but does not use it
	leastData         = 192 << 20
	leastMemory       = 96 << 20
)

// checkLimits returns ErrLimits if a node with this data folder could later fail to open a file
// or to get memory.
func checkLimits(dir string) error {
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
		{"the number of open files (ulimit -n)", syscall.RLIMIT_NOFILE, uint64(openfiles.Least + logSegments(dir))},
		{"the size of files in bytes (ulimit -f)", syscall.RLIMIT_FSIZE, leastFileSize},
		{"the address space in bytes (ulimit -v)", syscall.RLIMIT_AS, leastAddressSpace},
		{"the size of data in bytes (ulimit -d)", syscall.RLIMIT_DATA, leastData},
	} {
		var is syscall.Rlimit
		if err := syscall.Getrlimit(l.which, &is); err == nil {
			check(l.name, is.Cur, l.need)
		}
	}
	if groups, err := os.ReadFile("/proc/self/cgroup"); err == nil {
		check("the memory in bytes (of the control group)", groupMemory("/sys/fs/cgroup", groups), leastMemory)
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
	granted := limit.Grant(openfiles.Needs{Connections: MaxConnections, Slots: slots, Processes: processes}, logSegments(n.cfg.Data))
	if granted.Slots < slots {
		n.log.Warn("this node has fewer slots, because it may open too few files: raise ulimit -n", "slots", granted.Slots, "wanted", slots, "open_files", int(limit))
	}
	if granted.Connections < MaxConnections {
		n.log.Info("the limit of open files (ulimit -n) lowers the number of connections; further clients wait", "connections", granted.Connections, "open_files", int(limit))
	}
	return granted
}

// groupMemory returns the lowest memory limit, in bytes, of the control groups in
// /proc/self/cgroup and their parents. groups is the content of that file, and root is the
// mount point of the control groups.
func groupMemory(root string, groups []byte) uint64 {
	lowest := uint64(1 << 63)
	lines := bufio.NewScanner(bytes.NewReader(groups))
	for lines.Scan() {
		fields := strings.SplitN(lines.Text(), ":", 3) // number, controllers, path
		if len(fields) < 3 {
			continue
		}
		base, file := root, "memory.max" // control groups version 2
		if fields[1] == "memory" {
			base, file = filepath.Join(root, "memory"), "memory.limit_in_bytes" // control groups version 1
		} else if fields[1] != "" {
			continue
		}
		for group := filepath.Clean("/" + fields[2]); ; group = filepath.Dir(group) {
			b, _ := os.ReadFile(filepath.Join(base, group, file))
			if limit, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64); err == nil {
				lowest = min(lowest, limit)
			}
			if group == "/" {
				break
			}
		}
	}
	return lowest
}
