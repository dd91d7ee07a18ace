package confine

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// MemoryKills returns how many processes the kernel has killed for lack of memory, or 0 if the
// system does not show it. It counts those of this control group if possible, and otherwise all.
func MemoryKills() uint64 {
	began := time.Now()
	n, _ := readKills(killCounter())
	lastKills.Store(&killCount{kills: n, read: began})
	return n
}

// recentKillsAge is the greatest age of a result of RecentMemoryKills.
const recentKillsAge = 50 * time.Millisecond

// killCount is a result of MemoryKills.
type killCount struct {
	kills uint64
	read  time.Time // when the reading began
}

var lastKills atomic.Pointer[killCount]

// RecentMemoryKills is like MemoryKills, but calls that follow each other quickly share one
// reading. A reading of /proc/vmstat would add several percent to each short command.
func RecentMemoryKills() uint64 {
	if last := lastKills.Load(); last != nil && time.Since(last.read) < recentKillsAge {
		return last.kills
	}
	return MemoryKills()
}

// killCounter returns the path of the file that counts the kills.
var killCounter = sync.OnceValue(func() string {
	groups, _ := os.ReadFile("/proc/self/cgroup") // without the file there are no groups
	return findKillCounter("/sys/fs/cgroup", string(groups))
})

// findKillCounter returns the file that counts the kills. groups is the content of
// /proc/self/cgroup, and root is the mount point of the control groups.
func findKillCounter(root, groups string) string {
	for line := range strings.SplitSeq(groups, "\n") {
		var file string
		if group, ok := strings.CutPrefix(line, "0::"); ok { // version 2
			file = filepath.Join(root, group, "memory.events")
		} else if _, group, ok := strings.Cut(line, ":memory:"); ok { // version 1
			file = filepath.Join(root, "memory", group, "memory.oom_control")
		}
		if _, ok := readKills(file); ok {
			return file
		}
	}
	return "/proc/vmstat"
}

// readKills returns the number in the line oom_kill of a file.
func readKills(file string) (n uint64, ok bool) {
	b, _ := os.ReadFile(file) // a missing file has no counter
	_, rest, _ := strings.Cut(string(b), "\noom_kill ")
	number, _, _ := strings.Cut(rest, "\n")
	n, err := strconv.ParseUint(number, 10, 64)
	return n, err == nil
}
