package offer

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"farm/internal/base/disk"
)

// GroupMemory returns the lowest memory limit of this process's control groups and their parents,
// in bytes. It returns 0 if there is none.
func GroupMemory() int64 { return groupMemory(os.DirFS("/")) }

// noLimit is below the number that version 1 of control groups shows for unlimited memory.
const noLimit = 1 << 62

func groupMemory(root fs.FS) (limit int64) {
	for _, dir := range groupFolders(root, "memory") {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			limit = lower(limit, positive(readFile(root, path.Join(dir, file))))
		}
		// Version 1 also shows the limit of parents that a container cannot see.
		limit = lower(limit, positive(fieldAfter(readFile(root, path.Join(dir, "memory.stat")), "hierarchical_memory_limit ")))
	}
	if limit >= noLimit {
		return 0
	}
	return limit
}

// groupCPUs returns the lowest quota of the control groups and their parents in whole CPUs, but at
// least one. It returns 0 if there is none. A cpuset needs no code, because it changes the
// affinity.
func groupCPUs(root fs.FS) (limit int64) {
	for _, dir := range groupFolders(root, "cpu") {
		quota, period, version2 := strings.Cut(readFile(root, path.Join(dir, "cpu.max")), " ")
		if !version2 {
			quota, period = readFile(root, path.Join(dir, "cpu.cfs_quota_us")), readFile(root, path.Join(dir, "cpu.cfs_period_us"))
		}
		if q, p := positive(quota), positive(period); q > 0 && p > 0 {
			limit = lower(limit, max(q/p, 1))
		}
	}
	return limit
}

// lower returns the lower of two limits. 0 means no limit.
func lower(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// groupFolders returns the folders of this process's groups that can have a controller, with those
// of their parents. A container often mounts only its own group, whose path then is the root of the
// mount.
func groupFolders(root fs.FS, controller string) (dirs []string) {
	groups := map[string]string{} // by the type of the file system
	for line := range strings.SplitSeq(readFile(root, "proc/self/cgroup"), "\n") {
		switch f := strings.SplitN(line, ":", 3); { // number, controllers, path
		case len(f) < 3: // not a line of a group
		case f[1] == "": // version 2 lists no controllers
			groups["cgroup2"] = f[2]
		case slices.Contains(strings.Split(f[1], ","), controller):
			groups["cgroup"] = f[2]
		}
	}
	for m := range disk.ParseMounts(readFile(root, "proc/self/mountinfo")) {
		if groups[m.Type] == "" || (m.Type == "cgroup" && !slices.Contains(m.Options, controller)) {
			continue
		}
		// The mount shows the tree from m.Root on, so make the group's path relative to it.
		group, below := strings.CutPrefix(groups[m.Type]+"/", strings.TrimSuffix(m.Root, "/")+"/")
		if !below {
			continue
		}
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			dirs = append(dirs, path.Join(".", m.Point, group))
			if group == "/" {
				break
			}
		}
	}
	return dirs
}
