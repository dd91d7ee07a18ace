package workdir

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"farm/internal/api"
	"farm/internal/base/disk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
	"farm/internal/work/warning/advice"
)

const (
	// maxCached is the greatest number of unused files in the cache.
	maxCached = 1000
	// partialSuffix ends the name of a file during its download.
	partialSuffix = ".partial"
)

// keyOf returns the name of a value in the cache, or "" for nil.
func keyOf(m *api.Manifest) string {
	if m == nil {
		return ""
	}
	sum := sha256.Sum256(m.Hashes)
	return hex.EncodeToString(sum[:])
}

// cache keeps executables and shared bundles on disk, one file for each. It trusts a file only if
// this process has downloaded it or checked its hashes, and only while its stamp (its identity,
// size, mode and times) stays the same. So a file needs no sync.
type cache struct {
	path string
	cfg  Config

	mu      sync.Mutex
	entries map[string]*cacheEntry
	bytes   int64 // of all entries, also those that are not downloaded yet
}

type cacheEntry struct {
	key     string
	size    int64
	users   int
	lastUse time.Time

	fileLock chan struct{} // contains a token while a user checks or downloads the file; guards trusted
	trusted  stamp
}

func openCache(path string, cfg Config) (*cache, error) {
	if err := makePrivate(path); err != nil {
		return nil, err
	}
	files, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	c := &cache{path: path, cfg: cfg, entries: map[string]*cacheEntry{}}
	for _, f := range files {
		info, err := f.Info()
		if err == nil && info.Mode().IsRegular() && !strings.HasSuffix(f.Name(), partialSuffix) {
			entry := c.add(f.Name(), info.Size())
			entry.lastUse = info.ModTime()
			continue
		}
		if err := removeAll(unix.AT_FDCWD, filepath.Join(path, f.Name())); err != nil {
			return nil, err
		}
	}
	c.evict(time.Now())
	return c, nil
}

func (c *cache) add(key string, size int64) *cacheEntry {
	e := &cacheEntry{key: key, size: size, fileLock: make(chan struct{}, 1)}
	c.entries[key] = e
	c.bytes += size
	return e
}

// evict removes unused files, the least recently used one first, until the cache is within its
// limits.
func (c *cache) evict(now time.Time) {
	c.evictIf(func(e *cacheEntry) bool {
		return c.bytes > c.cfg.CacheBytes || len(c.entries) > maxCached || now.Sub(e.lastUse) > CacheLifetime
	})
}

// evictIf removes the unused files that unwanted selects, the least recently used one first.
func (c *cache) evictIf(unwanted func(*cacheEntry) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isEvictable := func(e *cacheEntry) bool { return e.users == 0 && unwanted(e) }
	list := slices.DeleteFunc(slices.Collect(maps.Values(c.entries)), func(e *cacheEntry) bool { return !isEvictable(e) })
	slices.SortFunc(list, func(a, b *cacheEntry) int { return a.lastUse.Compare(b.lastUse) })
	for _, e := range list {
		if !isEvictable(e) { // the removals so far may have been enough
			continue
		}
		if err := removeAll(unix.AT_FDCWD, filepath.Join(c.path, e.key)); err != nil {
			c.cfg.Log.Warn("cannot remove a file from the cache", "path", c.path, "error", err)
		}
		delete(c.entries, e.key)
		c.bytes -= e.size
	}
}

// Cached is a file in the cache. It stays there until Release.
type Cached struct {
	Path string

	cache *cache
	entry *cacheEntry
	stamp stamp
}

// Release lets the cache remove the file. Further calls do nothing.
func (c *Cached) Release() {
	c.cache.mu.Lock()
	if c.entry != nil {
		c.entry.users--
		c.entry.lastUse = time.Now()
		c.entry = nil
	}
	c.cache.mu.Unlock()
	c.cache.evict(time.Now())
}

