// Package embedded runs a farm inside a Go program: open a folder and get a client. Use it
// for programs that need durable tasks and namespaces without another process, and for
// tests, where a farm starts and stops in milliseconds.
//
//	func main() {
//		embedded.Main() // first: cells run in child processes of this program
//		farm, err := embedded.Open(ctx, "data", embedded.Options{})
//		...
//		defer farm.Close()
//		info, err := farm.Client().Run(ctx, tasks.Task{Source: "6*7"})
//	}
//
// One replica is enough to survive a crash of the program, because all acknowledged changes
// are on disk. Three replicas, each with its own folder, also survive the loss of one
// folder. They elect a leader and replicate like a farm on three machines, but all of them
// end with the program. The farm listens only on addresses of this machine. The farm
// command can use these addresses too. The farm is secured: programs of the same user find its
// token by themselves, and others need one from Client.CreateToken.
//
// Cells never run in the program's own process. They run in child processes, which execute
// the same program again, without its arguments and environment. Package embedded takes such a
// process over before Go initializes package main. But Go can initialize other packages of the
// program earlier, so these must not fail without the environment.
//
// If a disk fails or hangs, the program ends, like any farm node, because the farm cannot guarantee
// the stored data any more. It also ends, with exit code 73, if a bug makes farm's scheduler panic.
// That happens again at each Open, and [farm/backup.OpenStopped] or "farm backup --data" then saves
// the data. Without a Logger, the reason for such an end goes to standard error.
package embedded

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/base/net/ports"
	"farm/internal/credential"
	"farm/internal/work/resources/offer"
	"farm/internal/worker"
	"farm/replica"
	"farm/tasks"
)

// Timeouts of the nodes.
const (
	// singleHeartbeat and clusterHeartbeat are the times after which nodes consider a
	// silent leader lost. A single replica elects itself after this time.
	singleHeartbeat  = 20 * time.Millisecond
	clusterHeartbeat = 300 * time.Millisecond
	// stopTimeout limits Close. In this time, the nodes wait for running tasks, and return the
	// unfinished ones to the scheduler.
	stopTimeout = 14 * time.Second
)

// Errors of Open.
var (
	// ErrMain is returned by Open if the program has not called Main.
	ErrMain = errors.New("embedded: call embedded.Main first in main, or in TestMain of a test: cells run in child processes of this program")
	// ErrReplicas is returned if the number of replicas is not 1 or 3, or differs from the
	// number in the folder.
	ErrReplicas = errors.New("embedded: wrong number of replicas")
	// ErrInUse is returned if another farm uses the folder, in this process or another one.
	ErrInUse = replica.ErrDataInUse
)

var mainCalled atomic.Bool

// init takes over a child process, so that the packages which import this one are not initialized
// there: worker.Child never returns in a child, and returns at once in any other process. It runs
// on another goroutine, because the goroutine of init is locked to its thread.
func init() {
	var child sync.WaitGroup
	child.Go(worker.Child)
	child.Wait()
}

// Main enables this program to run cells in child processes, which execute the program again. Call
// it first in main. In tests, call it in TestMain.
func Main() { mainCalled.Store(true) }

// Options configure a farm. The zero value contains the defaults.
type Options struct {
	// Replicas is 1 or 3. 0 means the number in the folder, or 1 for a new folder. It
	// cannot change later.
	Replicas int
	// Slots is the number of cells that can run at the same time. 0 means the number of
	// CPUs.
	Slots int
	// CPUs and Memory, in bytes, are what the farm offers to cells that ask for them. 0 means the
	// CPUs that the program may use, and its memory less a reserve. Resources has the units of each
	// counted resource, such as {"licence": {"a", "b"}}. With three replicas, the first one runs
	// all such cells.
	CPUs      int
	Memory    int64
	Resources map[string][]string
	// Allow lets the farm run programs and commands. They cannot reach its folder. An open farm
	// refuses to allow commands.
	Allow worker.Allowance
	// Logger receives the log of the nodes. Nil discards it.
	Logger *slog.Logger
	// Open makes the farm accept clients without a token, so that every user of this machine can
	// run code in it. A farm that has run without this option stays secured, and refuses it.
	Open bool
	// HTTP contains the addresses at which the replicas serve /metrics, /livez and /readyz, one for
	// each replica. Without them, the farm has no HTTP listener.
	HTTP []string
	// TraceEndpoint is the URL of a collector for OTLP over HTTP. With it, tasks continue the
	// traces of their submitters.
	TraceEndpoint string
}

