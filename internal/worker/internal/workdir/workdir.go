// Package workdir is the directory of a worker that runs programs or commands. It has a cache of
// executables and shared bundles, and a private [Folder] for each running call.
//
// A folder has its own copy of the shared files, and keeps it from one call to the next. Before
// each call, the package compares the files with their recorded state, and replaces the changed
// ones. So a call never sees the changes of an earlier one, and a large shared folder is copied
// once for each slot.
//
// A call is one run of a program's function or of a command. A bundle is a set of files packed into
// one value. A stamp is the state of a file's inode, by which the package notices changes. A sweep
// removes all but the unchanged shared files from a folder.
//
// The package never starts a process, never follows a link in a folder, and never trusts a folder
// to stay unchanged while it reads.
package workdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/disk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/warning/advice"
)

// Defaults of Config, in bytes.
const (
	DefaultCacheBytes  = 4 << 30
	DefaultFolderBytes = 16 << 30
)

// Times for which unused things stay, and the time between two checks of them.
const (
	CacheLifetime  = 24 * time.Hour
	folderLifetime = time.Minute
	expiryInterval = 30 * time.Second
)

// Names in the directory. It can have other content, which stays.
const (
	lockName  = "farm-worker.lock"
	cacheName = "farm-cache"
	// foldersName and the names below it are short, because the path of a socket in TMPDIR can have
	// only 107 bytes.
	foldersName = "f"
	// legacyFoldersName is where workers of earlier releases have left their folders.
	legacyFoldersName = "farm-folders"
)

// minSixDigitName is the least number with six digits of base 36. The names of folders count from a
// random number of that length.
const minSixDigitName = 36 * 36 * 36 * 36 * 36

// ErrInUse is returned if another process has locked the directory.
var ErrInUse = errors.New("another worker uses this directory")

// Config configures a Dir.
type Config struct {
	Path        string // created if necessary; only one process can use it
	CacheBytes  int64  // executables and shared bundles; those in use can exceed it
	FolderBytes int64  // what a call can have written in its folder and its temporary folder
	Slots       int    // of the worker; at most so many unused folders keep their shared files
	Log         *slog.Logger
	// Download opens a value of the farm, like agent.Agent.Download.
	Download func(context.Context, *api.Manifest) io.ReadCloser
	// DownloadAll opens several values, like agent.Agent.DownloadAll.
	DownloadAll func(context.Context, []*api.Manifest) *transfer.Reader
	// MakeParent creates and checks the folder above Path, after a cleaner may have removed it. It
	// can be nil.
	MakeParent func() error
}

// Dir is the directory of a worker. It is safe for concurrent use.
type Dir struct {
	cfg      Config
	cache    *cache
	folders  string       // parent of all folders
	lastName atomic.Int64 // the last number that is a name there
	// volatile is true if the file system does not record writes to a mapped file in the file's
	// times.
	volatile   bool
	spoolSpace [attempts.Lanes]*semaphore.Weighted // limits the bytes of spools, by the size class of the bundle
	spools     atomic.Int64                        // bundles that wait on the disk for their uploads
	freeIdle   func()                              // makes idle processes release their files; can be nil
	writers    *semaphore.Weighted                 // held by the functions that WithSpace runs
	lastSpace  sharedSpace
	// Tests replace these functions to simulate a full disk.
	space      func(path string) (space, error)
	writeProbe func(path string) error

	closed     chan struct{}
	background sync.WaitGroup

	mu           sync.Mutex
	lock         *os.File
	taken        map[*Folder]bool  // in use
	idle         []*Folder         // the oldest first
	writtenBytes map[*Folder]int64 // bytes that calls had written when Watch last measured them
}

// Open locks the directory, and removes the folders that an earlier process has left.
func Open(cfg Config) (*Dir, error) {
	cfg.CacheBytes = cmp.Or(cfg.CacheBytes, DefaultCacheBytes)
	cfg.FolderBytes = cmp.Or(cfg.FolderBytes, DefaultFolderBytes)
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.Slots = max(cfg.Slots, 1)
	d := &Dir{
		cfg:          cfg,
		writers:      semaphore.NewWeighted(allWriters),
		space:        spaceOf,
		writeProbe:   writeProbe,
		closed:       make(chan struct{}),
		taken:        map[*Folder]bool{},
		writtenBytes: map[*Folder]int64{},
	}
	for lane, bytes := range spoolBytes {
		d.spoolSpace[lane] = semaphore.NewWeighted(bytes)
	}
	if err := d.open(); err != nil {
		if d.lock != nil {
			_ = d.lock.Close() // nothing was written
		}
		return nil, fmt.Errorf("work directory %s: %w", cfg.Path, err)
	}
	d.background.Go(d.runExpiry)
	return d, nil
}

