package notebook

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"

	"farm/cmd/farm/internal/cli/connect"
	"farm/internal/base/disk/datafolder"
	"farm/internal/credential"
	"farm/localfarm"
	"farm/tasks"
)

// link implements jupyter.Link, the connection of a kernel to its farm. It connects at the first
// use, so that a kernel starts at once, and a farm that does not answer only fails a cell.
type link struct {
	farm        *connect.Connector
	addr        string
	homeFarmDir string // the folder of the local farm that has the notebook's values, or ""

	mu       sync.Mutex
	conns    []*connect.Connection // the last is for new cells; a running cell can still use an earlier one
	localDir string                // the folder of the farm if that is a local one
	// A connection that has started a local farm waits in Close for the other users of that farm,
	// until this context ends. link.Close cancels it first, because Jupyter would kill a kernel
	// that waits.
	ctx    context.Context
	cancel context.CancelFunc
}

// findLocal returns the folder of the local farm that the kernel uses, or "" for another farm. A
// notebook that was moved stays with the farm that has its values.
func (l *link) findLocal() (string, error) {
	if l.addr == "" && l.homeFarmDir != "" && datafolder.IsTrusted(l.homeFarmDir) {
		return l.homeFarmDir, nil
	}
	if credential.OrLogin(l.addr) != "" { // --addr or a login names the farm
		return "", nil
	}
	dir, _ := datafolder.FindLocal()
	return filepath.Abs(dir)
}

// LocalFolder returns the folder of the farm of the last Get, or "" if that is not a local one.
func (l *link) LocalFolder() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.localDir
}

// Get returns the client. It starts a local farm if that does not run. Such a farm ends with the
// process that has started it, such as the kernel of another notebook, so Get may have to start it
// again.
func (l *link) Get() (_ *tasks.Client, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.conns) == 0 {
		if l.localDir, err = l.findLocal(); err != nil {
			return nil, err
		}
	} else if l.localDir == "" || l.isRunning() {
		return l.conns[len(l.conns)-1].Client, nil
	}
	if l.ctx == nil {
		l.ctx, l.cancel = context.WithCancel(context.Background())
	}
	// A restarted local farm keeps its addresses if they are free, so a running cell finds it.
	var conn *connect.Connection
	if l.localDir != "" {
		conn, err = l.farm.ConnectLocal(l.ctx, l.localDir)
	} else {
		conn, err = l.farm.Connect(l.ctx, l.addr)
	}
	if err != nil {
		return nil, err
	}
	l.conns = append(l.conns, conn)
	return conn.Client, nil
}

// isRunning reports whether a process runs the local farm.
func (l *link) isRunning() bool {
	attached, err := localfarm.Attach(l.ctx, l.localDir)
	if err == nil {
		attached.Release()
	}
	return !errors.Is(err, localfarm.ErrNotRunning)
}

// GetRunning is Get that never starts a farm. It returns nil if no farm answers.
func (l *link) GetRunning(ctx context.Context) *tasks.Client {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.conns) == 0 {
		conn, err := l.farm.ConnectRunning(ctx, l.addr)
		if err != nil {
			return nil
		}
		l.conns = append(l.conns, conn)
	}
	return l.conns[len(l.conns)-1].Client
}

// Close closes the connection, and stops a farm that the kernel has started. The next Get looks for
// the farm and the token again.
func (l *link) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx != nil {
		l.cancel()
	}
	for _, conn := range slices.Backward(l.conns) {
		conn.Close()
	}
	l.conns, l.ctx = nil, nil
}
