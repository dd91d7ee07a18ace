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

// A memory limit from noLimit on means none: version 1 of control groups shows a huge number for
// unlimited memory.
const noLimit = 1 << 62

func groupMemory(root fs.FS) (limit int64) {
	for _, dir := range groupFolders(root, "memory") {
		for _, file := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			limit = lowerLimit(limit, parsePositive(readFile(root, path.Join(dir, file))))
		}
		// Version 1 also shows the limit of parents that a container cannot see.
		limit = lowerLimit(limit, parsePositive(fieldAfter(readFile(root, path.Join(dir, "memory.stat")), "hierarchical_memory_limit ")))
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
		quota, period, isVersion2 := strings.Cut(readFile(root, path.Join(dir, "cpu.max")), " ")
		if !isVersion2 {
			quota, period = readFile(root, path.Join(dir, "cpu.cfs_quota_us")), readFile(root, path.Join(dir, "cpu.cfs_period_us"))
		}
		if q, p := parsePositive(quota), parsePositive(period); q > 0 && p > 0 {
			limit = lowerLimit(limit, max(q/p, 1))
		}
	}
	return limit
}

// lowerLimit returns the lower of two limits. 0 means no limit.
func lowerLimit(a, b int64) int64 {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}

// groupFolders returns the folders of this process's groups that can have a controller, with those
// of their parents. A container often mounts only its own group, whose path then is the root of the
// mount.
func groupFolders(root fs.FS, controller string) (dirs []string) {
	pathByType := map[string]string{} // the process's group, by the type of the file system
	for line := range strings.SplitSeq(readFile(root, "proc/self/cgroup"), "\n") {
		fields := strings.SplitN(line, ":", 3) // number, controllers, path
		if len(fields) < 3 {
			continue
		}
		switch controllers, group := fields[1], fields[2]; {
		case controllers == "": // version 2 lists no controllers
			pathByType["cgroup2"] = group
		case slices.Contains(strings.Split(controllers, ","), controller):
			pathByType["cgroup"] = group
		}
	}
	for mount := range disk.ParseMounts(readFile(root, "proc/self/mountinfo")) {
		if pathByType[mount.Type] == "" || (mount.Type == "cgroup" && !slices.Contains(mount.Options, controller)) {
			continue
		}
		// The mount shows the tree from mount.Root on, so make the group's path relative to it.
		group, isInMount := strings.CutPrefix(pathByType[mount.Type]+"/", strings.TrimSuffix(mount.Root, "/")+"/")
		if !isInMount {
			continue
		}
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			dirs = append(dirs, path.Join(".", mount.Point, group))
			if group == "/" {
				break
			}
		}
	}
	return dirs
}
