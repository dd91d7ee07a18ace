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
func (c UserCache) Path(key string) string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(cache, "farm", c.Name, key)
}

// Read returns the content of a file, or nil. A crash can have cut it short.
func (c UserCache) Read(key string) []byte {
	data, _ := os.ReadFile(c.Path(key))
	return data
}

// Write replaces a file. Other processes read either the old or the new content.
func (c UserCache) Write(key string, data []byte) {
	c.Prune()
	path := c.Path(key)
	if path == "" {
		return
	}
	_ = ReplaceFile(path, data) // a cache can lack any file
}

// Append adds to the end of a file, unless the file already has maxBytes.
func (c UserCache) Append(key string, data []byte, maxBytes int64) {
	path := c.Path(key)
	info, err := os.Stat(path)
	if err != nil { // the file is new
		c.Prune()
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
func (c UserCache) Prune() {
	dir := c.Path("")
	_ = os.MkdirAll(dir, 0o700)
	entries, _ := os.ReadDir(dir)
	if len(entries) < c.Files {
		return
	}
	modTimes := map[string]int64{}
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil {
			modTimes[entry.Name()] = info.ModTime().UnixNano()
		}
	}
	// Sort the newest first.
	slices.SortFunc(entries, func(a, b os.DirEntry) int { return cmp.Compare(modTimes[b.Name()], modTimes[a.Name()]) })
	for _, entry := range entries[c.Files-1:] {
		_ = os.Remove(filepath.Join(dir, entry.Name()))
	}
}
