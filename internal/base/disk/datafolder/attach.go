package datafolder

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"farm/internal/base/disk"
)

// Errors of Lock and Attach.
var (
	ErrInUse      = errors.New("another farm is running in this folder")
	ErrNotRunning = errors.New("no farm is running in this folder")
)

// Running is the content of cluster.json, which describes a farm while it runs.
type Running struct {
	Addrs []string `json:"addrs"`
	PIDs  []int    `json:"pids"`
	HTTP  []string `json:"http"`

	// Lacks has the kinds of work that the system cannot run, each with the reason.
	Lacks map[string]string `json:"lacks,omitempty"`
	// Gated means that the farm was started with localfarm.ClusterOptions.BeforeWork, a function
	// that runs before any worker can get a task.
	Gated bool   `json:"gated,omitempty"`
	Host  string `json:"host,omitempty"`
}

// Attach describes the farm that another process runs in dir, and returns a locked file. While that
// file is open, other commands do not stop the farm. If the farm is starting, Attach waits. It
// returns ErrNotRunning if there is none.
func Attach(ctx context.Context, dir string) (*Running, *os.File, error) {
	for {
		if _, err := os.Stat(filepath.Join(dir, "lock")); errors.Is(err, fs.ErrNotExist) {
			return nil, nil, ErrNotRunning
		}
		// A process that stops its farm holds this lock exclusively.
		users, err := WaitLock(ctx, filepath.Join(dir, "users"), disk.SharedLock)
		if err != nil {
			return nil, nil, err
		}
		// A running farm holds this lock, so getting it shows that there is none.
		lock, err := Lock(filepath.Join(dir, "lock"), disk.SharedLock)
		if err == nil {
			Unlock(lock)
			Unlock(users)
			return nil, nil, ErrNotRunning
		}
		if !errors.Is(err, ErrInUse) {
			Unlock(users)
			return nil, nil, err
		}
		var r Running
		b, err := os.ReadFile(filepath.Join(dir, "cluster.json"))
		if err == nil && json.Unmarshal(b, &r) == nil && len(r.Addrs) > 0 {
			return &r, users, nil
		}
		Unlock(users)
		if err := pause(ctx); err != nil {
			return nil, nil, err
		}
	}
}

// Lock opens and locks a file without waiting. It returns ErrInUse if the file is
// already locked.
func Lock(path string, how disk.LockMode) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	// If root cannot give the file away, it can still use the lock.
	_ = disk.OwnerOf(filepath.Dir(path)).Give(filepath.Dir(path), func(name string) bool { return name == filepath.Base(path) })
	if err := disk.TryLock(f, how); err != nil {
		Unlock(f)
		if errors.Is(err, disk.ErrLocked) {
			return nil, ErrInUse
		}
		return nil, err
	}
	return f, nil
}

// Unlock releases a lock. Closing the file cannot lose data, because nothing was written.
func Unlock(f *os.File) { _ = f.Close() }

// WaitLock is like Lock, but waits for the lock until ctx ends.
func WaitLock(ctx context.Context, path string, how disk.LockMode) (*os.File, error) {
	for {
		f, err := Lock(path, how)
		if !errors.Is(err, ErrInUse) {
			return f, err
		}
		if err := pause(ctx); err != nil {
			return nil, err
		}
	}
}

func pause(ctx context.Context) error {
	select {
	case <-time.After(10 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
