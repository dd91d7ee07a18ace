package fsm

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"farm/fsm/overlay"
	"farm/internal/base/disk/boltfile"
	"farm/internal/chunk/chunkdir"
	"farm/internal/work/problem"
	"farm/scheduler"
	"farm/scheduler/record"
)

const (
	stateFile      = "state.db"
	restorePrefix  = "restore-"  // begins the name of a state file that Restore or Shrink is building
	incomingPrefix = "incoming-" // begins the name of a snapshot that a release up to 0.2 was receiving

	defaultFlushEvery   = 500 * time.Millisecond
	defaultFlushRecords = 1 << 18
	// flushBytes is the number of changed bytes, keys and values, that starts a flush before
	// FlushEvery is over.
	flushBytes = 16 << 20
	// Applying an entry blocks while the changed records exceed FlushRecords by this factor, or
	// have backlogBytes. flushCostLimit is a third limit.
	backlogFactor = 4
	backlogBytes  = 2 * flushBytes
	// FatalExit is the exit code of the default MachineOptions.Fatal.
	FatalExit = 70
)

// MachineOptions configure a Machine. Open copies them.
type MachineOptions struct {
	// Dir is the data folder. It contains state.db and, while Restore or Shrink replaces that,
	// a temporary file. Only one machine at a time can use it.
	Dir string
	// FlushEvery is the time between two flushes. The default is 500 ms. Under load, a flush can
	// come up to ten times as late.
	FlushEvery time.Duration
	// FlushRecords is the number of changed records that starts a flush before FlushEvery is over.
	// The default is 1<<18. Applying an entry blocks at four times this number.
	FlushRecords int
	// OnApply, if set, is called after each command entry that is applied. It runs on raft's
	// goroutine with the state locked for writing. Therefore it must not block, must not call the
	// machine, and must not keep references to the state.
	OnApply func(Applied)
	// Chunks, if set, keeps the files of the large chunks. Otherwise the machine reads those in
	// Dir, and nothing removes them.
	Chunks ChunkKeeper
	// Fatal is called once, with an error after which the state is unreliable. It must end the
	// process, because the machine stops working. It can be called on any goroutine while locks
	// are held, so it must not call the machine. The default logs the error and exits with
	// FatalExit, or with 73 after a panic of the scheduler.
	Fatal func(error)
	// The default Logger is slog.Default().
	Logger *slog.Logger

	checkAtOnce uint64 // replaces checkAtOnceBytes in tests
}

