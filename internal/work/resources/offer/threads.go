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
	limit := positive(fieldAfter(readFile(root, "proc/self/limits"), "Max processes"))
	for _, dir := range groupFolders(root, "pids") {
		limit = lower(limit, positive(readFile(root, path.Join(dir, "pids.max"))))
	}
	return limit
}
