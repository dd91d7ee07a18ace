package scheduler

import (
	"testing"

	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestChunkInAFile(t *testing.T) {
	s := mustLoad(plainRecords{})
	h, other := chunk.Hash{1}, chunk.Hash{2}
	for i, step := range []struct {
		command record.Command
		want    record.Code
	}{
		{&record.RaiseLevel{Level: since.ChunkFiles - 1}, record.OK},
		{&record.Upload{Hash: h, FileBytes: 100, UploadIndex: 7}, record.Invalid},
		{&record.FenceUploads{Below: 7}, record.Invalid},
		{&record.RaiseLevel{Level: since.ChunkFiles}, record.OK},
		{&record.FenceUploads{Below: 7}, record.OK},
		{&record.FenceUploads{Below: 3}, record.Duplicate},
		{&record.Upload{Hash: other, FileBytes: 100, UploadIndex: 6}, record.Stale},
		{&record.Upload{Hash: other, FileBytes: chunk.MaxBytes + 1, UploadIndex: 7}, record.Limit},
		{&record.Upload{Hash: h, FileBytes: 100, UploadIndex: 7}, record.OK},
		{&record.SetFull{Reason: "no space"}, record.OK},
		{&record.Upload{Hash: other, FileBytes: 100, UploadIndex: 7}, record.Limit},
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
	s.Advance(record.UploadLease)
	if s.ChunkFileSize(h) != 0 || !s.Needed(h) || s.UploadLowWaterMark() != 7 {
		t.Errorf("after the lease the file has %d bytes, and the fence is %d", s.ChunkFileSize(h), s.UploadLowWaterMark())
	}
}

func TestLongChunksNeedTheirLevel(t *testing.T) {
	for _, c := range []struct {
		level, size uint64
		want        record.Code
	}{
		{chunk.LongLevel - 1, 512<<10 + 1, record.Limit},
		{chunk.LongLevel, 2 << 20, record.OK},
		{chunk.LongLevel, 2<<20 + 1, record.Limit},
	} {
		s := mustLoad(plainRecords{})
		s.Step(&record.RaiseLevel{Level: c.level})
		if r := s.Step(&record.Upload{FileBytes: c.size}); r.Code != c.want {
			t.Errorf("level %d, %d bytes: %+v", c.level, c.size, r)
		}
	}
}
