package gobuild

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Limits of the cache. The entries that were used last stay.
const (
	// MaxCacheBytes is the size of the executables that the cache keeps, beside the newest one.
	MaxCacheBytes = 512 << 20
	maxRoots      = 32             // GOROOTs and other folders from cache.folderWith
	maxTempAge    = 24 * time.Hour // an older temporary folder belongs to a command that was killed
)

// nameHashBytes is the length of the hash in the name of an entry.
const nameHashBytes = 12

// The beginnings of the names in the cache.
const (
	executablePrefix = "program-"
	rootPrefix       = "goroot-"
	tempPrefix       = "temp-"
)

// cache is the folder with the last executable of each package, and with the GOROOTs. It needs no
// lock: a build works on its own link to an executable, and replaces the entry as a whole.
type cache struct {
	dir      string
	maxBytes int64
}

// openCache creates the cache in dir. By default it is in the user's cache folder, or else in Go's
// cache.
func openCache(dir string, tool *toolchain) (cache, error) {
	if dir == "" {
		base, err := os.UserCacheDir()
		dir = filepath.Join(base, "farm", "build")
		if err != nil || os.MkdirAll(dir, 0o700) != nil {
			if !filepath.IsAbs(tool.GOCACHE) {
				return cache{}, errors.New("there is no folder for the cache of programs: set XDG_CACHE_HOME or HOME to a folder that you can write")
			}
			dir = filepath.Join(tool.GOCACHE, "farm")
		}
	}
	dir, err := filepath.Abs(dir)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return cache{}, fmt.Errorf("create the cache of programs: %w", err)
	}
	return cache{dir: dir, maxBytes: MaxCacheBytes}, nil
}

func (c cache) path(prefix string, hash []byte) string {
	return filepath.Join(c.dir, fmt.Sprintf("%s%x", prefix, hash[:nameHashBytes]))
}

func (c cache) tempDir() (string, error) {
	dir, err := os.MkdirTemp(c.dir, tempPrefix)
	if err != nil {
		return "", fmt.Errorf("write to the cache of programs: %w", err)
	}
	return dir, nil
}

// update runs a build that writes an executable to the path out, and returns the open executable
// with its size. It first links the cached executable at the path entry to out, where the go
// command leaves it in place if nothing has changed. A new executable replaces the cached one.
func (c cache) update(entry, out string, build func() error) (*os.File, int64, error) {
	_ = os.Link(entry, out) // without an earlier executable, the go command links a new one
	if err := build(); err != nil {
		return nil, 0, err
	}
	f, err := os.Open(out)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	if old, err := os.Stat(entry); err != nil || !os.SameFile(old, info) {
		// The go command reads only the beginning of an executable, so the entry must be whole
		// after a crash.
		if f.Sync() == nil && os.Rename(out, entry) == nil {
			c.trim()
		}
	}
	return f, info.Size(), nil
}

// trim removes the entries beyond the limits. The next call repeats a removal that fails.
func (c cache) trim() {
	list, _ := os.ReadDir(c.dir)
	var entries []fs.FileInfo
	for _, e := range list {
		if info, err := e.Info(); err == nil {
			entries = append(entries, info)
		}
	}
	// The newest entries come first, so the oldest ones exceed the limits.
	slices.SortFunc(entries, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	var executables, roots, executableBytes int64
	for _, e := range entries {
		remove := false
		switch name := e.Name(); {
		case strings.HasPrefix(name, executablePrefix):
			executables++
			if executables > 1 { // the newest executable does not count
				executableBytes += e.Size()
			}
			remove = executableBytes > c.maxBytes
		case strings.HasPrefix(name, rootPrefix):
			roots++
			remove = roots > maxRoots
		case strings.HasPrefix(name, tempPrefix):
			remove = time.Since(e.ModTime()) > maxTempAge
		}
		if remove {
			_ = os.RemoveAll(filepath.Join(c.dir, e.Name()))
		}
	}
}
