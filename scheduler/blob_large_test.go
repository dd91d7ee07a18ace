package scheduler

import (
	"bytes"
	"slices"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
)

// repeatedValue uploads the chunks of a value of a size, which repeats one chunk of a length.
func repeatedValue(s *State, size, length uint64) *chunk.Manifest {
	m := &chunk.Manifest{Size: size}
	for _, part := range [][2]uint64{{length, size / length}, {size % length, min(size%length, 1)}} {
		b := bytes.Repeat([]byte{1}, int(part[0]))
		s.Step(&record.Upload{Hash: chunk.HashOf(b), Bytes: b})
		m.Chunks = append(m.Chunks, slices.Repeat([]chunk.Hash{chunk.HashOf(b)}, int(part[1]))...)
	}
	return m
}

func TestSizeOfBundlesByLevel(t *testing.T) {
	uses := map[string]func(s *State, m *chunk.Manifest) record.Code{
		"input": func(s *State, m *chunk.Manifest) record.Code {
			return s.Step(&record.Submit{ID: "t", Kind: record.Run, Options: workOptions(kinds.Command, &record.Attachments{Input: m})}).Code
		},
		"shared": func(s *State, m *chunk.Manifest) record.Code {
			return s.Step(&record.OpenJob{ID: "j", Work: string(kinds.Command), Attached: &record.Attachments{Shared: m}}).Code
		},
		"output": func(s *State, m *chunk.Manifest) record.Code {
			s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything})
			s.Step(&record.Submit{ID: "t", Kind: record.Run, Options: workOptions(kinds.Command, nil)})
			s.Step(&record.Complete{Task: "t", Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Success, Files: m})
			if s.Task("t").State == record.Succeeded {
				return record.OK
			}
			code, _ := s.Task("t").Refusal()
			return code
		},
	}
	for _, c := range []struct {
		level, size, length uint64
		want                record.Code
	}{
		{4, 1<<30 + 32<<20, chunk.MinBytes, record.OK},
		{4, 1<<30 + 32<<20 + 1, chunk.MaxBytes, record.Limit},
		{5, 16<<30 + 32<<20, chunk.MaxBytes, record.OK},
		{5, 16<<30 + 32<<20 + 1, chunk.MaxBytes, record.Limit},
		{5, 16 << 30, 2 * chunk.MinBytes, record.Invalid},
	} {
		for name, use := range uses {
			s := newSecuredState(t).state
			s.Step(&record.RaiseLevel{Level: c.level})
			if got := use(s, repeatedValue(s, c.size, c.length)); got != c.want {
				t.Errorf("%s files, %+v: %v", name, c, got)
			}
		}
	}
}

// One uploader can send the largest bundle, and the next chunk does not end the lease of its first
// one.
func TestRoomForUploadsByLevel(t *testing.T) {
	for level, want := range map[uint64]record.Code{4: record.Limit, 5: record.OK} {
		for _, owner := range []string{"client", "w"} {
			s := mustLoad(plainRecords{})
			s.Step(&record.RaiseLevel{Level: level})
			s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
			first := chunk.Hash{1}
			s.blobs.Chunks.AddLease(&blobs.Lease{Hash: first, Owner: owner, Until: record.UploadLease, Size: record.MaxLargeBundle})
			got := s.Step(&record.Upload{Owner: owner, Bytes: make([]byte, chunk.MaxBytes)}).Code
			if !s.Renewable(first) {
				got = record.Limit
			}
			if got != want {
				t.Errorf("level %d, %s: %v", level, owner, got)
			}
		}
	}
}

func TestLargeSharedFilesDisplaceNoSpare(t *testing.T) {
	s := newSecuredState(t).state
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	for _, size := range []uint64{100, record.MaxSpareBytes + 1} {
		s.Advance(s.Clock + 1)
		o := workOptions(kinds.Command, &record.Attachments{Shared: repeatedValue(s, size, chunk.MaxBytes)})
		for _, c := range []record.Command{&record.Submit{ID: "a", Kind: record.Run, Options: o}, &record.Cancel{ID: "a"}, &record.RemoveTask{ID: "a"}} {
			if r := s.Step(c); r.Code != record.OK {
				t.Fatalf("%T: %v", c, r)
			}
		}
	}
	if _, spares := s.blobs.Files.Spares(); spares != 100 || s.blobs.Files.Bytes() != 0 {
		t.Errorf("%d bytes of spares, and %d of files", spares, s.blobs.Files.Bytes())
	}
}
