package offer

import (
	"testing"
	"testing/fstest"
)

func TestThreads(t *testing.T) {
	for _, c := range []struct {
		ulimit, parent string
		want           int64
	}{{"unlimited", "max", 0}, {"4096", "max", 4096}, {"4096", "2048", 2048}, {"unlimited", "2048", 2048}} {
		root := fstest.MapFS{
			groupsFile:                   {Data: []byte("0::/a/b\n")},
			mountsFile:                   {Data: []byte(unified)},
			"proc/self/limits":           {Data: []byte("Max processes   " + c.ulimit + "   unlimited   processes\n")},
			"sys/fs/cgroup/a/pids.max":   {Data: []byte(c.parent + "\n")},
			"sys/fs/cgroup/a/b/pids.max": {Data: []byte("max\n")},
		}
		if got := threads(root); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
