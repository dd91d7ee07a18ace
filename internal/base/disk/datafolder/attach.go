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

// Processes share a local farm through three files in its folder:
//
//	lock          the process that runs the farm holds it exclusively
//	users         each attached process holds it shared; stopping the farm needs it exclusively
//	cluster.json  has the addresses of the nodes, once the farm has started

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
		usersLock, err := WaitLock(ctx, filepath.Join(dir, "users"), disk.SharedLock)
		if err != nil {
			return nil, nil, err
		}
		// A running farm holds this lock, so getting it shows that there is none.
		farmLock, err := Lock(filepath.Join(dir, "lock"), disk.SharedLock)
		if err == nil {
			Unlock(farmLock)
			Unlock(usersLock)
			return nil, nil, ErrNotRunning
		}
		if !errors.Is(err, ErrInUse) {
			Unlock(usersLock)
			return nil, nil, err
		}
		var running Running
		b, err := os.ReadFile(filepath.Join(dir, "cluster.json"))
		if err == nil && json.Unmarshal(b, &running) == nil && len(running.Addrs) > 0 {
			return &running, usersLock, nil
		}
		// The farm is still starting.
		Unlock(usersLock)
		if err := pause(ctx); err != nil {
			return nil, nil, err
		}
	}
}

// Lock opens and locks a file without waiting. It returns ErrInUse if the file is
// already locked.
func Lock(path string, mode disk.LockMode) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	// If this process runs as root, give the file to the owner of the folder, who needs it too. The
	// lock works even if that fails.
	dir, base := filepath.Dir(path), filepath.Base(path)
	_ = disk.OwnerOf(dir).Give(dir, func(name string) bool { return name == base })
	if err := disk.TryLock(f, mode); err != nil {
		Unlock(f)
		if errors.Is(err, disk.ErrLocked) {
			return nil, ErrInUse
		}
		return nil, err
	}
	return f, nil
}

// Unlock releases a lock. Closing the file cannot lose data, because nothing was written.
func Unlock(f *os.File) { _ = disk.ReleaseLock(f) }

// WaitLock is like Lock, but waits for the lock until ctx ends.
func WaitLock(ctx context.Context, path string, mode disk.LockMode) (*os.File, error) {
	for {
		f, err := Lock(path, mode)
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
