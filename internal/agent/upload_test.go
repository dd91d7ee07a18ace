package agent

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// request is a call of a ChunkStore that waits for the test's answer.
type request struct {
	chunks []chunk.Chunk
	hashes []chunk.Hash
	have   func(chunk.Hash, []byte)
	answer chan error
}

type manualStore chan request

func (s manualStore) ask(ctx context.Context, q request) error {
	q.answer = make(chan error, 1)
	select {
	case s <- q:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-q.answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s manualStore) Put(ctx context.Context, _ string, chunks []chunk.Chunk) error {
	return s.ask(ctx, request{chunks: chunks})
}

func (s manualStore) Get(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	return s.ask(ctx, request{hashes: hashes, have: have})
}

// uploadRig runs attempts that create files.
type uploadRig struct {
	*rig
	leader   *stream
	store    manualStore
	released atomic.Int32
}

func newUploadRig(t *testing.T, drainTimeout time.Duration) *uploadRig {
	r := &uploadRig{store: make(manualStore)}
	r.rig = newRig(t, func(c *Config) { c.Chunks, c.DrainTimeout = r.store, drainTimeout })
	r.leader = r.run(r.manual("k"))
	return r
}

// create runs an attempt whose bundle should have size bytes.
func (r *uploadRig) create(task, content string, size int) {
	r.t.Helper()
	r.leader.say(assign(task, "k"))
	r.expect("start " + task + " as k")
	report := success(task)
	report.Files, report.Release = io.NewSectionReader(strings.NewReader(content), 0, int64(size)), func() { r.released.Add(1) }
	r.do(func() { r.Finish(r.started[task], report) })
}

// expectPut returns the next upload, which must have these contents.
func (r *uploadRig) expectPut(contents ...string) request {
	r.t.Helper()
	q := soon(r.t, r.store)
	if !slices.EqualFunc(q.chunks, contents, func(c chunk.Chunk, s string) bool { return string(c.Bytes) == s }) {
		r.t.Fatalf("an upload of %d chunks, want %q", len(q.chunks), contents)
	}
	return q
}

func TestFilesAreUploadedBeforeTheReportAndAgainIfTheyAreLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newUploadRig(t, 0)
		r.create("a", "files", 5)
		r.expectPut("files").answer <- errors.New("no leader")
		q := r.expectPut("files")
		r.leader.awaitReports()
		q.answer <- nil
		want := chunk.HashOf([]byte("files"))
		if m := r.leader.awaitReports("a")[0].Files; m.GetSize() != 5 || !bytes.Equal(m.Hashes, want[:]) {
			t.Fatalf("the report names %v", m)
		}

		r.leader.broken <- io.ErrUnexpectedEOF
		next, _ := r.accept()
		next.say(welcome())
		next.awaitReports("a")
		next.say(&api.Instruction{Do: &api.Instruction_Missing{Missing: &api.AttemptRef{Task: "a", Attempt: 1}}})
		r.expectPut("files").answer <- nil
		if m := next.awaitReports("a", "a")[1].Files; !bytes.Equal(m.GetHashes(), want[:]) || r.released.Load() != 0 {
			t.Fatalf("the second report names %v, after %d releases", m, r.released.Load())
		}
		next.say(settle("a"))
		eventually(t, "the release", func() bool { return r.released.Load() == 1 })
	})
}

func TestSmallBundlesTravelInTheirReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newUploadRig(t, 0)
		w := welcome()
		w.GetWelcome().BundleBytes = 5
		r.leader.say(w)
		r.create("a", "files", 5)
		want := chunk.HashOf([]byte("files"))
		if c := r.leader.awaitReports("a")[0]; string(c.Bundle) != "files" || !bytes.Equal(c.Files.GetHashes(), want[:]) {
			t.Fatalf("the report is %v", c)
		}
		r.leader.say(&api.Instruction{Do: &api.Instruction_Missing{Missing: &api.AttemptRef{Task: "a", Attempt: 1}}})
		r.expectPut("files").answer <- nil
		r.leader.awaitReports("a", "a")

		r.create("b", "larger", 6)
		r.expectPut("larger").answer <- nil
		if c := r.leader.awaitReports("a", "a", "b")[2]; c.Bundle != nil {
			t.Errorf("the report is %v", c)
		}
	})
}

func TestCancelledTaskDoesNotWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newUploadRig(t, 0)
		r.create("a", "A", 1)
		a := r.expectPut("A")
		r.create("b", "B", 1)
		b := r.expectPut("B")
		r.leader.say(stop("a"), stop("b"))
		synctest.Wait()
		a.answer <- errors.New("no room")
		r.leader.awaitReturns("a")
		b.answer <- nil
		r.leader.awaitReports("b")
	})
}

func TestSmallUploadsShareRequestsAndPassALargeOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newUploadRig(t, 0)
		r.create("large", strings.Repeat("x", attempts.SmallUploadBytes+1), attempts.SmallUploadBytes+1)
		large := soon(t, r.store)
		r.create("a", "A", 1)
		a := r.expectPut("A")
		r.create("b", "B", 1)
		b := r.expectPut("B")
		for _, task := range []string{"c", "d", "e"} {
			r.create(task, task, 1)
		}
		r.leader.say(void("d"))
		eventually(t, "the release", func() bool { return r.released.Load() == 1 })
		a.answer <- nil
		r.expectPut("c", "e").answer <- nil
		r.leader.awaitReports("a", "c", "e")
		b.answer <- nil

		r.leader.say(void("large"))
		eventually(t, "the release", func() bool { return r.released.Load() == 2 })
		large.answer <- nil
		r.create("next", strings.Repeat("y", attempts.SmallUploadBytes+1), attempts.SmallUploadBytes+1)
		if q := soon(t, r.store); q.chunks[0].Bytes[0] != 'y' {
			t.Error("the upload of a voided attempt has continued")
		}
		r.leader.say(void("next"), settle("a"), settle("c"), settle("e"))
		r.leader.awaitReports("a", "c", "e", "b")
		r.leader.say(settle("b"))
	})
}

func TestAttemptWithUnreadableFilesIsReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newUploadRig(t, 0)
		r.create("a", "cut", 10)
		r.leader.awaitReturns("a")
		r.leader.awaitReports()
	})
}

func TestDrainingWaitsForFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newUploadRig(t, time.Hour)
		r.create("a", "A", 1)
		q := r.expectPut("A")
		r.cancel()
		r.leader.await("draining", func(m *api.FromWorker) bool { return m.Draining })
		q.answer <- nil
		r.leader.awaitReports("a")
		r.leader.say(settle("a"))
		if err := soon(t, r.ended); err != nil {
			t.Fatal(err)
		}
		r.leader.awaitReturns()
	})
}

func TestDownloadWaitsForTheFarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := make(manualStore)
		r := newRig(t, func(c *Config) { c.Chunks = store })
		want := append(make([]byte, chunk.MaxBytes), "end"...)
		m, chunks := chunk.Split(want)
		download := func(ctx context.Context) <-chan error {
			done := make(chan error, 1)
			go func() {
				value := r.Download(ctx, transfer.EncodeManifest(&m))
				defer value.Close()
				got, err := io.ReadAll(value)
				if err == nil && !bytes.Equal(got, want) {
					err = errors.New("other bytes")
				}
				done <- err
			}()
			return done
		}
		done := download(t.Context())
		q := soon(t, store)
		q.have(chunks[0].Hash, chunks[0].Bytes)
		q.answer <- errors.New("the connection broke")
		q = soon(t, store)
		if !slices.Equal(q.hashes, m.Chunks[1:]) {
			t.Fatalf("a request for %d chunks", len(q.hashes))
		}
		q.have(chunks[1].Hash, chunks[1].Bytes)
		q.answer <- nil
		if err := soon(t, done); err != nil {
			t.Fatal(err)
		}

		done = download(t.Context())
		soon(t, store).answer <- nil // the leader lacks the chunks
		if err := soon(t, done); !errors.Is(err, chunk.ErrMismatch) {
			t.Errorf("without the chunks: %v", err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		done = download(ctx)
		soon(t, store).answer <- errors.New("no leader")
		cancel()
		if err := soon(t, done); !errors.Is(err, context.Canceled) {
			t.Errorf("after cancel: %v", err)
		}
	})
}