// Farm is a farm in this process. Its methods are safe for concurrent use.
type Farm struct {
	client        *tasks.Client
	nodes         []*replica.Node // nil for a replica whose start has failed
	closeOnce     sync.Once
	closeErr      error
	withdrawToken func() // hides the token from other programs again; nil in an open farm
}

// nodeAddrs contains the addresses of a replica. They never change, because the other
// replicas use them.
type nodeAddrs struct {
	API  string `json:"api"`
	Raft string `json:"raft"`
}

// Open opens the farm in a folder and returns when it accepts calls. It creates the folder
// if necessary. ctx limits only the start of the farm. Errors are ErrMain, ErrReplicas,
// ErrInUse, and errors of the disk and the network. Call Close at the end.
func Open(ctx context.Context, dir string, opts Options) (*Farm, error) {
	if !mainCalled.Load() {
		return nil, ErrMain
	}
	var claim ports.Claim // reserves the chosen ports until the nodes listen
	defer claim.Release()
	addrs, err := loadAddrs(dir, opts.Replicas, &claim)
	if err != nil {
		return nil, err
	}
	if len(opts.HTTP) > 0 && len(opts.HTTP) != len(addrs) {
		return nil, fmt.Errorf("%w: %d HTTP addresses for %d replicas", ErrReplicas, len(opts.HTTP), len(addrs))
	}
	token, err := credential.LocalSecret(dir, opts.Open) // nil for an open farm
	if err != nil {
		return nil, fmt.Errorf("embedded: %w", err)
	}
	f := &Farm{nodes: make([]*replica.Node, len(addrs))}
	var starts sync.WaitGroup
	errs := make([]error, len(addrs))
	for i := range addrs {
		config := replicaConfig(dir, addrs, i, opts)
		config.Token = token
		starts.Go(func() { f.nodes[i], errs[i] = replica.Start(ctx, config) })
	}
	starts.Wait()
	if err = errors.Join(errs...); err == nil {
		dialOpts := tasks.Options{NoToken: token == nil}
		if token != nil {
			dialOpts.Token = token.Text()
			f.withdrawToken = credential.Announce(*token, dir, f.Addrs())
		}
		f.client, err = dialOpts.Dial(ctx, f.Addrs()...)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("embedded: open %s: %w", dir, err), f.Close())
	}
	return f, nil
}

// replicaConfig returns the configuration of replica i.
func replicaConfig(dir string, addrs []nodeAddrs, i int, opts Options) replica.Config {
	slots := cmp.Or(opts.Slots, opts.CPUs, offer.Detect().CPUs)
	id := fmt.Sprintf("n%d", i+1)
	config := replica.Config{
		ID:              id,
		Data:            filepath.Join(dir, id),
		Listen:          addrs[i].API,
		Raft:            addrs[i].Raft,
		Slots:           (slots + len(addrs) - 1) / len(addrs), // an equal share, rounded up
		BootstrapExpect: len(addrs),
		Heartbeat:       singleHeartbeat,
		Logger:          opts.Logger,
		Version:         "embedded",
		NoResources:     i > 0,
	}
	if i == 0 { // the replicas share one machine, so only the first one offers its resources
		config.CPUs, config.Memory, config.Resources = opts.CPUs, opts.Memory, opts.Resources
	}
	config.Allow = opts.Allow
	// Programs and commands must not reach the farm's folder.
	config.Allow.Secrets = append([]string{dir}, opts.Allow.Secrets...)
	config.Traces.Endpoint = opts.TraceEndpoint
	if len(opts.HTTP) > 0 {
		config.HTTP.Address = opts.HTTP[i]
	}
	if len(addrs) > 1 {
		config.Heartbeat = clusterHeartbeat
		for _, peer := range addrs {
			config.Join = append(config.Join, peer.API)
		}
	}
	return config
}

