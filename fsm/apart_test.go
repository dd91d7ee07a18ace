package fsm

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"farm/fsm/overlay"
	"farm/internal/chunk"
)

func emptyStore(t *testing.T) *store {
	st, err := openStore(filepath.Join(t.TempDir(), stateFile), checkAtOnceBytes, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	st.db.NoSync = true
	t.Cleanup(func() { st.close() })
	return st
}

// commitAt writes records at a feature level. It returns the bytes of the written pages, and the
// number of reports of progress.
func commitAt(t *testing.T, st *store, level uint64, records map[string][]byte) (written int64, reports int) {
	g := overlay.NewGeneration(nil)
	for key, value := range records {
		g.Put(key, value)
	}
	before := st.db.Stats().TxStats.PageAlloc
	if err := st.commit(position{Level: level}, g, func() { reports++ }); err != nil {
		t.Fatal(err)
	}
	st.closeReaders()
	return st.db.Stats().TxStats.PageAlloc - before, reports
}

// A change of a chunk does not write its large neighbours again, and a large removal shows its
// progress.
func TestChunksAreStoredApart(t *testing.T) {
	const n = 32
	st := emptyStore(t)
	large, tiny, removed := map[string][]byte{}, map[string][]byte{}, map[string][]byte{}
	for i := range n {
		key := fmt.Sprintf("p/%02d", i)
		large[key], tiny[key+"a"] = make([]byte, chunk.MaxBytes), []byte{1}
		if i%2 == 0 {
			removed[key] = nil
		}
	}
	commitAt(t, st, ownBucketLevel, large)
	if written, _ := commitAt(t, st, ownBucketLevel, tiny); written > chunk.MaxBytes {
		t.Errorf("%d tiny chunks have written %d bytes", n, written)
	}
	if written, reports := commitAt(t, st, ownBucketLevel, removed); written > chunk.MaxBytes || reports != n/2*chunk.MaxBytes/progressBytes {
		t.Errorf("the removal has written %d bytes, with %d reports", written, reports)
	}
}

// Reads and snapshots do not depend on the level at which a chunk was written.
func TestChunksApartAreRecords(t *testing.T) {
	rnd, st, want := rand.New(rand.NewPCG(1, 2)), emptyStore(t), map[string][]byte{}
	for round := range 40 {
		changes := map[string][]byte{}
		for range 8 {
			value := [][]byte{nil, {byte(round)}, bytes.Repeat([]byte{byte(round % 2)}, ownBucketBytes-crcBytes-1+rnd.IntN(3))}[rnd.IntN(3)]
			changes[fmt.Sprint([]string{"p/", "p/", "t/"}[rnd.IntN(3)], rnd.IntN(12))] = value
		}
		commitAt(t, st, ownBucketLevel-1+uint64(min(round/10, 1)), changes)
		for key, value := range changes {
			want[key] = value
			if value == nil {
				delete(want, key)
			}
		}
		from, err := st.openStream()
		if err != nil {
			t.Fatal(err)
		}
		snapshot, err := io.ReadAll(from)
		from.Close()
		if err != nil {
			t.Fatal(err)
		}
		if round%5 == 0 {
			st = emptyStore(t)
			if st.fill(newSnapshotReader(bytes.NewReader(snapshot)), nil) != nil {
				t.Fatalf("round %d: the snapshot is invalid", round)
			}
		}
		found := 0
		st.scan("", "", func(key string, value func() []byte) bool {
			found++
			if !bytes.Equal(value(), want[key]) || !bytes.Equal(st.get(key), want[key]) {
				t.Fatalf("round %d: record %s is wrong", round, key)
			}
			return true
		})
		if found != len(want) {
			t.Fatalf("round %d: %d records instead of %d", round, found, len(want))
		}
	}
}