// Executable returns the file of a program, checked and ready to start. It downloads it if
// necessary.
func (d *Dir) Executable(ctx context.Context, m *api.Manifest) (*Cached, error) {
	return d.cache.get(ctx, m)
}

// get returns the file of a value. Concurrent callers share one download.
func (c *cache) get(ctx context.Context, manifest *api.Manifest) (*Cached, error) {
	if manifest.GetSize() == 0 || manifest.Size > bundle.MaxSize {
		err := fmt.Errorf("an attachment has %d bytes", manifest.GetSize())
		return nil, permanentError(advice.Add(err, fmt.Sprint("it must have 1 to ", bundle.MaxSize)))
	}
	key, size := keyOf(manifest), int64(manifest.Size)
	c.mu.Lock()
	entry := c.entries[key]
	if entry == nil {
		entry = c.add(key, size)
	}
	c.bytes += size - entry.size // a damaged file can have another size
	entry.size = size
	entry.users++
	c.mu.Unlock()
	c.evict(time.Now())

	file := &Cached{Path: filepath.Join(c.path, key), cache: c, entry: entry}
	var err error
	select {
	case entry.fileLock <- struct{}{}:
		entry.trusted, err = c.ensure(ctx, file.Path, manifest, entry.trusted)
		file.stamp = entry.trusted
		<-entry.fileLock
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		file.Release()
		return nil, err
	}
	return file, nil
}

// ensure downloads a value to path, unless the file there has the trusted stamp or the right
// hashes. It returns the stamp of the file.
func (c *cache) ensure(ctx context.Context, path string, m *api.Manifest, trusted stamp) (stamp, error) {
	if s, err := stampAt(unix.AT_FDCWD, path); err == nil {
		const ownerReadExecute = 0o500
		isExecutable := s.isFile() && s.mode&ownerReadExecute == ownerReadExecute
		if s == trusted || (isExecutable && matchesManifest(ctx, path, m)) {
			return s, nil
		}
		if ctx.Err() != nil {
			return stamp{}, ctx.Err()
		}
		c.cfg.Log.Warn("a file in the cache is damaged; downloading it again", "path", path)
	}
	partial := path + partialSuffix
	if err := cmp.Or(ctx.Err(), makePrivate(c.path), removeAll(unix.AT_FDCWD, path)); err != nil {
		return stamp{}, err
	}
	err := c.download(ctx, partial, m)
	if err == nil {
		err = os.Rename(partial, path)
	}
	if err != nil {
		return stamp{}, cmp.Or(err, removeAll(unix.AT_FDCWD, partial))
	}
	return stampAt(unix.AT_FDCWD, path)
}

// matchesManifest reports whether a file has the chunks of a manifest.
func matchesManifest(ctx context.Context, path string, m *api.Manifest) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	found, err := transfer.Describe(bufio.NewReaderSize(contextReader{ctx, f}, bufferBytes))
	return err == nil && bytes.Equal(found.Hashes, m.Hashes)
}

func (c *cache) download(ctx context.Context, path string, m *api.Manifest) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o555)
	if err != nil {
		return err
	}
	value := c.cfg.Download(ctx, m)
	defer value.Close()
	lockErr := disk.WaitLock(f, disk.ExclusiveLock) // for awaitWriters
	_, err = io.Copy(f, value)
	// The file gets a slightly earlier time, so that any later write changes its stamp.
	if err := cmp.Or(err, lockErr, f.Close(), os.Chtimes(path, time.Time{}, backdatedNow())); err != nil {
		return err
	}
	return awaitWriters(path)
}

// awaitWriters returns when no process has the file open for writing. A child that another
// goroutine has just forked has copies of all descriptors, and until it drops them, the file cannot
// be executed ("text file busy"). The copies also keep the lock of the download.
func awaitWriters(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return disk.WaitLock(f, disk.SharedLock)
}

// contextReader is a reader that fails when a context has ended.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (c contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}