func (d *Dir) open() error {
	path, err := filepath.Abs(d.cfg.Path)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return err
	}
	if d.lock, err = lockDir(path); err != nil {
		return err
	}
	d.folders = filepath.Join(path, foldersName)
	d.volatile = isVolatile(path)
	if err := errors.Join(removeAll(unix.AT_FDCWD, d.folders), removeAll(unix.AT_FDCWD, filepath.Join(path, legacyFoldersName))); err != nil {
		d.cfg.Log.Warn("cannot remove the folders of an earlier worker", "path", path, "error", err)
	}
	// The names begin at a random number, because the processes of an earlier worker can still use
	// the paths of their folders. The factor 30 leaves room to count before a seventh digit.
	d.lastName.Store(minSixDigitName + rand.Int64N(30*minSixDigitName))
	if err := makePrivate(d.folders); err != nil {
		return err
	}
	d.cache, err = openCache(filepath.Join(path, cacheName), d.cfg)
	return err
}

// lockDir locks the directory at path.
func lockDir(path string) (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(path, lockName), os.O_RDWR|os.O_CREATE|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	if err = disk.TryLock(lock, disk.ExclusiveLock); err == nil {
		return lock, nil
	}
	_ = lock.Close() // nothing was written
	if errors.Is(err, disk.ErrLocked) {
		return nil, ErrInUse
	}
	return nil, err
}

// makePrivate creates a directory if necessary, and checks that only this user can change it.
func makePrivate(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	s, err := stampAt(unix.AT_FDCWD, path)
	if err == nil && (!s.isFolder() || int(s.uid) != os.Geteuid()) {
		return fmt.Errorf("%s is not a folder of this user; remove it, or choose another --work-dir", path)
	}
	return cmp.Or(err, os.Chmod(path, 0o700))
}

// Close removes all folders and releases the lock. The cache stays.
func (d *Dir) Close() error {
	close(d.closed)
	d.background.Wait()
	return errors.Join(removeAll(unix.AT_FDCWD, d.folders), disk.ReleaseLock(d.lock))
}

func (d *Dir) runExpiry() {
	t := time.NewTicker(expiryInterval)
	defer t.Stop()
	for {
		select {
		case <-d.closed:
			return
		case now := <-t.C:
			d.expire(now)
		}
	}
}

// expire removes the cached files and the folders that have been unused for too long. Of the idle
// folders with shared files, only the newest Config.Slots stay.
func (d *Dir) expire(now time.Time) {
	d.cache.evict(now)
	d.mu.Lock()
	var expired []*Folder
	copies := 0 // of shared files
	for i, f := range slices.Backward(d.idle) {
		if f.sharedKey != "" {
			copies++
		}
		if now.Sub(f.idleSince) > folderLifetime || (f.sharedKey != "" && copies > d.cfg.Slots) {
			expired = append(expired, f)
			d.idle = slices.Delete(d.idle, i, i+1)
		}
	}
	d.mu.Unlock()
	for _, f := range expired {
		f.Remove()
	}
}

// TaskError is an error that the task has caused, in contrast to the worker's disk or the farm.
type TaskError struct {
	Err       error
	Permanent bool // each further attempt would fail too
}

// Error implements error.
func (e *TaskError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *TaskError) Unwrap() error { return e.Err }

func taskErrorf(format string, args ...any) error {
	return &TaskError{Err: fmt.Errorf(format, args...)}
}

// permanentError returns an error of the task that each further attempt would have too.
func permanentError(cause error) error { return &TaskError{Err: cause, Permanent: true} }

// advisedError returns an error of the task with a remedy.
func advisedError(cause error, remedy string) error {
	return &TaskError{Err: advice.Add(cause, remedy)}
}
