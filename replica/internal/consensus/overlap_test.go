package consensus

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"farm/internal/testutil/faketime"
	"farm/replica/internal/logtypes"
)

// hold makes further writes of entries wait until release is called.
func (f *faultyStore) hold() (release func()) {
	hang := make(chan struct{})
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hang = hang
	return sync.OnceFunc(func() { close(hang) })
}

// Followers store a command while the leader's disk is still busy with it, but nobody applies it
// before that disk has it.
func TestLeaderWritesBesideFollowers(t *testing.T) {
	for _, pipelines := range []bool{true, false} {
		t.Run(fmt.Sprint("pipelines=", pipelines), func(t *testing.T) {
			faketime.Test(t, func(t *testing.T) {
				disk := &faultyStore{}
				c := &cluster{t: t, net: &network{cut: map[raft.ServerID]bool{}}}
				t.Cleanup(c.stop)
				var servers []logtypes.Server
				for i := range 2 { // the leader's copy is necessary for a majority
					m := &member{config: testConfig(t, fmt.Sprint("n", i)), link: &link{noPipeline: !pipelines}}
					if i == 0 {
						m.config.hooks.store = func(s store) store { disk.store = s; return disk }
					}
					c.start(m)
					c.members, servers = append(c.members, m), append(servers, logtypes.Server{ID: m.config.ID, Address: m.Address()})
				}
				leader, follower := c.members[0], c.members[1]
				if err := errors.Join(leader.Bootstrap(servers), follower.Bootstrap(servers)); err != nil {
					t.Fatal(err)
				}
				c.elect(leader)
				c.propose(1, 1)
				c.agree(1)

				release := disk.hold()
				defer release()
				index, answer := leader.raft.LastIndex()+1, make(chan error, 1)
				if err := leader.ProposeAsync(toyCommand(2, 1), func(_ Result, err error) { answer <- err }); err != nil {
					t.Fatal(err)
				}
				eventually(t, "the follower to confirm the entry", func() bool { return leader.raft.CommitIndex() == index })
				for range 5 { // most of these messages have a commit index
					heard := follower.raft.LastContact()
					eventually(t, "another message", func() bool { return follower.raft.LastContact().After(heard) })
				}
				if got := follower.raft.CommitIndex(); got >= index {
					t.Errorf("the follower has the commit index %d, but entry %d is only on its own disk", got, index)
				}
				if total, _ := leader.toy.read(); total != 1 || len(answer) > 0 {
					t.Errorf("the leader has the total %d and %d answers before its write has ended", total, len(answer))
				}
				release()
				if err := <-answer; err != nil {
					t.Fatal(err)
				}
				c.agree(2)
			})
		})
	}
}

// inmemStore is a store without a disk.
type inmemStore struct{ *raft.InmemStore }

func (inmemStore) IsMonotonic() bool { return true }
func (inmemStore) Close() error      { return nil }

func newTestOverlap(replicates bool) (*overlap, *faultyStore) {
	disk := &faultyStore{store: inmemStore{raft.NewInmemStore()}}
	return &overlap{guardedStore: newGuardedStore(disk, time.Hour), replicates: func() bool { return replicates }, spawn: func(f func()) { go f() }}, disk
}

func TestUsesOfTheDiskWaitForTheWrite(t *testing.T) {
	for name, use := range map[string]func(*overlap) error{
		"next entry":  func(o *overlap) error { return o.StoreLog(&raft.Log{Index: 2}) },
		"term":        func(o *overlap) error { return o.SetUint64([]byte("term"), 2) },
		"vote":        func(o *overlap) error { return o.Set([]byte("vote"), []byte("n1")) },
		"read":        func(o *overlap) error { return o.GetLog(1, &raft.Log{}) },
		"delete":      func(o *overlap) error { return o.DeleteRange(1, 1) },
		"first index": func(o *overlap) error { _, err := o.FirstIndex(); return err },
		"last index":  func(o *overlap) error { _, err := o.LastIndex(); return err },
	} {
		for _, failure := range []error{nil, errors.New("input/output error")} {
			synctest.Test(t, func(t *testing.T) {
				o, disk := newTestOverlap(true)
				disk.err = failure
				release := disk.hold()
				defer release()
				if err := o.StoreLog(&raft.Log{Index: 1}); err != nil {
					t.Fatal(err)
				}
				used := make(chan error, 1)
				go func() { used <- use(o) }()
				synctest.Wait()
				if len(used) > 0 {
					t.Errorf("%s: it has not waited for the write", name)
				}
				release()
				if err := <-used; !errors.Is(err, failure) {
					t.Errorf("%s: got %v, want %v", name, err, failure)
				}
			})
		}
	}
}

func TestOnlyCommandsOfALeaderAreWrittenInTheBackground(t *testing.T) {
	for _, c := range []struct {
		kind       raft.LogType
		replicates bool
	}{{raft.LogCommand, false}, {raft.LogConfiguration, true}, {raft.LogNoop, true}, {raft.LogBarrier, true}} {
		synctest.Test(t, func(t *testing.T) {
			o, disk := newTestOverlap(c.replicates)
			defer disk.hold()()
			var returned atomic.Bool
			go func() {
				_ = o.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2, Type: c.kind}})
				returned.Store(true)
			}()
			synctest.Wait()
			if returned.Load() {
				t.Errorf("%+v: StoreLogs has returned before the end of the write", c)
			}
		})
	}
}

func TestFailedWriteIsNeverCommitted(t *testing.T) {
	o, disk := newTestOverlap(true)
	disk.err = errors.New("input/output error")
	entry := &raft.Log{Index: 7, Data: toyEntry(0, 1, toyCommand(1, 1))}
	if err := o.StoreLog(entry); err != nil {
		t.Fatal(err)
	}
	state := &toy{seen: map[uint64]toyResult{}}
	if r := (overlapFSM{state, o}).Apply(entry); r != nil || state.batches.Load() > 0 {
		t.Errorf("the entry was applied, with the response %v", r)
	}
	if got := o.capToDurable(7); got != 6 {
		t.Errorf("followers get the commit index %d, want 6", got)
	}
}
