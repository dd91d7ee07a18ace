package consensus

import (
	"bytes"
	"errors"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"farm/fsm"
	"farm/internal/chunk"
	"farm/internal/testutil/faketime"
	"farm/scheduler/record"
)

// testKept replaces keptBytes in these tests, and a leader then holds testHeld.
const (
	testKept = 256 << 10
	testHeld = heldFactor * testKept
)

func openMachine(t *testing.T) *fsm.Machine {
	t.Helper()
	m, err := fsm.Open(fsm.MachineOptions{Dir: t.TempDir(), Logger: testLogger(), Fatal: func(err error) { t.Error(err) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// useMachine gives a node farm's own state machine, and a short log.
func useMachine(c *Config, m *fsm.Machine, kind string) {
	c.FSM, c.Snapshots, c.NewEntry, c.LogStore = m, m.Snapshots(), fsm.NewEntry, kind
	c.Results = func(response any) []Result { return make([]Result, len(response.(*fsm.Response).Results)) }
	c.MaxEntryBytes, c.hooks.keptBytes = 1<<20, testKept
}

func newMachineCluster(t *testing.T, n int, kind string, space func() (free, reserve uint64)) *cluster {
	var machines []*fsm.Machine
	for range n {
		machines = append(machines, openMachine(t)) // they close after the nodes
	}
	return newFakeCluster(t, n, func(i int, c *Config) {
		useMachine(c, machines[i], kind)
		c.Space = space
	})
}

func (m *member) machine() *fsm.Machine { return m.config.FSM.(*fsm.Machine) }

// upload returns a command that stores a chunk. If it is repeated, the state does not grow.
func upload(size int, content byte) *record.Upload {
	b := bytes.Repeat([]byte{content}, size)
	return &record.Upload{Hash: chunk.HashOf(b), Bytes: b}
}

// write adds entries of a size to the log, and then lets the leader flush its state and cut its
// log.
func (m *member) write(t *testing.T, entries, size int) {
	t.Helper()
	cmd := upload(size, 1).AppendTo(nil)
	for range entries {
		if _, err := m.Propose(withTimeout(t), cmd); err != nil {
			t.Fatal(err)
		}
	}
	m.flushAndCut(t)
}

func (m *member) flushAndCut(t *testing.T) {
	t.Helper()
	_, _, err := m.machine().Hash(withTimeout(t))
	if err := errors.Join(err, m.cutLog()); err != nil {
		t.Fatal(err)
	}
}

// storedBytes returns the size of the entries that the store contains.
func (m *member) storedBytes(t *testing.T) uint64 {
	t.Helper()
	m.log.cutting.Lock()
	defer m.log.cutting.Unlock()
	first, err := m.guarded.FirstIndex()
	if base, _ := m.log.bounds(); err != nil || first != base+1 {
		t.Fatalf("the store begins with entry %d (%v), but the log after entry %d", first, err, base)
	}
	return m.log.bytesBetween(0, math.MaxUint64)
}

func TestLimitsOfTheLog(t *testing.T) {
	const mib, plenty = 1 << 20, 1 << 50
	for _, c := range []struct{ state, spare, keep, hold uint64 }{
		{80 * mib, plenty, 64 * mib, 256 * mib},
		{4000 * mib, plenty, 1000 * mib, 4000 * mib},
		{4000 * mib, 100 * mib, 25 * mib, 50 * mib},
		{80 * mib, 0, 4 * mib, 32 * mib},
	} {
		if got := limitsFor(keptBytes, c.state, c.spare); got != (logLimits{c.keep, c.hold}) {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestLogIsCutByBytes(t *testing.T) {
	forEachStoreInFakeTime(t, func(t *testing.T, kind string) {
		const size = 8 << 10
		var free atomic.Uint64
		free.Store(1 << 40)
		c := newMachineCluster(t, 1, kind, func() (uint64, uint64) { return free.Load(), 1 << 30 })
		m := c.leader()
		for range 3 {
			m.write(t, 50, size)
			if got := m.storedBytes(t); got < testKept-2*size || got > testKept+testKept/minCutDivisor {
				t.Fatalf("the log has %d bytes, want about %d", got, testKept)
			}
		}
		free.Store(1 << 20)
		eventually(t, "a short log on a full disk", func() bool { return m.storedBytes(t) <= testKept/minKeptDivisor })

		_, want := m.machine().Chain()
		if err := m.Shutdown(); err != nil {
			t.Fatal(err)
		}
		left := filepath.Join(m.config.Dir, spoolPrefix+"1")
		if err := os.WriteFile(left, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		c.start(m)
		c.elect(m)
		if _, got := m.machine().Chain(); got != want {
			t.Error("the state has changed in the restart")
		}
		if _, err := os.Stat(left); err == nil {
			t.Error("the file of a transfer remains after a restart")
		}
		m.write(t, 1, size)
	})
}

func TestBoltFileShrinks(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		m := newMachineCluster(t, 1, LogStoreBoltDB, nil).leader()
		s := m.folder.store.(*boltStore)
		func() {
			m.log.cutting.Lock() // lets the file grow
			defer m.log.cutting.Unlock()
			for cmd := upload(chunk.MaxBytes, 1).AppendTo(nil); s.fileBytes() <= boltFactor*testKept+boltSlack; {
				if _, err := m.Propose(withTimeout(t), cmd); err != nil {
					t.Fatal(err)
				}
			}
		}()
		term := m.Stats().Term
		eventually(t, "a small file", func() bool {
			m.write(t, 1, 10)
			return s.fileBytes() <= 2*maxBoltCopy
		})
		if got, err := m.guarded.GetUint64(currentTermKey); err != nil || got != term {
			t.Errorf("the stored term is %d, %v, want %d", got, err, term)
		}
	})
}

// behindTheLog returns a cluster with a follower that needs a snapshot. The leader's first snapshot
// has begun, and its data moves when the test calls resume.
func behindTheLog(t *testing.T, kind string) (leader, follower *member, snapshots *atomic.Int32, resume func()) {
	c := newMachineCluster(t, 3, kind, nil)
	leader = c.leader()
	follower, snapshots = c.others(leader)[0], &atomic.Int32{}
	leader.write(t, 1, 10)
	c.net.isolate(follower.config.ID, true)
	resumed := make(chan struct{})
	leader.link.mu.Lock()
	leader.link.onSnapshot = func() {
		snapshots.Add(1)
		select {
		case <-resumed:
		case <-t.Context().Done():
		}
	}
	leader.link.mu.Unlock()
	eventually(t, "a log without the follower's next entry", func() bool {
		leader.write(t, 8, testKept/8)
		base, _ := leader.log.bounds()
		return base > follower.Stats().LastLogIndex
	})
	c.net.isolate(follower.config.ID, false)
	eventually(t, "a snapshot", func() bool { return snapshots.Load() > 0 })
	return leader, follower, snapshots, func() { close(resumed) }
}

func awaitSameLog(t *testing.T, a, b *member) {
	t.Helper()
	eventually(t, "the follower to catch up", func() bool {
		_, x := a.machine().Chain()
		_, y := b.machine().Chain()
		return x == y
	})
}

func spools(m *member) []string {
	files, _ := filepath.Glob(filepath.Join(m.config.Dir, spoolPrefix+"*"))
	return files
}

// More bytes than the log keeps are written while a snapshot travels. The follower needs only that
// snapshot, and afterwards the leader's log is short again.
func TestFollowerCatchesUpDuringLargeWrites(t *testing.T) {
	forEachStoreInFakeTime(t, func(t *testing.T, kind string) {
		leader, follower, snapshots, resume := behindTheLog(t, kind)
		leader.write(t, 24, testKept/8)
		eventually(t, "the snapshot to move to a file", func() bool {
			return len(spools(leader)) == 1 && leader.outbound.snapshotReceivers()[0].snapshot.unread.Load() == 0
		})
		resume()
		leader.write(t, 4, testKept/8)
		awaitSameLog(t, leader, follower)
		if n := snapshots.Load(); n != 1 {
			t.Errorf("the follower needed %d snapshots", n)
		}
		eventually(t, "a short log", func() bool {
			leader.flushAndCut(t)
			return leader.storedBytes(t) <= testKept+testKept/minCutDivisor && len(spools(leader)) == 0
		})
	})
}

// A follower that stands still during a snapshot cannot fill the disk of the leader.
func TestLeaderGivesUpASnapshot(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		leader, follower, snapshots, resume := behindTheLog(t, LogStoreWAL)
		for range 4 {
			leader.write(t, 4, testHeld/8)
			if got := leader.storedBytes(t); got > testHeld+testKept {
				t.Fatalf("the log has %d bytes, want at most %d", got, testHeld+testKept)
			}
		}
		if files := spools(leader); len(files) > 0 {
			t.Errorf("the snapshot remains in %v", files)
		}
		resume()
		awaitSameLog(t, leader, follower)
		if n := snapshots.Load(); n != 2 {
			t.Errorf("the leader began %d snapshots, want 2", n)
		}
	})
}
