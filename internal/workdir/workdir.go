// Package workdir is the directory of a worker that runs programs or commands.
package workdir

import (
	"context"
	"io"
	"log/slog"

	"farm/api"
	"farm/internal/attempts"
)

// Defaults of Config, in bytes.
const (
	DefaultCacheBytes  = 4 << 30
	DefaultFolderBytes = 16 << 30
)

// Config configures a Dir.
type Config struct {
	Path        string // created if necessary; only one process can use it
	CacheBytes  int64  // executables and shared bundles; those in use can exceed it
	FolderBytes int64  // what one call can write into its folder and its temporary folder
	Slots       int    // of the worker; at most so many unused folders keep their shared files
	Log         *slog.Logger
	// Download opens a value of the farm, like agent.Agent.Download.
	Download func(context.Context, *api.Manifest) io.ReadCloser
}

// Dir is the directory of a worker. It is safe for concurrent use.
type Dir struct{}

// Open locks the directory, and removes the folders that an earlier process has left.
func Open(cfg Config) (*Dir, error) { panic("later") }

// Close removes all folders and releases the lock. The cache stays.
func (d *Dir) Close() error { panic("later") }

// Cached is a file in the cache. It stays there until Release.
type Cached struct{ Path string }

// Release lets the cache remove the file.
func (c *Cached) Release() { panic("later") }

// Executable returns the file of a program, checked and ready to start. It downloads it if necessary.
func (d *Dir) Executable(ctx context.Context, m *api.Manifest) (*Cached, error) { panic("later") }

// Folder is the private folder of one call at a time. It is not safe for concurrent use.
type Folder struct{}

// Take returns a folder for the caller alone, if possible one that already has these shared files. shared can
// be nil. The caller must call Prepare before each call, and Release or Remove at the end.
func (d *Dir) Take(shared *api.Manifest) (*Folder, error) { panic("later") }

// Path returns the absolute path of the working directory. It stays the same directory until Release or Remove.
func (f *Folder) Path() string { panic("later") }

// Temp is like Path, for TMPDIR. It is outside Path.
func (f *Folder) Temp() string { panic("later") }

// Contents is what a call finds in its folder.
type Contents struct {
	Shared, Input *api.Manifest     // bundles; can be nil
	Links         map[string]string // paths of granted folders, by their names in the folder
}

// Prepare gives the folder exactly these contents, and empties the temporary folder. After an error the
// caller must call Remove.
func (f *Folder) Prepare(ctx context.Context, c Contents) error { panic("later") }

// Clean removes what the last call has left, and its input. Prepare does so too, so Clean only frees the
// disk earlier. After an error the caller must call Remove.
func (f *Folder) Clean() error { panic("later") }

// Collect adds the files that the call has created or changed to its report. It copies them, so the folder
// is free afterwards. The report must then reach agent.Agent.Finish, or the caller must call its Release.
func (f *Folder) Collect(ctx context.Context, r *attempts.Report) error { panic("later") }

// Watch measures the folder regularly until stop is called. If the call uses more than Config.FolderBytes or
// fills the disk, Watch calls exceeded once, in another goroutine. hidden can be nil. It returns the size of the
// deleted files that the call keeps open.
func (f *Folder) Watch(hidden func() int64, exceeded func(error)) (stop func()) { panic("later") }

// Release gives the folder back. No process may use it any more.
func (f *Folder) Release() { panic("later") }

// Remove removes the folder.
func (f *Folder) Remove() { panic("later") }

// TaskError is an error that the task has caused, in contrast to the worker's disk or the farm.
type TaskError struct {
	Err       error
	Permanent bool // each further attempt would fail too
}

// Error implements error.
func (e *TaskError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *TaskError) Unwrap() error { return e.Err }