func (o *MachineOptions) setDefaults() {
	if o.FlushEvery <= 0 {
		o.FlushEvery = defaultFlushEvery
	}
	if o.FlushRecords <= 0 {
		o.FlushRecords = defaultFlushRecords
	}
	if o.checkAtOnce == 0 {
		o.checkAtOnce = checkAtOnceBytes
	}
	if o.Chunks == nil {
		o.Chunks = localFiles{chunkdir.In(o.Dir)}
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Fatal == nil {
		log, dir := o.Logger, o.Dir
		o.Fatal = func(err error) { logAndExit(log, dir, err) }
	}
}

// Machine is the replicated state on one node. It implements raft.FSM, raft.BatchingFSM and
// raft.ConfigurationStore. Raft calls the methods of these interfaces one at a time. All other
// methods are safe for concurrent use.
//
// The scheduler reads and writes its records through the overlay, which holds the changes in memory
// above the store, the state file. A flush writes one generation of these changes to the store.
type Machine struct {
	opts     MachineOptions
	files    chunkFiles
	inMemory bool          // the machine is a Rehearsal, which never flushes
	reached  atomic.Uint64 // the state contains all entries up to this index

	applied       progress      // the same index as reached, for callers that wait for it
	flushes       progress      // number of the last generation on disk
	flushRequests chan struct{} // holds at most one request
	stop          chan struct{}
	stopped       sync.WaitGroup
	failure       atomic.Pointer[error]
	reported      chan struct{}      // closed when the failure has been reported
	hook          func(point string) // for tests: called at points where a crash is interesting
	commitLimit   time.Duration      // the constant, unless a test changes it
	shrinkBytes   uint64             // the constant, unless a test changes it
	costLimit     int                // greatest memory of one flush, from flushCostLimit

	checkDone   chan struct{} // closed when the check of the file's structure has ended
	cancelCheck context.CancelFunc

	writing sync.Mutex // held while the store is written or replaced; lock it before mu
	// rewritten contains the keys of the records that were flushed since Shrink began its copy. It
	// is nil if there is no copy. writing guards it.
	rewritten map[string]struct{}

	backups atomic.Int32 // number of open backups

	received receivedSnapshots // received snapshots that are not restored yet

	mu             sync.RWMutex // guards the fields below
	store          *store
	overlay        *overlay.Overlay
	state          *scheduler.State
	pos            position  // of the state in memory
	marks          marks     // recent hashes, which replicas compare
	cost           costMeter // memory that a flush of the current generation will need
	decisionBuffer []byte    // reused memory for the decisions of one entry
	generation     uint64    // number of the current generation
	dirty          bool      // the position or a record changed in the current generation
	closed         bool
}

// Open opens the state in the folder opts.Dir, or creates a new one. The error can be ErrLocked,
// ErrNewerFormat, ErrCorrupt, ErrAddressSpace, a panic of the scheduler or an error of the file
// system.
//
// A write would spread damage of the file's structure, so the machine checks that first. For a
// large file the check continues after Open has returned: entries are applied, flushes wait, and
// damage goes to MachineOptions.Fatal.
func Open(opts MachineOptions) (*Machine, error) {
	opts.setDefaults()
	if err := os.MkdirAll(opts.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("fsm: data folder: %w", err)
	}
	m := &Machine{
		opts:          opts,
		files:         chunkFiles{dir: chunkdir.In(opts.Dir), keeper: opts.Chunks},
		flushRequests: make(chan struct{}, 1),
		stop:          make(chan struct{}),
		reported:      make(chan struct{}),
		hook:          func(string) {},
		commitLimit:   commitLimit,
		shrinkBytes:   shrinkBytes,
		costLimit:     flushCostLimit(),
		generation:    1,
	}
	path := filepath.Join(opts.Dir, stateFile)
	if err := boltfile.Prepare(path); err != nil {
		return nil, fileError(err)
	}
	st, err := openStore(path, opts.checkAtOnce, m.fail)
	if err != nil {
		return nil, err
	}
	ov, state, err := loadState(st)
	if err == nil {
		err = removeLeftovers(opts.Dir)
	}
	if err != nil {
		return nil, errors.Join(err, st.close())
	}
	if st.maxBytes < MaxStateBytes {
		opts.Logger.Warn("the limit on address space (ulimit -v) also limits the size of the state", "bytes", st.maxBytes)
	}
	m.useStore(st, ov, state)
	m.beginCheck(st)
	m.stopped.Go(m.flusher)
	return m, nil
}

// beginCheck checks the structure of a large file in the background, and blocks all writes
// meanwhile.
func (m *Machine) beginCheck(st *store) {
	ctx, cancel := context.WithCancel(context.Background())
	m.checkDone, m.cancelCheck = make(chan struct{}), cancel
	if st.structureChecked {
		close(m.checkDone)
		return
	}
	m.writing.Lock()
	m.stopped.Go(func() {
		defer m.writing.Unlock()
		defer close(m.checkDone)
		if err := st.checkStructure(ctx); err != nil && !errors.Is(err, context.Canceled) {
			m.fail(err)
		}
	})
}

// useStore makes a loaded store the state of the machine. The caller must hold mu, except in Open.
func (m *Machine) useStore(st *store, ov *overlay.Overlay, state *scheduler.State) {
	st.live.Store(true)
	m.store, m.overlay, m.state, m.pos = st, ov, state, st.durable.Load().position
	ov.Files = &m.files
	m.files.keeper.Replaced()
	m.dirty, m.cost = false, costMeter{}
	m.publishReached()
}

// loadState loads the scheduler's state from a store.
func loadState(st *store) (*overlay.Overlay, *scheduler.State, error) {
	if err := checkLevel(st.durable.Load().Level); err != nil {
		return nil, nil, err
	}
	ov := overlay.New(storedRecords{st})
	var state *scheduler.State
	err := catchPanics("while it loaded the state", func() (err error) {
		state, err = scheduler.Load(ov)
		return err
	})
	if err != nil {
		return nil, nil, recordsError(err)
	}
	return ov, state, nil
}

// recordsError converts the error with which the scheduler has refused stored records.
func recordsError(err error) error {
	var newer *record.VersionError
	var panicked *problem.BugError
	switch {
	case errors.As(err, &newer): // also as the value of a panic, which is no bug then
		return fmt.Errorf("fsm: %w: %w", ErrNewerFormat, newer)
	case errors.As(err, &panicked), errors.Is(err, ErrCorrupt):
		return err
	}
	return fmt.Errorf("%w: %w", ErrCorrupt, err) // the records are intact, but do not fit together
}

// removeLeftovers deletes temporary files that a crash left in the data folder. The caller must
// hold the lock on the state file, so that no other process uses them.
func removeLeftovers(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("fsm: data folder: %w", err)
	}
	for _, f := range files {
		if strings.HasPrefix(f.Name(), restorePrefix) || strings.HasPrefix(f.Name(), incomingPrefix) {
			if err := os.Remove(filepath.Join(dir, f.Name())); err != nil {
				return fmt.Errorf("fsm: remove temporary file: %w", err)
			}
		}
	}
	return nil
}

// OwnsFile reports whether a file in the data folder is the state, a temporary file of it, or the
// folder of its chunks.
func OwnsFile(name string) bool {
	return name == chunkdir.Name || strings.HasPrefix(name, stateFile) || strings.HasPrefix(name, restorePrefix) || strings.HasPrefix(name, incomingPrefix)
}

