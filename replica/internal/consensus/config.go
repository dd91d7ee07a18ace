package consensus

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"farm/internal/base/clock"
	"farm/replica/internal/logtypes"
)

// Result is the state machine's answer to one command.
type Result = any

// Limits that cannot be configured.
const (
	// MinTrailingLogs is the smallest value of Config.TrailingLogs, the number of entries that raft
	// keeps after a snapshot. The log keeps fewer entries if they are large, or if the disk is
	// nearly full.
	MinTrailingLogs = 10240

	// StallLimit is the longest time that one write to the log or stable store may take. raft
	// starts no election while the leader's disk hangs, so the process must end. Large writes and
	// deletions get additional time.
	StallLimit = 5 * time.Second

	// ShutdownLimit is the longest time that Shutdown waits for unfinished operations. It then
	// waits as long again for raft's goroutines.
	ShutdownLimit = 10 * time.Second

	// exitCode is the exit status of the process after the default Fatal.
	exitCode = 71
)

// Kinds of log store.
const (
	LogStoreWAL    = "wal"    // hashicorp/raft-wal: append-only segments
	LogStoreBoltDB = "boltdb" // hashicorp/raft-boltdb: one bbolt file
)

// DefaultHeartbeat is the time without messages from a leader after which followers elect another
// one.
const DefaultHeartbeat = logtypes.DefaultHeartbeat

// Config configures a node. Start copies it. A zero field gets the default that its comment names.
type Config struct {
	ID  string // name of this node in the cluster's configuration; it must never change
	Dir string // folder of the log, the vote and the term; created if missing

	// Bind is the host:port on which raft listens. Port 0 selects a free port.
	Bind string
	// Address is the host:port that peers dial. The default is the bound address, which must then
	// contain a specific IP address.
	Address string
	// API is the address at which clients call this node. The node's member address contains it
	// after Address, separated by '|'. So other members learn it together with the raft address.
	API string
	// Instance is a random number that was created with Dir. It distinguishes this node from all
	// others, also from a node with the same ID in another cluster. The node's member address
	// contains it after API, separated by '|'. The node refuses connections that name another
	// instance. If Instance is empty, as in tests, the node accepts all connections.
	Instance string

	// Guard secures the connections. If it is nil, they are plain.
	Guard Guard

	// FSM is the state machine. As usual for a batching state machine of raft, its ApplyBatch also
	// receives LogConfiguration entries. It must skip entries that its state already contains.
	// Snapshots are not restored at start, so its state must never be behind its newest snapshot;
	// it may be ahead.
	FSM       raft.BatchingFSM
	Snapshots raft.SnapshotStore

	// NewEntry creates a log entry of n commands. body contains their encodings, one after the
	// other, and NewEntry must copy it. Only one goroutine calls NewEntry.
	NewEntry func(now int64, n int, body []byte) []byte
	// Results splits the response of ApplyBatch to one entry into one Result for each command, in
	// the order of the body. Only one goroutine calls Results.
	Results func(response any) []Result
	// Now returns the time that NewEntry receives, in nanoseconds since 1970. The default is
	// clock.Now.
	Now func() int64
	// Prepare, if set, runs in each term that this node wins, as soon as all earlier entries are
	// applied. It can propose commands. IsLeader, Leadership and ReadBarrier acknowledge the
	// leadership only after it has returned nil. After an error it runs again.
	Prepare func(*Raft) error

	// LogStore is LogStoreWAL or LogStoreBoltDB. The default is the kind that Dir contains, or
	// LogStoreWAL for a new folder. The first start records the kind in Dir, and it cannot change.
	LogStore string

	// Space, if set, returns the free bytes of the file system of Dir, and how many of them should
	// stay free. The log becomes shorter when the two come close.
	Space func() (free, reserve uint64)

	// The next fields are passed on to raft.Config. With shorter timeouts, the cluster replaces a
	// dead leader sooner, but is more likely to mistake a slow disk for a dead leader.
	HeartbeatTimeout   time.Duration // default 700 ms
	ElectionTimeout    time.Duration // default 700 ms
	LeaderLeaseTimeout time.Duration // default 400 ms
	CommitTimeout      time.Duration // default 50 ms
	SnapshotThreshold  uint64        // entries since the last snapshot; default 8192
	SnapshotInterval   time.Duration // default 20 s
	TrailingLogs       uint64        // default and minimum MinTrailingLogs

	MaxInFlight     int // entries that raft is working on at a time; default 2
	MaxEntryBytes   int // bytes of the commands in one entry; default 512 KiB
	MaxWaiting      int // commands that raft has not received yet; default 65536
	MaxWaitingBytes int // bytes of these commands; default 64 MiB

	// Fatal is called once, with the reason, if the node must not continue: the log's disk fails
	// or hangs, the log is corrupt, or the state machine does not answer a command. Fatal should
	// not return. If it does, all later writes fail. The default logs the error and exits with
	// status 71.
	Fatal func(error)
	// OnWrite, if set, receives the time of each write of entries, including the sync.
	OnWrite func(time.Duration)
	// Logger receives the messages of raft and of this package. The default is slog.Default().
	Logger *slog.Logger
	// LogLevel is the lowest level of raft's own messages that are logged. The default is
	// slog.LevelWarn.
	LogLevel slog.Leveler

	hooks hooks
}

