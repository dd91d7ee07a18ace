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
	"sync"
	"time"

	"farm/internal/base/disk"
	"farm/internal/base/disk/datafolder"
	"farm/internal/base/net/ports"
)

// This file manages the folder of a farm, whose files doc.go lists: it prepares the folder, chooses
// and stores the ports of the nodes, and lets other processes attach to the running farm.

// Errors of Start and Attach.
var (
	// ErrInUse is returned if another process runs a farm in the folder.
	ErrInUse = datafolder.ErrInUse
	// ErrNotRunning is returned if no process runs a farm in the folder.
	ErrNotRunning = datafolder.ErrNotRunning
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

// The first farm on a machine gets two ports for each node, from firstPort on. Other farms try up
// to portTries random ranges of ports.
const (
	firstPort = 7400
	portTries = 100
)

const maxNodes = 9

// pollInterval is the pause between two checks of a condition for which this package waits.
const pollInterval = 10 * time.Millisecond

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

// farmEntries matches the entries that a farm creates in its folder.
var farmEntries = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(\.gitignore|lock|users|secret|running|(nodes|cluster)\.json|n\d(\.log(\.1)?)?)$`)
})

// restoreOwner gives the farm's files that belong to root to the owner of the folder. So that owner
// can still use the farm after a run with sudo.
func restoreOwner(dir string) error { return disk.OwnerOf(dir).Give(dir, farmEntries().MatchString) }

// sleep waits for d. If ctx ends first, it returns the cause.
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
	HTTP  []string // see Cluster.HTTPAddrs
	// LacksByKind has the reasons why the farm runs no commands or no programs. See
	// Cluster.LacksByKind.
	LacksByKind map[string]string
	// Gated reports whether the farm was started with ClusterOptions.BeforeWork.
	Gated bool
	Host  string   // name of the machine that runs the farm; empty if it is unknown
	users *os.File // the shared lock on the file "users", for which Cluster.WaitUnused waits
}

// Release ends the use of the farm.
func (a *Attachment) Release() { datafolder.Unlock(a.users) }

// Attach returns access to the farm that another process runs in dir. If the farm is
// starting, Attach waits. It returns ErrNotRunning if there is none.
func Attach(ctx context.Context, dir string) (*Attachment, error) {
	running, users, err := datafolder.Attach(ctx, dir)
	if err != nil {
		return nil, err
	}
	return &Attachment{Addrs: running.Addrs, HTTP: running.HTTP, LacksByKind: running.Lacks, Gated: running.Gated, Host: running.Host, users: users}, nil
}

// loadNodes returns the nodes of the folder and reserves their ports. For a new folder, it chooses
// and stores the nodes, with ports from basePort on if these are free. count and anyPorts are
// ClusterOptions.Nodes and ClusterOptions.AnyPorts.
func loadNodes(dir string, count, basePort int, anyPorts bool, claim *ports.Claim) ([]NodeAddresses, error) {
	path := filepath.Join(dir, "nodes.json")
	var nodes []NodeAddresses
	err := readJSON(path, &nodes)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		nodes, err := chooseNodes(count, basePort, claim)
		if err != nil {
			return nil, err
		}
		return nodes, writeJSON(path, nodes)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", path, err)
	case count != 0 && len(nodes) != count:
		return nil, fmt.Errorf("%w: %s has %d nodes, not %d", ErrNodes, dir, len(nodes), count)
	}
	// Reserve returns an address that is taken, or "".
	switch taken := claim.Reserve(addrsOf(nodes)...); {
	case taken == "":
		return nodes, nil
	case anyPorts: // the other ports are only for this run, so they are not stored
		return chooseNodes(len(nodes), basePort, claim)
	default:
		return nil, fmt.Errorf("%w: %s; stop the program that uses it, or change the ports in %s", ErrPort, taken, path)
	}
}

func addrsOf(nodes []NodeAddresses) (addrs []string) {
	for _, node := range nodes {
		addrs = append(addrs, node.Raft, node.API)
	}
	return addrs
}

// randomBase returns a first port for a farm that cannot have the usual one. It leaves room for the
// ports of maxNodes nodes.
func randomBase() int { return ports.Low + 2*rand.N((ports.High-ports.Low)/2-maxNodes) }

// chooseNodes returns new nodes, and reserves consecutive ports for them. It tries the ports from
// basePort on first, and then random ones.
func chooseNodes(count, basePort int, claim *ports.Claim) ([]NodeAddresses, error) {
	for range portTries {
		nodes := make([]NodeAddresses, count)
		for i := range nodes {
			nodes[i] = NodeAddresses{
				ID:   fmt.Sprintf("n%d", i+1),
				Raft: fmt.Sprintf("127.0.0.1:%d", basePort+2*i),
				API:  fmt.Sprintf("127.0.0.1:%d", basePort+2*i+1),
			}
		}
		if claim.Reserve(addrsOf(nodes)...) == "" { // no address is taken
			return nodes, nil
		}
		basePort = randomBase()
	}
	return nil, fmt.Errorf("%w: there are no %d free ports between %d and %d", ErrPort, 2*count, ports.Low, ports.High)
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
	return disk.ReplaceFile(path, append(b, '\n'))
}
