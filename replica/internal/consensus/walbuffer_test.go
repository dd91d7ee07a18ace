package consensus

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

func TestFullSegmentsKeepNoBuffer(t *testing.T) {
	const entries, size = 48, 1 << 20
	s, err := openWAL(t.TempDir(), size, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	data := func(index uint64) []byte { return bytes.Repeat([]byte{byte(index)}, size) }
	before := live()
	for index := uint64(1); index <= entries; index++ {
		if err := s.StoreLog(&raft.Log{Index: index, Term: 1, Data: data(index)}); err != nil {
			t.Fatal(err)
		}
	}
	if grown := live() - before; grown > entries*size/2 {
		t.Errorf("a log of %d MiB keeps %d MiB in memory", entries*size>>20, grown>>20)
	}
	for index := uint64(1); index <= entries; index++ {
		var l raft.Log
		if err := s.GetLog(index, &l); err != nil || !bytes.Equal(l.Data, data(index)) {
			t.Fatalf("entry %d has changed: %v", index, err)
		}
	}
}
