package scheduler

import (
	"bytes"
	"slices"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
)

// repeatedValue uploads the chunks of a value of a size, which repeats one chunk of a length.
func repeatedValue(s *State, size, length uint64) *chunk.Manifest {
	m := &chunk.Manifest{Size: size}
	for _, part := range [][2]uint64{{length, size / length}, {size % length, min(size%length, 1)}} {
		b := bytes.Repeat([]byte{1}, int(part[0]))
		s.Step(&Upload{Hash: chunk.HashOf(b), Bytes: b})
		m.Chunks = append(m.Chunks, slices.Repeat([]chunk.Hash{chunk.HashOf(b)}, int(part[1]))...)
	}
	return m
}

func TestSizeOfBundlesByLevel(t *testing.T) {
	uses := map[string]func(s *State, m *chunk.Manifest) Code{
		"input": func(s *State, m *chunk.Manifest) Code {
			return s.Step(&Submit{ID: "t", Kind: Run, Options: workOptions(kinds.Command, &Attachments{Input: m})}).Code
		},
		"shared": func(s *State, m *chunk.Manifest) Code {
			return s.Step(&OpenJob{ID: "j", Work: string(kinds.Command), Attached: &Attachments{Shared: m}}).Code
		},
		"output": func(s *State, m *chunk.Manifest) Code {
			s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything})
			s.Step(&Submit{ID: "t", Kind: Run, Options: workOptions(kinds.Command, nil)})
			s.Step(&Complete{Task: "t", Attempt: 1, Worker: "w", Incarnation: 1, Status: Success, Files: m})
			if s.Task("t").State == Succeeded {
				return OK
			}
			code, _ := s.Task("t").Refusal()
			return code
		},
	}
	for _, c := range []struct {
		level, size, length uint64
		want                Code
	}{
		{4, 1<<30 + 32<<20, chunk.MinBytes, OK},
		{4, 1<<30 + 32<<20 + 1, chunk.MaxBytes, Limit},
		{5, 16<<30 + 32<<20, chunk.MaxBytes, OK},
		{5, 16<<30 + 32<<20 + 1, chunk.MaxBytes, Limit},
		{5, 16 << 30, 2 * chunk.MinBytes, Invalid},
	} {
		for name, use := range uses {
			s := newSecuredState(t).state
			s.Step(&RaiseLevel{c.level})
			if got := use(s, repeatedValue(s, c.size, c.length)); got != c.want {
				t.Errorf("%s files, %+v: %v", name, c, got)
			}
		}
	}
}

// One uploader can send the largest bundle, and the next chunk does not end the lease of its first one.
func TestRoomForUploadsByLevel(t *testing.T) {
	for level, want := range map[uint64]Code{4: Limit, 5: OK} {
		for _, owner := range []string{"client", "w"} {
			s := mustLoad(plainRecords{})
			s.Step(&RaiseLevel{level})
			s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
			first := chunk.Hash{1}
			s.blobs.chunks.addLease(&lease{hash: first, owner: owner, until: UploadLease, size: maxLargeBundle})
			got := s.Step(&Upload{Owner: owner, Bytes: make([]byte, chunk.MaxBytes)}).Code
			if !s.Renewable(first) {
				got = Limit
			}
			if got != want {
				t.Errorf("level %d, %s: %v", level, owner, got)
			}
		}
	}
}

func TestLargeSharedFilesDisplaceNoSpare(t *testing.T) {
	s := newSecuredState(t).state
	s.Step(&RaiseLevel{NewestLevel})
	for _, size := range []uint64{100, maxSpareBytes + 1} {
		s.Advance(s.Clock + 1)
		o := workOptions(kinds.Command, &Attachments{Shared: repeatedValue(s, size, chunk.MaxBytes)})
		for _, c := range []Command{&Submit{ID: "a", Kind: Run, Options: o}, &Cancel{"a"}, &RemoveTask{"a"}} {
			if r := s.Step(c); r.Code != OK {
				t.Fatalf("%T: %v", c, r)
			}
		}
	}
	if f := &s.blobs.files; f.spareBytes != 100 || f.bytes != 0 {
		t.Errorf("%d bytes of spares, and %d of files", f.spareBytes, f.bytes)
	}
}
