package consensus

import (
	"errors"
	"math"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	_ "farm/internal/testutil/seeds"
)

// The sizes agree with the store after any sequence of writes, cuts, conflicts and restarts.
func TestSizedLogKnowsItsBytes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := inMemory{InmemStore: raft.NewInmemStore()}
		state, needed := &raft.SnapshotMeta{Term: 1}, uint64(math.MaxUint64)
		var l *sizedLog
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		restart := func(t *rapid.T) {
			var err error
			l, err = openSizedLog(s, state, rapid.Uint64Range(0, 5000).Draw(t, "keep"))
			must(err)
			l.oldestNeeded = func() uint64 { return needed }
		}
		restart(t)
		t.Repeat(map[string]func(*rapid.T){
			"restart": restart,
			"store": func(t *rapid.T) {
				_, last := l.bounds()
				must(l.StoreLogs(entriesOfSize(last+1, last+rapid.Uint64Range(1, 5).Draw(t, "entries"), rapid.IntRange(0, 1000).Draw(t, "size"))))
			},
			"snapshot": func(t *rapid.T) {
				_, last := l.bounds()
				state.Index = rapid.Uint64Range(state.Index, last+3).Draw(t, "index")
				must(l.cut(state.Index))
			},
			"compact": func(t *rapid.T) {
				base, last := l.bounds()
				state.Index, needed = last, rapid.Uint64Range(1, last+1).Draw(t, "needed")
				to := rapid.Uint64Range(0, max(last, 1)-1).Draw(t, "to")
				must(l.DeleteRange(base+1, to))
				if got, _ := l.bounds(); got != max(base, min(to, needed-1)) {
					t.Fatalf("the log begins after %d", got)
				}
			},
			"conflict": func(t *rapid.T) {
				if _, last := l.bounds(); last > state.Index {
					must(l.DeleteRange(rapid.Uint64Range(state.Index+1, last).Draw(t, "from"), last))
				}
			},
			"": func(t *rapid.T) {
				base, last := l.bounds()
				if base > state.Index || last < state.Index {
					t.Fatalf("the log has the entries after %d up to %d, and the state ends with %d", base, last, state.Index)
				}
				bytes := uint64(0)
				for i := last + 3; i > 0; i-- {
					var e raft.Log
					if err := s.GetLog(i, &e); (err == nil) != (base < i && i <= last) {
						t.Fatalf("entry %d, in a log after %d up to %d: %v", i, base, last, err)
					} else if err != nil {
						continue
					}
					bytes += sizeOf(&e)
					if l.bytesBetween(i-1, last) != bytes || l.indexBeforeNewest(bytes) != i-1 || l.indexBeforeNewest(bytes-1) != i {
						t.Fatalf("from entry %d on: %d bytes, want %d; they follow entry %d", i, l.bytesBetween(i-1, last), bytes, l.indexBeforeNewest(bytes))
					}
				}
			},
		})
	})
}

// inMemory is a store without a disk.
type inMemory struct{ *raft.InmemStore }

func (inMemory) IsMonotonic() bool { return false }
func (inMemory) Close() error      { return nil }

// Entries from the time before a snapshot may never have been committed. Earlier releases leave
// them before a gap, and a crash leaves them up to the index of the snapshot.
func TestStartDeletesEntriesThatASnapshotReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		more  []*raft.Log
		state raft.SnapshotMeta
		first uint64
	}{
		"gap":        {entriesOfSize(21, 30, 1), raft.SnapshotMeta{Index: 25, Term: 1}, 21},
		"other term": {entriesOfSize(11, 30, 1), raft.SnapshotMeta{Index: 25, Term: 2}, 26},
		"same term":  {entriesOfSize(11, 30, 1), raft.SnapshotMeta{Index: 25, Term: 1}, 1},
	} {
		g, _ := openGuarded(t, t.TempDir(), LogStoreBoltDB)
		err := errors.Join(g.StoreLogs(entriesOfSize(1, 10, 1)), g.StoreLogs(c.more))
		_, opened := openSizedLog(g, &c.state, keptBytes)
		if first, _ := g.FirstIndex(); errors.Join(err, opened) != nil || first != c.first {
			t.Errorf("%s: the log begins with entry %d, want %d; %v, %v", name, first, c.first, err, opened)
		}
	}
}
