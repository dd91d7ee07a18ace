package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"farm/internal/credential"
	"farm/internal/work/kinds"
	"farm/internal/work/names"
	"farm/internal/work/resources/offer"
	"farm/internal/worker"
	"farm/replica/internal/folder"
	"farm/replica/internal/monitor"
	"farm/replica/internal/watch"
	"farm/scheduler/record"
)

// Limits of the connections to the API.
const (
	MaxConnections = 15_000                    // open connections to the API; further ones wait; a handler worker has two
	MaxStreams     = watch.MaxWatchers + 1_000 // streams of one connection; a client uses one connection for all its watches
	ConnectionIdle = 10 * time.Minute          // time after which an unused connection is closed
)

// Config is the configuration of a node. The same configuration works for the first start, for
// restarts and for joining a cluster.
type Config struct {
	Data            string   // data folder of the node; created if missing
	Listen          string   // listen address of the API, host:port; port 0 selects a free port
	Raft            string   // listen address of raft, host:port; port 0 selects a free port
	Advertise       string   // API address for others; empty: the listen address
	AdvertiseRaft   string   // raft address for others; empty: the listen address
	ID              string   // node ID; empty: the ID in Data, or a random one
	Join            []string // API addresses of nodes of the cluster; can include this node
	BootstrapExpect int      // number of nodes that found a new cluster together; 0: 1 if Join is empty
	Slots           int      // attempts that the node's worker runs at once; 0: the number of CPUs
	NoWork          bool     // the node has no worker, and leaves all cells to other workers; Slots, Labels and Allow have no effect
	// AdmitWorkers, unless it is nil, delays the workers that connect to this node as their leader,
	// until the channel is closed.
	AdmitWorkers <-chan struct{}
	// CPUs, Memory (in bytes) and Resources are what the node's worker offers to tasks. The
	// defaults are the CPUs that the process may use, and its memory less a reserve for the node.
	// Resources has the names of the units of each counted resource, such as the GPUs.
	CPUs      int
	Memory    int64
	Resources map[string][]string
	// NoResources makes the node offer nothing, so that it runs only tasks that ask for no
	// resources.
	NoResources bool
	// Token is the secret of a new secured farm, or a token with which the node can join a secured
	// farm. A member of a secured farm no longer needs it. Without it, a new farm is open, which
	// means that it checks no tokens.
	Token *credential.Token
	// RefuseOpen keeps a node without Token from founding a farm. It can still join an open farm,
	// or continue one.
	RefuseOpen bool
	// Labels are the labels of the node's worker. Tasks that need a label run only on workers
	// that have it. kinds.CheckLabel defines which labels are valid.
	Labels map[string]string
	// Allow lets the node's worker run programs and commands. They cannot reach Data and
	// HTTP.KeyFile.
	Allow    worker.Allowance
	LogStore string // wal or boltdb; empty: the log store in Data, or wal
	// The node takes a snapshot after SnapshotEntries new log entries (0: 8192), which it
	// counts every SnapshotEvery (0: 20 s). Then it removes all but the newest 10,240 entries from
	// the log. It removes large entries earlier, whatever these settings are.
	SnapshotEntries int
	SnapshotEvery   time.Duration
	// Heartbeat is the time after which the others replace a silent leader (0: 700 ms). All
	// nodes of a cluster need the same value. A shorter time is safe if they share a process.
	Heartbeat time.Duration
	// Patience is the longest time for which the farm waits for an attempt on this node while the
	// node is silent (0: five minutes).
	Patience time.Duration
	Logger   *slog.Logger
	Version  string // version of the build, shown in the status
	HTTP     WebConfig
	Traces   monitor.TraceConfig
	// Pages returns the handler for all paths of the HTTP listener except metrics and probes. The
	// handler checks tokens itself. api is the address of the node's API, and ctx ends with the
	// node.
	Pages func(ctx context.Context, api string) http.Handler
	// OnListen, if set, is called when the node has loaded its data and listens. The node may then
	// still wait for its cluster.
	OnListen func()

	level uint64 // highest feature level that the node agrees to; set by HoldLevel
	// fileSystem returns the free space and the size of a folder's file system, in bytes. Tests
	// replace it.
	fileSystem func(dir string) (free, size uint64, err error)
	memory     int64 // bytes that the node can use; only tests set it

	hasDefaultMemory bool // Validate has chosen Memory
}

