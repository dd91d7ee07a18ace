package chaos

import (
	"context"

	"farm/internal/base/process/openfiles"
)

// Limits for each node during a run. A healthy node stays far below them.
const (
	maxMemory     = 1 << 30
	maxFiles      = 2_000
	maxGoroutines = 5_000
	maxDisk       = 2 << 30
)

// The files and goroutines that a node needs for each of its child processes.
const (
	childFiles      = 6
	childGoroutines = 4
)

// usage returns the present resource usage, with the maximum over all nodes. unpooled leaves out
// the files and goroutines that the nodes need for their pools of child processes.
func (h *harness) usage(ctx context.Context) (all, unpooled Usage) {
	live := h.cluster.running()
	for _, n := range live {
		u := Usage{Nodes: len(live), Files: openFiles(n.proc.pid()), Disk: diskUsed(n.dir)}
		if s, err := readProcessStat(n.proc.pid()); err == nil {
			u.Memory = s.rss
		}
		children := len(childProcesses(n.proc.pid()))
		if info, err := h.cluster.info(ctx, n); err == nil {
			u.Goroutines = int(info.Goroutines)
		}
		all = all.atLeast(u)
		unpooled = unpooled.atLeast(u.withoutPool(children))
	}
	return all, unpooled
}

// atLeast returns the maximum of u and other in each field.
func (u Usage) atLeast(other Usage) Usage {
	return Usage{
		Nodes:      max(u.Nodes, other.Nodes),
		Memory:     max(u.Memory, other.Memory),
		Files:      max(u.Files, other.Files),
		Goroutines: max(u.Goroutines, other.Goroutines),
		Disk:       max(u.Disk, other.Disk),
	}
}

// withoutPool subtracts the files and goroutines that a node needs for its pool of children. The
// pool is a cache, which new code fills at any time. Children beyond its size are a leak, so they
// still count.
func (u Usage) withoutPool(children int) Usage {
	pooled := min(children, openfiles.ProcessesFor(nodeSlots))
	u.Files -= pooled * childFiles
	u.Goroutines -= pooled * childGoroutines
	return u
}

// isNearBaseline reports whether u is at most about one and a half times the usage before the
// first fault. The limit for files and goroutines grows with the number of nodes, because
// each node has connections to all others. Segment files of the log do not count: maxDisk
// limits them.
func (u Usage) isNearBaseline(before Usage) bool {
	limitFor := func(countBefore int) int {
		const slack = 50
		scaled := countBefore * u.Nodes / max(before.Nodes, 1)
		return max(countBefore, scaled)*3/2 + slack
	}
	const segmentBytes = 16 << 20
	segments := int(u.Disk / segmentBytes)
	return u.Files-segments <= limitFor(before.Files) && u.Goroutines <= limitFor(before.Goroutines)
}

// checkUsage waits until the resource usage is back at the level before the first fault, and
// checks the limits for each node.
func (h *harness) checkUsage(ctx context.Context) {
	var u, unpooled Usage
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	before := h.report.Before
	err := poll(limited, func() (bool, error) {
		u, unpooled = h.usage(ctx)
		return unpooled.isNearBaseline(h.usageBeforeWithoutPool), nil
	})
	h.report.After = u
	if err != nil || u.Memory > maxMemory || u.Files > maxFiles || u.Goroutines > maxGoroutines || u.Disk > maxDisk {
		h.violate(promiseBounded, "the nodes use up to %d MiB of memory, %d files, %d goroutines, %d MiB of disk; before the first fault: %d MiB, %d, %d, %d MiB",
			u.Memory>>20, u.Files, u.Goroutines, u.Disk>>20, before.Memory>>20, before.Files, before.Goroutines, before.Disk>>20)
	}
	h.recordCheck("no node uses more than %d MiB of memory, %d files, %d goroutines, %d MiB of disk", u.Memory>>20, u.Files, u.Goroutines, u.Disk>>20)
}
