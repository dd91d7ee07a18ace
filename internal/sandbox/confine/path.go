package confine

import (
	"path/filepath"
	"slices"
	"strings"
)

// Within reports whether path is dir or lies in it. Both are clean and absolute.
func Within(path, dir string) bool {
	rest, ok := strings.CutPrefix(path, dir)
	return ok && (rest == "" || rest[0] == '/' || dir == "/")
}

// WithinAny reports whether path is one of dirs or lies in one.
func WithinAny(path string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return Within(path, dir) })
}

// Ways returns the folders above the protected paths that are not protected themselves: the ways
// from the root to them. For /home/a/.farm, these are /home/a, /home and /.
func Ways(protected []string) (ways []string) {
	for _, path := range protected {
		for path != "/" {
			path = filepath.Dir(path)
			if !slices.Contains(ways, path) && !WithinAny(path, protected) {
				ways = append(ways, path)
			}
		}
	}
	return ways
}
