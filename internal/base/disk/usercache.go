package disk

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
)

// This file keeps small files in the user's cache folder. Callers must work without these files, so
// no method reports an error.

// UserCache is a folder of farm in the cache.
type UserCache struct {
	Name  string
	Files int // number of files that it keeps
}

// Path returns the path of the file for a key, or "" if the user has no cache.
func (f UserCache) Path(key string) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(cache, "farm", f.Name, key)
}

// Read returns the content of a file, or nil. A crash can have cut it short.
func (f UserCache) Read(key string) []byte {
	data, _ := os.ReadFile(f.Path(key))
	return data
}

// Write replaces a file. Other processes read either the old or the new content.
func (f UserCache) Write(key string, data []byte) {
	f.Prune()
	path := f.Path(key)
	if path == "" {
		return
	}
	_ = ReplaceFile(path, data) // a cache can lack any file
}

// Append adds to the end of a file, unless the file has reached a size.
func (f UserCache) Append(key string, data []byte, maxBytes int64) {
	path := f.Path(key)
	info, err := os.Stat(path)
	if err != nil {
		f.Prune()
	} else if info.Size() >= maxBytes {
		return
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	_, _ = file.Write(data) // readers must cope with a file that is cut short anyway
	_ = file.Close()
}

// Prune creates the folder, and removes its oldest files until a further one fits.
func (f UserCache) Prune() {
	dir := f.Path("")
	_ = os.MkdirAll(dir, 0o700)
	entries, _ := os.ReadDir(dir)
	if len(entries) < f.Files {
		return
	}
	written := map[string]int64{}
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			written[e.Name()] = info.ModTime().UnixNano()
		}
	}
	slices.SortFunc(entries, func(a, b os.DirEntry) int { return cmp.Compare(written[b.Name()], written[a.Name()]) })
	for _, e := range entries[f.Files-1:] {
		_ = os.Remove(filepath.Join(dir, e.Name()))
	}
}