// publishReached publishes the index that the state has reached. The caller must hold mu.
func (m *Machine) publishReached() {
	index, _ := m.pos.completeUpTo()
	m.reached.Store(index)
	m.applied.reach(index)
}

// fail stops the machine, so that it writes and applies nothing more. If it is the first failure,
// fail calls MachineOptions.Fatal with err.
func (m *Machine) fail(err error) {
	if !m.failure.CompareAndSwap(nil, &err) {
		return
	}
	m.applied.fail(err)
	m.flushes.fail(err)
	defer close(m.reported)
	m.opts.Fatal(err)
}

// failed returns the error that has stopped the machine, or nil.
func (m *Machine) failed() error {
	if e := m.failure.Load(); e != nil {
		return *e
	}
	return nil
}

// View calls fn with the current state. fn can run at the same time as other readers. It must not
// change the state or keep references to it, and it should be short because no entry can be
// applied meanwhile. After Close, View does not call fn.
func (m *Machine) View(fn func(*scheduler.State)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if !m.closed {
		fn(m.state)
	}
}

// BeginView is View without a callback, which would cost an allocation if the caller uses the
// machine through an interface. It returns the state with its log index, or nil after Close. The
// caller must always call EndView.
func (m *Machine) BeginView() (s *scheduler.State, index uint64) {
	m.mu.RLock()
	if m.closed {
		return nil, 0
	}
	return m.state, m.pos.Applied
}

// EndView ends the view that BeginView has begun.
func (m *Machine) EndView() { m.mu.RUnlock() }

// ViewAt is View that also passes the log index of the state.
func (m *Machine) ViewAt(fn func(s *scheduler.State, index uint64)) {
	m.View(func(s *scheduler.State) { fn(s, m.pos.Applied) })
}

// Applied returns the index of the last command or configuration entry that the machine has
// applied.
func (m *Machine) Applied() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.pos.Applied
}

// WaitApplied waits until the state contains the effects of the entry at index. That entry must be
// a command or a configuration. Raft does not pass other entries to the state machine, so a wait
// for one of them lasts until the next command. The error is the error of ctx, ErrClosed, or the
// error that was passed to MachineOptions.Fatal.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	return m.applied.wait(ctx, index)
}

// Flushed returns the index that the state on disk has reached.
func (m *Machine) Flushed() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.store.durable.Load().Applied
}

// FreeBytes returns the number of free bytes in the state file, which removed records have left.
// New records fill them before the file grows.
func (m *Machine) FreeBytes() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return 0
	}
	return uint64(m.store.db.Stats().FreeAlloc)
}

// Hash flushes the state and returns the hash of all records, in hexadecimal, and its index.
// Replicas have the same hash at the same index. The error is the error of ctx, ErrClosed, or the
// error that was passed to MachineOptions.Fatal.
func (m *Machine) Hash(ctx context.Context) (index uint64, sum string, err error) {
	if err := m.flush(ctx); err != nil {
		return 0, "", err
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return 0, "", ErrClosed
	}
	durable := m.store.durable.Load()
	return durable.Applied, hex.EncodeToString(durable.Sum.bytes()), nil
}

// Chain returns a rolling hash over the index and bytes of all command entries, and the index of
// the last one. Replicas with the same log have the same hash.
func (m *Machine) Chain() (index uint64, sum [32]byte) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.pos.ChainIndex, m.pos.Chain
}

// Marks returns up to 64 marks of entries that were applied since the machine was opened, the
// oldest first. All replicas mark the same entries, so their marks can be compared.
func (m *Machine) Marks() []Mark {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.Clone(m.marks)
}

// Verify reads the whole state on disk. It waits for the check of the structure that Open began,
// and checks each record, the number of records and their hash. Entries can be applied meanwhile.
// The error is the error of ctx, ErrClosed, or ErrCorrupt, which is also passed to
// MachineOptions.Fatal.
func (m *Machine) Verify(ctx context.Context) error {
	select {
	case <-m.checkDone:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := m.failed(); err != nil {
		return err
	}
	_, stream, err := m.openStream()
	if err != nil {
		return err
	}
	defer stream.Close()
	// With this, the stream counts its records, and its last Read compares them with the meta
	// record.
	stream.counted = &totals{}
	buffer := make([]byte, streamBufferBytes)
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		_, err := stream.Read(buffer)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// Close flushes the state and releases the data folder. Shut raft down first. Further calls do
// nothing.
func (m *Machine) Close() error {
	m.mu.Lock()
	wasClosed := m.closed
	m.closed = true
	if !m.dirty { // without a last flush, nothing needs the check of the structure
		m.cancelCheck()
	}
	m.mu.Unlock()
	if wasClosed {
		return nil
	}
	close(m.stop) // the flusher writes the last generation, and ends
	m.stopped.Wait()
	m.applied.fail(ErrClosed)
	m.flushes.fail(ErrClosed)
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	return errors.Join(m.failed(), m.store.close(), m.received.discard())
}