// Validate fills in defaults and returns an error if a setting is invalid.
func (c *Config) Validate() error {
	invalid := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s", ErrConfig, fmt.Sprintf(format, args...))
	}
	if c.Data == "" {
		return invalid("the path of the data folder is missing")
	}
	if err := cmp.Or(c.checkAddresses(), c.HTTP.validate(), c.Traces.Validate()); err != nil {
		return invalid("%v", err)
	}
	if c.Heartbeat < 0 {
		return invalid("the heartbeat %v is negative", c.Heartbeat)
	}
	if limit := time.Duration(record.MaxPatience); c.Patience < 0 || c.Patience > limit {
		return invalid("the patience must be 0 to %v, not %v", limit, c.Patience)
	}
	if c.SnapshotEntries < 0 || c.SnapshotEvery < 0 {
		return invalid("the settings for snapshots must not be negative: %d entries, %v", c.SnapshotEntries, c.SnapshotEvery)
	}
	if c.ID != "" && !record.ValidName(c.ID) {
		return invalid("%v", names.Name.Check("node ID", c.ID))
	}
	if c.BootstrapExpect < 0 || c.BootstrapExpect > 9 {
		return invalid("1 to 9 nodes can found a cluster, not %d", c.BootstrapExpect)
	}
	if c.BootstrapExpect > 1 && len(c.Join) == 0 {
		return invalid("to found a cluster of %d nodes, give each node the addresses of the others with --join", c.BootstrapExpect)
	}
	if c.BootstrapExpect == 0 && len(c.Join) == 0 {
		c.BootstrapExpect = 1
	}
	if c.Slots < 0 || c.Slots > record.MaxSlots {
		return invalid("a worker can have 1 to %d slots, not %d", record.MaxSlots, c.Slots)
	}
	if err := c.completeOffer(); err != nil {
		return invalid("%v", err)
	}
	if err := c.allowance().Check(c.secured()); err != nil {
		return invalid("%v", err)
	}
	for name, value := range c.Labels {
		if err := kinds.CheckLabel(name, value); err != nil {
			return invalid("%v", err)
		}
	}
	if len(c.Labels) > record.MaxHas {
		return invalid("a node can have at most %d labels, not %d", record.MaxHas, len(c.Labels))
	}
	if c.fileSystem == nil {
		c.fileSystem = folder.FileSystem
	}
	if c.level == 0 {
		c.level = record.NewestLevel
	}
	if c.level < record.FloorLevel {
		return invalid("--hold-level must be at least %[1]d, because this version serves no lower feature level: "+
			"raise or remove it. To stay at a lower level, keep release 0.%[1]d", record.FloorLevel)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// allowance returns Allow with the paths of the node's own secrets, which the sandbox must hide.
func (c *Config) allowance() worker.Allowance {
	if c.NoWork {
		return worker.Allowance{}
	}
	allowance := c.Allow
	allowance.Secrets = append([]string{c.Data, c.HTTP.KeyFile}, allowance.Secrets...)
	return allowance
}

// secured reports whether the node belongs to a secured farm, or has a token to join one. The
// answer is only for the check of Allow, so secured spares reading the data folder if Allow has no
// kinds.
func (c *Config) secured() bool {
	if c.Token != nil {
		return true
	}
	if len(c.Allow.Kinds) == 0 {
		return false
	}
	secured, _ := folder.Check(c.Data, c.ID, c.LogStore) // the start reports a damaged folder
	return secured
}

// completeOffer checks what the node's worker offers to tasks: CPUs, Memory and Resources. It sets
// the defaults of CPUs, Memory and Slots.
func (c *Config) completeOffer() error {
	stated := offer.Offer{CPUs: c.CPUs, Memory: c.Memory, Units: c.Resources}
	if err := stated.Check(); err != nil {
		return err
	}
	offersNothing := c.NoWork || c.NoResources
	if offersNothing && !stated.Amounts().None() {
		return errors.New("a node with --no-work or --no-resources offers nothing: remove --cpus, --memory and --resource")
	}
	completed, slots := offer.Detect().Complete(stated, c.Slots, offer.NodeReserve)
	c.hasDefaultMemory = c.hasDefaultMemory || c.Memory == 0 // Validate can run twice
	c.Slots = slots
	if !offersNothing {
		c.CPUs, c.Memory = completed.CPUs, completed.Memory
	}
	return nil
}
