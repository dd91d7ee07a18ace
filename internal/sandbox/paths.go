package sandbox

import (
	"path/filepath"

	"farm/internal/sandbox/confine"
)

// realPath returns the absolute path without links. The end of the path need not exist.
func realPath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if dir := filepath.Dir(path); dir != path {
		return filepath.Join(realPath(dir), filepath.Base(path))
	}
	return path
}

// withinAny reports whether path is one of dirs or lies in one.
func withinAny(path string, dirs []string) bool {
	return confine.WithinAny(path, dirs)
}
