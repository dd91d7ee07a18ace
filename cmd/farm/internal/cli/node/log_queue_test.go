package node

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"farm/cmd/farm/internal/view/console"
)

// stalledPipe accepts nothing until open is closed.
type stalledPipe struct {
	open chan struct{}
	got  bytes.Buffer
}

func (p *stalledPipe) Write(b []byte) (int, error) {
	<-p.open
	return p.got.Write(b)
}

func TestStalledReaderDoesNotStopTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipe := &stalledPipe{open: make(chan struct{})}
		o, streams := logOptions{logLevel: "info", logFormat: "json"}, &console.Streams{Err: pipe}
		log, err := o.logger("worker", streams)
		if err != nil {
			t.Fatal(err)
		}
		const lines = 30
		began := time.Now()
		for i := range lines {
			log.Info("long", "number", i, "text", strings.Repeat("x", maxQueuedBytes/10))
		}
		if took := time.Since(began); took != lineWait {
			t.Errorf("the lines have taken %v", took)
		}
		log.With("a", 1).Error("first error")
		if took := time.Since(began); took != lineWait+flushWait {
			t.Errorf("the lines and an error have taken %v", took)
		}
		log.Error("second error")
		o.endLog(streams)
		fmt.Fprintln(streams.Err, "last message")
		if took := time.Since(began); took != lineWait+flushWait {
			t.Errorf("the end has come after %v", took)
		}

		close(pipe.open)
		synctest.Wait()
		got := strings.Split(pipe.got.String(), "\n")
		want := []string{`"number":8,`, `because its reader was too slow","lines":21}`, "first error", "second error", "last message", ""}
		if len(got) != 8+len(want) {
			t.Fatalf("the reader has got %d lines", len(got))
		}
		for i, part := range want {
			if !strings.Contains(got[8+i], part) {
				t.Errorf("line %d lacks %q: %.200s", 8+i, part, got[8+i])
			}
		}
	})
}

func TestQueueReportsLinesThatWereDroppedLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipe, dropped := &stalledPipe{open: make(chan struct{})}, 0
		q := &lineQueue{to: pipe, onDropped: func(lines int) { dropped += lines }}
		for range 3 {
			q.Write(make([]byte, maxQueuedBytes))
		}
		close(pipe.open)
		q.flush()
		if dropped != 2 || pipe.got.Len() != maxQueuedBytes {
			t.Errorf("%d lines were dropped, and %d bytes written", dropped, pipe.got.Len())
		}
	})
}