// addrsFile is the name of the file that contains the addresses of the replicas.
const addrsFile = "embedded.json"

// loadAddrs returns the addresses of the replicas in a folder, or chooses and stores them for a new
// folder. The parameter replicas is Options.Replicas.
func loadAddrs(dir string, replicas int, claim *ports.Claim) ([]nodeAddrs, error) {
	if replicas != 0 && replicas != 1 && replicas != 3 {
		return nil, fmt.Errorf("%w: %d; use 1 or 3", ErrReplicas, replicas)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	path := filepath.Join(dir, addrsFile)
	b, err := os.ReadFile(path)
	var addrs []nodeAddrs
	switch {
	case err == nil:
		if err := json.Unmarshal(b, &addrs); err != nil {
			return nil, fmt.Errorf("embedded: %s cannot be read: %w", path, err)
		}
		if len(addrs) == 0 {
			return nil, fmt.Errorf("embedded: %s lists no replica", path)
		}
		if replicas != 0 && replicas != len(addrs) {
			return nil, fmt.Errorf("%w: %s has %d, not %d", ErrReplicas, dir, len(addrs), replicas)
		}
		return addrs, nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	// The folder is new.
	addrs = make([]nodeAddrs, max(replicas, 1))
	if len(addrs) == 1 {
		// A single replica has no peers, so port 0 lets it take any free ports at each start.
		addrs[0] = nodeAddrs{API: "127.0.0.1:0", Raft: "127.0.0.1:0"}
	} else if err := chooseFreePorts(addrs, claim); err != nil {
		return nil, err
	}
	if b, err = json.Marshal(addrs); err != nil {
		return nil, err
	}
	return addrs, os.WriteFile(path, append(b, '\n'), 0o600)
}

// chooseFreePorts gives each replica addresses with free ports.
func chooseFreePorts(addrs []nodeAddrs, claim *ports.Claim) error {
	for i := range addrs {
		pair, err := claim.ReserveAny(2)
		if err != nil {
			return fmt.Errorf("embedded: %w", err)
		}
		addrs[i] = nodeAddrs{API: pair[0], Raft: pair[1]}
	}
	return nil
}

// Client returns a client of the farm. Close closes it.
func (f *Farm) Client() *tasks.Client { return f.client }

// Addrs returns the addresses at which other programs on this machine can reach the farm.
// Pass them to tasks.Dial or to the --addr flag of the farm command.
func (f *Farm) Addrs() []string {
	var addrs []string
	for _, node := range f.nodes {
		if node != nil {
			addrs = append(addrs, node.API())
		}
	}
	return addrs
}

// Close stops the farm. Running tasks get some seconds to end; otherwise they run again
// when the folder is opened next time. After Close, no goroutine, child process or open
// file of the farm remains. It can be called several times.
func (f *Farm) Close() error {
	f.closeOnce.Do(func() { f.closeErr = f.stop() })
	return f.closeErr
}

func (f *Farm) stop() error {
	if f.withdrawToken != nil {
		f.withdrawToken()
	}
	if f.client != nil {
		_ = f.client.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	var stops sync.WaitGroup
	errs := make([]error, len(f.nodes))
	for i, node := range f.nodes {
		if node != nil {
			stops.Go(func() { errs[i] = node.Stop(ctx) })
		}
	}
	stops.Wait()
	return errors.Join(errs...)
}
