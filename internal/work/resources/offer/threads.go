package offer

import (
	"io/fs"
	"os"
	"path"
)

// Threads returns the most threads that this process and its children can have together, by
// "ulimit -u" and the control groups. It returns 0 if there is no limit.
func Threads() int64 { return threads(os.DirFS("/")) }

func threads(root fs.FS) int64 {
	limit := parsePositive(fieldAfter(readFile(root, "proc/self/limits"), "Max processes"))
	for _, dir := range groupFolders(root, "pids") {
		limit = lowerLimit(limit, parsePositive(readFile(root, path.Join(dir, "pids.max"))))
	}
	return limit
}
