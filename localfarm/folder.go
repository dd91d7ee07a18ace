package localfarm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"farm/internal/base/net/ports"
	"farm/internal/base/sys/durable"
	"farm/internal/base/sys/filelock"
	"farm/internal/base/sys/owner"
)

// Errors of Start and Attach.
var (
	// ErrInUse is returned if another process runs a farm in the folder.
	ErrInUse = errors.New("another farm is running in this folder")
	// ErrNotRunning is returned if no process runs a farm in the folder.
	ErrNotRunning = errors.New("no farm is running in this folder")
	// ErrNodes is returned if the folder contains a farm with another number of nodes.
	ErrNodes = errors.New("wrong number of nodes")
	// ErrPort is returned if another process uses a port of this farm.
	ErrPort = errors.New("a port of this farm is in use")
)

// NodeAddresses contains the addresses of one node.
type NodeAddresses struct {
	ID   string `json:"id"`
	Raft string `json:"raft"`
	API  string `json:"api"`
}

// clusterFile is the content of cluster.json.
type clusterFile struct {
	Addrs []string `json:"addrs"`
	PIDs  []int    `json:"pids"`
	HTTP  []string `json:"http"`

	Lacks map[string]string `json:"lacks,omitempty"`
	Gated bool              `json:"gated,omitempty"`
	Host  string            `json:"host,omitempty"`
}

// The first farm on a machine gets two ports for each node, from firstPort on. Other farms
// get random ports.
const (
	firstPort    = 7400
	portTries    = 100
	maxNodes     = 9
	pollInterval = 10 * time.Millisecond
)

// prepareFolder checks that a farm replaces no foreign files in dir, and keeps the folder out of
// repositories.
func prepareFolder(dir string) error {
	exists := func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	}
	if exists("cluster.json") && !exists("nodes.json") {
		return fmt.Errorf("%s has a file cluster.json that belongs to no farm: choose another folder", dir)
	}
	if exists(".gitignore") {
		return nil
	}
	return os.WriteFile(filepath.Join(dir, ".gitignore"), []byte("*\n"), 0o600)
}

// ownNames matches the entries that a farm creates in its folder.
var ownNames = regexp.MustCompile(`^(\.gitignore|lock|users|secret|running|(nodes|cluster)\.json|n\d(\.log(\.1)?)?)$`)

// keepOwner gives the files that root has written to the owner of the folder.
func keepOwner(dir string) error { return owner.Of(dir).Give(dir, ownNames.MatchString) }

// lockFile opens and locks a file without waiting. It returns ErrInUse if the file is
// already locked.
func lockFile(path string, how filelock.Mode) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	// If root cannot give the file away, it can still use the lock.
	_ = owner.Of(filepath.Dir(path)).Give(filepath.Dir(path), func(name string) bool { return name == filepath.Base(path) })
	if err := filelock.Try(f, how); err != nil {
		unlock(f)
		if errors.Is(err, filelock.ErrHeld) {
			return nil, ErrInUse
		}
		return nil, err
	}
	return f, nil
}

// unlock releases a lock. Closing the file cannot lose data, because nothing was written.
func unlock(f *os.File) { _ = f.Close() }

// waitLock is like lockFile, but waits for the lock until ctx ends.
func waitLock(ctx context.Context, path string, how filelock.Mode) (*os.File, error) {
	for {
		f, err := lockFile(path, how)
		if !errors.Is(err, ErrInUse) {
			return f, err
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Attachment allows this process to use a farm that another process runs.
type Attachment struct {
	Addrs []string
	HTTP  []string // see Cluster.HTTPAddrs; empty if an older release runs the farm
	// LacksByKind is the result of the method of Cluster.
	LacksByKind map[string]string
	// Gated reports whether the farm was started with ClusterOptions.BeforeWork.
	Gated bool
	Host  string // name of the machine that runs the farm; empty if it is unknown
	users *os.File
}

// Release ends the use of the farm.
func (a *Attachment) Release() { unlock(a.users) }

// Attach returns access to the farm that another process runs in dir. If the farm is
// starting, Attach waits. It returns ErrNotRunning if there is none.
func Attach(ctx context.Context, dir string) (*Attachment, error) {
	for {
		if _, err := os.Stat(filepath.Join(dir, "lock")); errors.Is(err, fs.ErrNotExist) {
			return nil, ErrNotRunning
		}
		// A process that stops its farm holds this lock exclusively.
		users, err := waitLock(ctx, filepath.Join(dir, "users"), filelock.Shared)
		if err != nil {
			return nil, err
		}
		lock, err := lockFile(filepath.Join(dir, "lock"), filelock.Shared)
		if err == nil {
			unlock(lock)
			unlock(users)
			return nil, ErrNotRunning
		}
		if !errors.Is(err, ErrInUse) {
			unlock(users)
			return nil, err
		}
		var r clusterFile
		if err := readJSON(filepath.Join(dir, "cluster.json"), &r); err == nil && len(r.Addrs) > 0 {
			return &Attachment{Addrs: r.Addrs, HTTP: r.HTTP, LacksByKind: r.Lacks, Gated: r.Gated, Host: r.Host, users: users}, nil
		}
		unlock(users)
		if err := sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

// loadNodes returns the nodes of the folder and reserves their ports. The first call
// chooses the nodes, with ports from base on if these are free.
func loadNodes(dir string, n, base int, anyPorts bool, claim *ports.Claim) ([]NodeAddresses, error) {
	path := filepath.Join(dir, "nodes.json")
	var list []NodeAddresses
	err := readJSON(path, &list)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		list, err := chooseNodes(n, base, claim)
		if err != nil {
			return nil, err
		}
		return list, writeJSON(path, list)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	case n != 0 && len(list) != n:
		return nil, fmt.Errorf("%w: %s has %d nodes, not %d", ErrNodes, dir, len(list), n)
	}
	switch taken := claim.Reserve(addrsOf(list)...); {
	case taken == "":
		return list, nil
	case anyPorts:
		return chooseNodes(len(list), base, claim)
	default:
		return nil, fmt.Errorf("%w: %s; stop the program that uses it, or change the ports in %s", ErrPort, taken, path)
	}
}

func addrsOf(list []NodeAddresses) (addrs []string) {
	for _, node := range list {
		addrs = append(addrs, node.Raft, node.API)
	}
	return addrs
}

// randomBase returns a first port for a farm that cannot have the usual one.
func randomBase() int { return ports.Low + 2*rand.N((ports.High-ports.Low)/2-maxNodes) }

func chooseNodes(n, base int, claim *ports.Claim) ([]NodeAddresses, error) {
	for range portTries {
		list := make([]NodeAddresses, n)
		for i := range list {
			list[i] = NodeAddresses{ID: fmt.Sprintf("n%d", i+1), Raft: fmt.Sprintf("127.0.0.1:%d", base+2*i), API: fmt.Sprintf("127.0.0.1:%d", base+2*i+1)}
		}
		if claim.Reserve(addrsOf(list)...) == "" {
			return list, nil
		}
		base = randomBase()
	}
	return nil, fmt.Errorf("%w: there are no %d free ports between %d and %d", ErrPort, 2*n, ports.Low, ports.High)
}

func readJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// writeJSON replaces a file. Readers see either the old or the new content.
func writeJSON(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return durable.Replace(path, append(b, '\n'))
}
