package fsm

import (
	"bytes"
	"math"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"farm/fsm/overlay"
	"farm/internal/chunk"
	"farm/internal/testutil/tier"
	"farm/scheduler/record"
)

// chunkRig is a machine that gets random chunks.
type chunkRig struct {
	*Machine
	random *rand.ChaCha8
}

func newChunkRig(t *testing.T, level uint64, flushEvery time.Duration) chunkRig {
	r := chunkRig{mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: flushEvery}), rand.NewChaCha8([32]byte{})}
	r.Apply(r.entry(&record.RaiseLevel{Level: level}))
	return r
}

func (r chunkRig) entry(cmds ...record.Command) *raft.Log {
	return &raft.Log{Index: r.Applied() + 1, Term: 1, Data: EncodeEntry(1, cmds)}
}

func (r chunkRig) uploads(n, size int) (cmds []record.Command) {
	for range n {
		b := make([]byte, size)
		_, _ = r.random.Read(b) // never fails
		cmds = append(cmds, &record.Upload{Hash: chunk.HashOf(b), Bytes: b})
	}
	return cmds
}

// period applies n small chunks, and waits for the next periodic flush.
func (r chunkRig) period(n int) {
	r.Apply(r.entry(r.uploads(n, 4200)...))
	time.Sleep(defaultFlushEvery)
	synctest.Wait()
}

// Only bbolt allocates memory for a large chunk.
func TestBudgetOfLargeChunks(t *testing.T) {
	tier.NoRace(t, "sync.Pool drops memory at random there")
	const n = 2
	r := newChunkRig(t, record.NewestLevel, time.Hour)
	defer mustClose(t, r.Machine)
	least := math.Inf(1) // other goroutines and empty pools only add
	for range 12 {
		entry := r.entry(r.uploads(n, chunk.MaxBytes)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r.Apply(entry)
		mustHash(t, r.Machine)
		runtime.ReadMemStats(&after)
		least = min(least, float64(after.TotalAlloc-before.TotalAlloc)/(n*chunk.MaxBytes))
	}
	if least > 1.25 {
		t.Errorf("each byte allocates %.2f bytes", least)
	}
}

// Reads and the state file cannot tell a value in two pieces from a whole one.
func TestJoinedValuesAreRecords(t *testing.T) {
	st := emptyStore(t)
	o := overlay.New(storedRecords{st})
	rest := bytes.Repeat([]byte{2}, chunk.MinBytes)
	want := map[string][]byte{"p/kept": append([]byte{1}, rest...), "p/replaced": {3}, "p/deleted": nil}
	for key := range want {
		o.PutJoined(key, 1, rest)
	}
	o.Put("p/replaced", []byte{3})
	o.Delete("p/deleted")
	if err := st.commit(position{Level: ownBucketLevel}, o.Current, func() {}); err != nil {
		t.Fatal(err)
	}
	for key, value := range want {
		if !bytes.Equal(o.Get(key), value) || !bytes.Equal(st.get(key), value) {
			t.Errorf("record %s is wrong", key)
		}
	}
	whole := emptyStore(t)
	commitAt(t, whole, ownBucketLevel, want)
	if whole.durable.Load().totals != st.durable.Load().totals {
		t.Error("the hash of the state differs")
	}
}

func TestBudgetOfSmallChunks(t *testing.T) {
	if os.Getpagesize() != 4096 {
		t.Skip("the budget applies to pages of 4 KiB")
	}
	synctest.Test(t, func(t *testing.T) {
		const periods, each, budget = maxSkippedFlushes + 1, 50, 7 << 10
		r := newChunkRig(t, delayLevel, 0)
		defer mustClose(t, r.Machine)
		for range periods {
			r.period(each)
		}
		if r.Flushed() != r.Applied() {
			t.Error("chunks delay the flush for too long")
		}
		if written := r.store.db.Stats().TxStats.PageAlloc / (periods * each); written > budget {
			t.Errorf("a file of 4 KiB writes %d bytes of the state file, but the budget is %d", written, budget)
		}
	})
}

// After each period the state file knows the last applied entry, whether it contains the entry or
// not.
func TestSkippedFlushRecordsItsEntry(t *testing.T) {
	for _, c := range []struct {
		level           uint64
		lastChunks      int
		flushed, logged uint64
	}{{delayLevel, busyChunks, 0, 3}, {delayLevel, busyChunks - 1, 3, 2}, {delayLevel - 1, busyChunks, 3, 0}} {
		synctest.Test(t, func(t *testing.T) {
			r := newChunkRig(t, c.level, 0)
			r.period(busyChunks)
			r.period(c.lastChunks)
			crash(t, r.Machine)
			m := mustOpen(t, r.opts)
			defer mustClose(t, m)
			if logged := m.Snapshots().(*snapshots).Logged(); m.Flushed() != c.flushed || logged != c.logged {
				t.Errorf("%+v: the file contains entry %d, and knows entry %d", c, m.Flushed(), logged)
			}
		})
	}
}

// Only the changes of the last period count, and lasting load delays a flush by a limited time.
func TestManyObjectsSkipFlushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newChunkRig(t, delayLevel, 0)
		defer mustClose(t, r.Machine)
		submitted := 0
		period := func(tasks int, flushes bool) {
			t.Helper()
			var cmds []record.Command
			for range tasks {
				submitted++
				id := "t" + strconv.Itoa(submitted) // a live task would get its record only in the flush
				cmds = append(cmds, &record.Submit{ID: id, Kind: record.Run}, &record.Cancel{ID: id})
			}
			r.Apply(r.entry(cmds...))
			time.Sleep(defaultFlushEvery)
			synctest.Wait()
			known := max(r.Flushed(), r.Snapshots().(*snapshots).Logged())
			if (r.Flushed() == r.Applied()) != flushes || known != r.Applied() {
				t.Fatalf("after entry %d the file contains entry %d, and knows entry %d", r.Applied(), r.Flushed(), known)
			}
		}
		changeObjects := func() {
			var cmds []record.Command
			for i := range busyRecords {
				submitted++
				id := "t" + strconv.Itoa(submitted)
				patch := record.Delta{Put: []record.Item{{Key: "n", Value: []byte(id)}}}
				cmds = append(cmds, &record.Submit{ID: id, Namespace: "o" + strconv.Itoa(i), Kind: record.Patch, Body: patch.Encode()})
			}
			r.Apply(r.entry(cmds...))
		}
		period(busyRecords, true) // tasks alone
		changeObjects()
		period(1, false)
		period(1, true)
		changeObjects()
		for range maxSkippedFlushes {
			period(busyRecords, false)
		}
		period(busyRecords, true)
	})
}