// Guard authenticates and encrypts the connections between members.
type Guard interface {
	// Protect returns a listener that accepts only the connections of members.
	Protect(net.Listener) net.Listener
	// Handshake secures a new connection to a member.
	Handshake(context.Context, net.Conn) (net.Conn, error)
}

// hooks let the tests of this package replace the transport, the store and limits.
type hooks struct {
	transport func(transport) transport
	store     func(store) store
	keptBytes uint64 // replaces the constant keptBytes
}

// Stats contains counters and indexes for display. They are not read at the same instant.
type Stats struct {
	State             string // result of Role
	Term              uint64
	LastLogIndex      uint64
	CommitIndex       uint64
	AppliedIndex      uint64 // last command or configuration that the state machine has applied
	LastSnapshotIndex uint64
	Entries           uint64 // entries that this process proposed
	Commands          uint64 // commands in these entries
	Waiting           int    // commands that raft has not received yet
	WaitingBytes      int    // bytes of these commands
	ReadRounds        uint64 // rounds of heartbeats for reads
	LogStore          string
}

// Defaults of Config.MaxWaiting and Config.MaxWaitingBytes.
const (
	DefaultMaxWaiting      = 1 << 16
	DefaultMaxWaitingBytes = 64 << 20
)

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

func (c Config) withDefaults() Config {
	setDefault(&c.HeartbeatTimeout, DefaultHeartbeat)
	setDefault(&c.ElectionTimeout, DefaultHeartbeat)
	setDefault(&c.LeaderLeaseTimeout, 400*time.Millisecond)
	setDefault(&c.CommitTimeout, 50*time.Millisecond)
	setDefault(&c.SnapshotThreshold, 8192)
	setDefault(&c.SnapshotInterval, 20*time.Second)
	setDefault(&c.TrailingLogs, MinTrailingLogs)
	setDefault(&c.MaxInFlight, 2)
	setDefault(&c.MaxEntryBytes, 512<<10)
	setDefault(&c.MaxWaiting, DefaultMaxWaiting)
	setDefault(&c.MaxWaitingBytes, DefaultMaxWaitingBytes)
	setDefault(&c.Logger, slog.Default())
	setDefault(&c.hooks.keptBytes, keptBytes)
	if c.Space == nil {
		c.Space = func() (free, reserve uint64) { return math.MaxInt64, 0 }
	}
	if c.LogLevel == nil {
		c.LogLevel = slog.LevelWarn
	}
	if c.Now == nil {
		c.Now = clock.Now
	}
	if c.Fatal == nil {
		log := c.Logger
		c.Fatal = func(err error) {
			log.Error("this node stops after a fatal error", "error", err)
			os.Exit(exitCode)
		}
	}
	return c
}

// Validate returns all missing and invalid values, joined in one error.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	require := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("consensus: "+format, args...))
		}
	}
	require(c.ID != "", "Config.ID is empty")
	require(c.Dir != "", "Config.Dir is empty")
	require(c.FSM != nil, "Config.FSM is nil")
	require(c.Snapshots != nil, "Config.Snapshots is nil")
	require(c.NewEntry != nil, "Config.NewEntry is nil")
	require(c.Results != nil, "Config.Results is nil")
	require(c.LogStore == "" || c.LogStore == LogStoreWAL || c.LogStore == LogStoreBoltDB,
		"Config.LogStore is %q, but must be %q or %q", c.LogStore, LogStoreWAL, LogStoreBoltDB)
	require(c.TrailingLogs >= MinTrailingLogs, "Config.TrailingLogs is %d, but must be at least %d", c.TrailingLogs, MinTrailingLogs)
	require(c.MaxInFlight > 0, "Config.MaxInFlight is %d, but must be positive", c.MaxInFlight)
	require(c.MaxEntryBytes > 0 && c.MaxEntryBytes <= maxStoredEntry/2, "Config.MaxEntryBytes is %d, but must be between 1 and %d", c.MaxEntryBytes, maxStoredEntry/2)
	require(c.MaxWaiting > 0, "Config.MaxWaiting is %d, but must be positive", c.MaxWaiting)
	require(c.MaxWaitingBytes >= c.MaxEntryBytes, "Config.MaxWaitingBytes is %d, but must be at least MaxEntryBytes, %d", c.MaxWaitingBytes, c.MaxEntryBytes)
	if _, _, err := net.SplitHostPort(c.Bind); err != nil {
		require(false, "Config.Bind: %v", err)
	}
	if c.Address != "" {
		_, _, err := net.SplitHostPort(c.Address)
		require(err == nil, "Config.Address: %v", err)
	}
	require(!strings.Contains(c.Address+c.API+c.Instance, "|"), "Config.Address, API or Instance contains '|'")
	require(len(c.Instance) <= maxInstance, "Config.Instance has %d bytes, but the limit is %d", len(c.Instance), maxInstance)
	if err := raft.ValidateConfig(c.raftConfig(nil)); err != nil {
		require(false, "%v", err)
	}
	return errors.Join(errs...)
}
