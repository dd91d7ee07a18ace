package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/worker/internal/outcome"
)

// memoryParts implements Parts in memory. Calls wait while their gate is shut.
type memoryParts struct {
	mu       sync.Mutex
	chunks   map[chunk.Hash][]byte
	puts     int
	failures int // number of calls that fail before one succeeds
	shutPut  chan struct{}
	shutGet  chan struct{}
}

func newMemoryParts() *memoryParts { return &memoryParts{chunks: map[chunk.Hash][]byte{}} }

func (s *memoryParts) enter(ctx context.Context, gate *chan struct{}) error {
	s.mu.Lock()
	shut := *gate
	s.mu.Unlock()
	if shut != nil {
		select {
		case <-shut:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failures > 0 {
		s.failures--
		return errors.New("no leader")
	}
	return nil
}

func (s *memoryParts) Put(ctx context.Context, owner string, chunks []chunk.Chunk) error {
	if err := s.enter(ctx, &s.shutPut); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.puts++
	for _, p := range chunks {
		s.chunks[p.Hash] = bytes.Clone(p.Bytes)
	}
	if owner != "w1" {
		return errors.New("wrong owner")
	}
	return nil
}

func (s *memoryParts) Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	if err := s.enter(ctx, &s.shutGet); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range hashes {
		if b := s.chunks[h]; b != nil {
			have(h, b)
		}
	}
	return nil
}

// value returns the value of an item in a report, joined from its chunks.
func (s *memoryParts) value(t *testing.T, c *api.Complete, key string) []byte {
	t.Helper()
	for _, it := range c.Put {
		if it.Key == key {
			if it.Parts == nil || it.Value != nil {
				t.Fatalf("%s is not in chunks", key)
			}
			m, err := transfer.DecodeManifest(it.Parts)
			if err != nil {
				t.Fatal(err)
			}
			b, err := transfer.AssembleIfFits(*m, 1<<30, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
				return s.Get(context.Background(), hashes, have)
			})
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
	}
	t.Fatalf("no %s in the report of %s", key, c.Task)
	return nil
}

// inChunks stores the chunks of a value, and returns an item that refers to
// them.
func (s *memoryParts) inChunks(key string, value []byte) *api.Item {
	m, chunks := chunk.Split(value)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range chunks {
		s.chunks[p.Hash] = p.Bytes
	}
	return &api.Item{Key: key, Parts: transfer.EncodeManifest(&m)}
}

func startLarge(t *testing.T, s *memoryParts, change func(*Setup)) *leader {
	return start(t, func(c *Setup) {
		c.Parts = s
		if change != nil {
			change(c)
		}
	})
}

func (l *leader) reports() (tasks []string) {
	for _, c := range l.soFar().completes {
		tasks = append(tasks, c.Task)
	}
	return tasks
}

// TestLargeDelta checks that the chunks of a large value are uploaded before the report
// that refers to them. Later reports of the same namespace wait for it, and those of other
// namespaces do not.
func TestLargeDelta(t *testing.T) {
	s := newMemoryParts()
	gate := make(chan struct{})
	s.shutPut, s.failures = gate, 2
	l := startLarge(t, s, nil)
	l.send(
		l.inNamespace("s", 1, "a", "grow x 1000000", loadOf(0, 0)),
		l.inNamespace("s", 1, "b", "append y 1", nil),
		l.inNamespace("s", 1, "c", "grow z 600000\nappend y 2", nil),
		l.inNamespace("s", 1, "d", "append y 3", nil),
		l.inNamespace("t", 1, "e", "append y 1", loadOf(0, 0)),
	)
	l.report("e", 1)
	l.awaitStats("all attempts to finish", func(s Stats) bool { return s.Unsettled == 5 })
	if got := l.reports(); !slices.Equal(got, []string{"e"}) {
		t.Errorf("reported before its parts were there: %v", got)
	}
	close(gate)
	l.report("d", 1)
	if got := l.reports(); !slices.Equal(got, []string{"e", "a", "b", "c", "d"}) {
		t.Errorf("in the order %v", got)
	}
	if got := s.value(t, l.report("a", 1), "v/x"); !bytes.Equal(got, pseudoRandomBytes(1000000)) {
		t.Errorf("%d bytes came", len(got))
	}
	if c := l.report("d", 1); c.Base != 3 || changedItem(c, "v/y") != "123" {
		t.Errorf("%v", c)
	}
	if s.puts != 2 {
		t.Errorf("parts were brought %d times", s.puts)
	}
}

// TestMissingChunks checks that the worker uploads lost chunks again, and repeats the
// report and those after it.
func TestMissingChunks(t *testing.T) {
	s := newMemoryParts()
	l := startLarge(t, s, nil)
	l.send(l.inNamespace("s", 1, "a", "grow x 1000000", loadOf(0, 0)))
	l.report("a", 1)
	s.mu.Lock()
	clear(s.chunks)
	s.mu.Unlock()
	l.send(&api.Instruction{Do: &api.Instruction_Missing{Missing: &api.AttemptRef{Task: "a", Attempt: 1}}})
	l.await("the report again", func() bool { return len(l.completes) == 2 })
	if got := s.value(t, l.soFar().completes[1], "v/x"); len(got) != 1000000 {
		t.Errorf("%d bytes came again", len(got))
	}
	l.send(settled("a", 1))
	l.awaitStats("answers to all reports", func(s Stats) bool { return s.Unsettled == 0 })
	l.send(&api.Instruction{Do: &api.Instruction_Missing{Missing: &api.AttemptRef{Task: "a", Attempt: 1}}}) // too late, so it has no effect
	l.send(l.inNamespace("s", 1, "b", "append y 1", nil))
	l.report("b", 1)
}

// TestNewLeaderDuringUpload checks that a new leader receives the reports whose chunks are
// uploaded, and no others.
func TestNewLeaderDuringUpload(t *testing.T) {
	s := newMemoryParts()
	gate := make(chan struct{})
	s.shutPut = gate
	l := startLarge(t, s, nil)
	l.send(l.inNamespace("s", 1, "a", "append y 1", loadOf(0, 0)), l.inNamespace("s", 1, "b", "grow x 1000000", nil), l.inNamespace("s", 1, "c", "append y 2", nil))
	l.report("a", 1)
	l.awaitStats("all attempts to finish", func(s Stats) bool { return s.Unsettled == 3 })
	l.disconnect(false)
	l.await("a new stream", func() bool { return len(l.hellos) == 2 })
	l.await("the first report again", func() bool { return len(l.completes) == 2 })
	if got := l.reports(); !slices.Equal(got, []string{"a", "a"}) {
		t.Errorf("told %v", got)
	}
	close(gate)
	l.report("c", 1)
	if got := l.reports(); !slices.Equal(got, []string{"a", "a", "b", "c"}) {
		t.Errorf("told %v", got)
	}
}

// TestVoidedDuringUpload checks that the upload for a voided report ends, and that its
// memory is released.
func TestVoidedDuringUpload(t *testing.T) {
	s := newMemoryParts()
	gate := make(chan struct{})
	s.shutPut = gate
	l := startLarge(t, s, func(c *Setup) { c.Limits.UnsettledBytes = 3 << 20 })
	l.send(l.inNamespace("s", 1, "a", "grow x 2000000", loadOf(0, 0)))
	l.awaitStats("the attempt to finish", func(s Stats) bool { return s.Unsettled == 1 })
	l.send(voided("a", 1), l.inNamespace("s", 2, "b", "grow x 2000000", loadOf(0, 0)))
	l.awaitStats("the next attempt to finish", func(s Stats) bool { return s.Unsettled == 1 && s.Succeeded == 2 })
	close(gate)
	l.report("b", 1)
	if got := l.reports(); !slices.Equal(got, []string{"b"}) {
		t.Errorf("told %v", got)
	}
}

// TestLargeLoad checks that attempts in a namespace wait until its large values are
// fetched.
func TestLargeLoad(t *testing.T) {
	s := newMemoryParts()
	gate := make(chan struct{})
	s.shutGet, s.failures = gate, 2
	l := startLarge(t, s, nil)
	l.onReport = settleReport
	load := loadOf(3, 0, "v/y", "small")
	load.Items = append(load.Items, s.inChunks("v/x", []byte(strings.Repeat("x", 700_000))))
	l.send(l.inNamespace("s", 1, "a", "append x 1", load), l.inNamespace("t", 1, "b", "append y 1", loadOf(0, 0)))
	l.report("b", 1)
	if got := l.soFar().began; len(got) > 0 && slices.ContainsFunc(got, func(r *api.AttemptRef) bool { return r.Task == "a" }) {
		t.Error("it began without its values")
	}
	close(gate)
	if got := s.value(t, l.report("a", 1), "v/x"); string(got) != strings.Repeat("x", 700_000)+"1" {
		t.Errorf("%d bytes", len(got))
	}
	// The child that holds the namespace also receives a large value that changed
	// elsewhere.
	later := loadOf(5, 4)
	later.Items = append(later.Items, s.inChunks("v/x", []byte(strings.Repeat("z", 600_000))))
	l.send(l.inNamespace("s", 1, "c", "append x 2\nappend y !", later))
	c := l.report("c", 1)
	if got := s.value(t, c, "v/x"); string(got) != strings.Repeat("z", 600_000)+"2" || changedItem(c, "v/y") != "small!" {
		t.Errorf("%d bytes, %v", len(got), changedItem(c, "v/y"))
	}
	if st := l.w.Stats(); st.Updated != 1 {
		t.Errorf("loaded anew: %+v", st)
	}
}

// TestVoidedDuringFetch checks that the worker removes a namespace if its attempts are
// voided before its large values have arrived.
func TestVoidedDuringFetch(t *testing.T) {
	s := newMemoryParts()
	gate := make(chan struct{})
	s.shutGet = gate
	l := startLarge(t, s, nil)
	load := loadOf(3, 0)
	load.Items = append(load.Items, s.inChunks("v/x", make([]byte, 700_000)), s.inChunks("v/y", make([]byte, 600_000)))
	l.send(l.inNamespace("s", 1, "a", "append x 1", load))
	l.awaitStats("the attempt to wait", func(s Stats) bool { return s.Waiting == 1 })
	l.send(voided("a", 1))
	l.awaitStats("the attempt to disappear", func(s Stats) bool { return s.Waiting == 0 })
	close(gate)
	l.awaitStats("the namespace to be gone", func(s Stats) bool { return s.Namespaces == 0 && s.NamespaceBytes == 0 })
	l.await("the message that the namespace was removed", func() bool { return slices.Contains(l.forgot, "s") })
}

// TestResponseMemory checks that responses wait in their children while they exceed the
// memory for responses.
func TestResponseMemory(t *testing.T) {
	s := newMemoryParts()
	l := startLarge(t, s, func(c *Setup) { c.Limits.UnsettledBytes = 3 << 20 })
	l.send(l.inNamespace("s", 1, "a", "grow x 2000000", loadOf(0, 0)), l.inNamespace("t", 1, "b", "grow x 2000000", loadOf(0, 0)))
	l.await("one report", func() bool { return len(l.completes) == 1 })
	first := l.soFar().completes[0]
	if st := l.w.Stats(); st.Running != 1 || st.Unsettled != 1 {
		t.Errorf("both answers were taken: %+v", st)
	}
	l.send(settled(first.Task, 1))
	l.await("the other report", func() bool { return len(l.completes) == 2 })
	l.send(settled(l.soFar().completes[1].Task, 1))
	l.awaitStats("answers to all reports", func(s Stats) bool { return s.Unsettled == 0 })
	if free := l.w.cells.Budget.Free(); free != 3<<20 {
		t.Errorf("%d bytes of room are free", free)
	}
}

// TestDeltaLimit checks that an attempt fails if its changes exceed the limit, and succeeds
// if they just fit. The limit of a worker without Parts is lower.
func TestDeltaLimit(t *testing.T) {
	s := newMemoryParts()
	for _, c := range []struct {
		parts Parts
		limit int64
	}{{s, 2 << 20}, {nil, maxDeltaWithoutParts}} {
		l := start(t, func(cfg *Setup) {
			cfg.Parts = c.parts
			cfg.Limits.DeltaBytes = 2 << 20
		})
		l.onReport = settleReport
		l.send(l.inNamespace("s", 1, "a", fmt.Sprintf("grow x %d", c.limit-3), loadOf(0, 0)), l.inNamespace("s", 1, "b", fmt.Sprintf("grow x %d", c.limit-2), nil))
		if r := l.report("a", 1); r.Ending != api.Ending_SUCCESS {
			t.Errorf("at the limit: %v", r.Outcome.Error)
		}
		if r := l.report("b", 1); r.Ending != api.Ending_FAILURE || r.Outcome.Error.Kind != outcome.Limit || !strings.Contains(r.Outcome.Error.Message, fmt.Sprintf("%d bytes is over the limit of %d", c.limit+1, c.limit)) {
			t.Errorf("over the limit: %v", r.Outcome.Error)
		}
	}
	l := start(t, nil)
	load := loadOf(1, 0)
	load.Items = append(load.Items, s.inChunks("v/x", make([]byte, 700_000)))
	l.send(l.inNamespace("s", 1, "a", "append x 1", load))
	l.awaitReturn("a")
}

// TestDrainDuringUpload checks that a worker finishes its uploads before it ends.
func TestDrainDuringUpload(t *testing.T) {
	s := newMemoryParts()
	gate := make(chan struct{})
	s.shutPut = gate
	l := startLarge(t, s, func(c *Setup) { c.Limits.DrainTimeout = testTimeout })
	l.onReport = settleReport
	l.send(l.inNamespace("s", 1, "a", "grow x 1000000", loadOf(0, 0)))
	l.awaitStats("the attempt to finish", func(s Stats) bool { return s.Unsettled == 1 })
	ended := make(chan struct{})
	go func() { l.end(); close(ended) }()
	l.await("the message that the worker drains", func() bool { return l.draining })
	close(gate)
	<-ended
	l.report("a", 1)
}
