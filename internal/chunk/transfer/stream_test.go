package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk"
)

// store is the chunk store of a fake farm.
type store struct {
	mu       sync.Mutex
	chunks   map[chunk.Hash][]byte
	requests int
	largest  int // bytes of one request
}

func (s *store) put(_ context.Context, chunks []chunk.Chunk) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := 0
	for _, c := range chunks {
		s.chunks[chunk.HashOf(c.Bytes)], size = c.Bytes, size+len(c.Bytes)
	}
	s.requests, s.largest = s.requests+1, max(s.largest, size)
	return nil
}

func (s *store) get(_ context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := 0
	for _, h := range hashes {
		if b := s.chunks[h]; b != nil {
			have(h, b)
			size += len(b)
		}
	}
	s.requests, s.largest = s.requests+1, max(s.largest, size)
	return nil
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return b
}

// uploaded returns a store with the values, and their manifests.
func uploaded(t *testing.T, values ...[]byte) (*store, []*api.Manifest) {
	t.Helper()
	s := &store{chunks: map[chunk.Hash][]byte{}}
	u := NewUploader(t.Context(), s.put)
	var left int64
	u.Progress = func(n int64) { left -= n }
	var manifests []*api.Manifest
	for _, v := range values {
		m, err := u.Add(bytes.NewReader(v))
		if err != nil {
			t.Fatal(err)
		}
		manifests, left = append(manifests, m), left+int64(len(v))
	}
	if err := u.Flush(); err != nil || left != 0 {
		t.Fatalf("the progress lacks %d bytes; %v", left, err)
	}
	return s, manifests
}

func TestValuesTravelInFewSmallRequests(t *testing.T) {
	values := [][]byte{random(20 << 20), nil, make([]byte, 2<<20)}
	for i := range 3000 {
		values = append(values, fmt.Append(nil, i%2000))
	}
	s, manifests := uploaded(t, values...)
	r := NewReader(t.Context(), s.get, manifests...)
	defer r.Close()
	var left int64
	r.Progress = func(n int64) { left -= n }
	for i, want := range values {
		got, err := io.ReadAll(r)
		left += int64(len(want))
		if err != nil || !bytes.Equal(got, want) || left != 0 {
			t.Fatalf("value %d: %d bytes, want %d; %v", i, len(got), len(want), err)
		}
		r.Next()
	}
	if s.requests > 25 || s.largest > batchBytes+chunk.MaxBytes {
		t.Errorf("%d requests, the largest with %d bytes", s.requests, s.largest)
	}
}

func TestReaderGoesOnAfterAValueThatIsSkippedOrFaulty(t *testing.T) {
	s, m := uploaded(t, random(10<<20), []byte("gone"), []byte("short"), []byte("long"), []byte("fine"))
	delete(s.chunks, hashAt(m[1], 0))
	m[2].Size++
	m[3].Size--
	r := NewReader(t.Context(), s.get, m...)
	defer r.Close()
	if _, err := r.Read(make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	for i := 1; i <= 3; i++ {
		r.Next()
		if b, err := io.ReadAll(r); !errors.Is(err, chunk.ErrMismatch) {
			t.Errorf("value %d: %q, %v", i, b, err)
		}
	}
	r.Next()
	if b, err := io.ReadAll(r); string(b) != "fine" || err != nil {
		t.Errorf("%q, %v", b, err)
	}
}

func TestErrorsOfRequestsReachTheCaller(t *testing.T) {
	broken := errors.New("broken")
	u := NewUploader(t.Context(), func(context.Context, []chunk.Chunk) error { return broken })
	m, err := u.Add(bytes.NewReader([]byte("a")))
	if err != nil || !errors.Is(u.Flush(), broken) {
		t.Fatal("Flush has lost the error", err)
	}
	if _, err := u.Add(bytes.NewReader([]byte("b"))); !errors.Is(err, broken) {
		t.Errorf("Add after an error: %v", err)
	}
	r := NewReader(t.Context(), func(context.Context, []chunk.Hash, func(chunk.Hash, []byte)) error { return broken }, m)
	defer r.Close()
	if _, err := io.ReadAll(r); !errors.Is(err, broken) {
		t.Errorf("Read: %v", err)
	}
}
