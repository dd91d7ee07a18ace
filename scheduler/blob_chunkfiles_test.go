package scheduler

import (
	"testing"

	"farm/internal/chunk"
)

func TestChunkInAFile(t *testing.T) {
	s := mustLoad(plainRecords{})
	h, other := chunk.Hash{1}, chunk.Hash{2}
	for i, step := range []struct {
		command Command
		want    Code
	}{
		{&RaiseLevel{ChunkFiles - 1}, OK},
		{&Upload{Hash: h, FileBytes: 100, Ticket: 7}, Invalid},
		{&FenceUploads{Below: 7}, Invalid},
		{&RaiseLevel{ChunkFiles}, OK},
		{&FenceUploads{Below: 7}, OK},
		{&FenceUploads{Below: 3}, Duplicate},
		{&Upload{Hash: other, FileBytes: 100, Ticket: 6}, Stale},
		{&Upload{Hash: other, FileBytes: chunk.MaxBytes + 1, Ticket: 7}, Limit},
		{&Upload{Hash: h, FileBytes: 100, Ticket: 7}, OK},
		{&SetFull{"no space"}, OK},
		{&Upload{Hash: other, FileBytes: 100, Ticket: 7}, Limit},
	} {
		if r := s.Step(step.command); r.Code != step.want {
			t.Fatalf("step %d: %v, want %v", i, r, step.want)
		}
		s = mustLoad(s.settled())
	}
	if _, leased := s.Uploads(); leased != 100 || s.ChunkFileSize(h) != 100 || s.Needed(h) || !s.Needed(other) {
		t.Errorf("the state has %d bytes in a file, and %d with a lease", s.ChunkFileSize(h), leased)
	}
	if err := s.CheckRecords(func() error { return nil }); err != nil {
		t.Error(err)
	}
	s.Advance(UploadLease)
	if s.ChunkFileSize(h) != 0 || !s.Needed(h) || s.UploadFence() != 7 {
		t.Errorf("after the lease the file has %d bytes, and the fence is %d", s.ChunkFileSize(h), s.UploadFence())
	}
}

func TestLongChunksNeedTheirLevel(t *testing.T) {
	for _, c := range []struct {
		level, size uint64
		want        Code
	}{
		{chunk.LongLevel - 1, 512<<10 + 1, Limit},
		{chunk.LongLevel, 2 << 20, OK},
		{chunk.LongLevel, 2<<20 + 1, Limit},
	} {
		s := mustLoad(plainRecords{})
		s.Step(&RaiseLevel{c.level})
		if r := s.Step(&Upload{FileBytes: c.size}); r.Code != c.want {
			t.Errorf("level %d, %d bytes: %+v", c.level, c.size, r)
		}
	}
}
