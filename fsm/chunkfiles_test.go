package fsm

import (
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A file is in use while the state has its chunk, in memory or on disk, and while a pin or a backup
// reads that state.
func TestUnusedChunkFiles(t *testing.T) {
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, m)
	index := uint64(0)
	apply := func(now int64, commands ...record.Command) {
		index++
		m.Apply(&raft.Log{Index: index, Term: 1, Data: EncodeEntry(now, commands)})
	}
	commands := []record.Command{&record.RaiseLevel{Level: since.ChunkFiles}, &record.FenceUploads{Below: 5}}
	var hashes []chunk.Hash
	for i := range 2*chunkFilesPerPage + 1 {
		hashes = append(hashes, chunk.Hash{byte(i >> 8), byte(i)})
		commands = append(commands, &record.Upload{Hash: hashes[i], FileBytes: 10, UploadIndex: 5})
	}
	wantUnused := func(when string, want int) {
		t.Helper()
		if unused, lowWaterMark := m.UnusedChunkFiles(hashes); len(unused) != want || lowWaterMark != 5 {
			t.Fatalf("%s: %d files are unused, want %d; the fence is %d", when, len(unused), want, lowWaterMark)
		}
	}
	apply(1, commands...)
	wantUnused("in memory", 0)
	var listed []chunk.Hash
	err := m.EachChunkFile(func(page []chunk.Hash) error {
		listed = append(listed, page...)
		return nil
	})
	if err != nil || !slices.Equal(listed, hashes) {
		t.Fatalf("%d of %d chunks are listed: %v", len(listed), len(hashes), err)
	}

	expiry := int64(1)
	for name, keep := range map[string]func() (release func()){
		"the disk": func() func() { return func() { mustHash(t, m) } },
		"a pin": func() func() {
			m.Pin()
			return func() {
				m.overlay.SweepPins(&m.mu)
				m.overlay.SweepPins(&m.mu)
			}
		},
		"a backup": func() func() {
			h, backup, err := m.OpenBackup(t.Context())
			if err != nil || h.Bytes < int64(10*len(hashes)) {
				t.Fatal(h, err)
			}
			if _, err := io.Copy(io.Discard, backup); err == nil {
				t.Error("a backup without its files has no error")
			}
			return func() { backup.Close() }
		},
	} {
		apply(expiry, commands...)
		mustHash(t, m)
		release := keep()
		expiry += record.UploadLease
		apply(expiry, &record.Tick{})
		if name != "the disk" {
			mustHash(t, m)
		}
		wantUnused("with "+name, 0)
		release()
		wantUnused("without "+name, len(hashes))
	}
}
