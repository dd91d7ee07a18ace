package quietpipe

import (
	"context"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"
)

const childVariable = "QUIETPIPE_CHILD"

// TestMain runs the child before package testing can start a timer, which would wake the monitor.
func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == "" {
		os.Exit(m.Run())
	}
	r, w := NewPollingReader(3), NewWriter(4)
	answer := make([]byte, 1<<20)
	for request := []byte{0}; ; {
		if _, err := r.Read(request); err != nil {
			return
		}
		needPreemption()
		_, _ = w.Write(answer[:1<<request[0]])
		needPreemption()
	}
}

// needPreemption returns only if the runtime preempts a tight loop.
func needPreemption() {
	var done atomic.Bool
	go done.Store(true)
	for !done.Load() {
	}
}

// The pauses let the monitor of a child with one processor fall asleep: before the deadline of the
// reader, after it, and during a write.
func TestTightLoopIsPreemptedAfterAWait(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second) // the monitor wakes by itself after a minute
	defer cancel()
	theirRequests, requests := pipes(t)
	answers, theirAnswers := pipes(t)
	child := exec.CommandContext(ctx, os.Args[0])
	child.Env = append(os.Environ(), childVariable+"=1", "GOMAXPROCS=1")
	child.ExtraFiles = []*os.File{theirRequests.File, theirAnswers.File}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	_ = theirAnswers.Close()
	for _, pause := range []time.Duration{0, maxMonitorSleep / 2, maxMonitorSleep / 2, 4 * maxMonitorSleep} {
		for _, bits := range []byte{0, 20} {
			time.Sleep(pause)
			_, _ = requests.Write([]byte{bits})
			time.Sleep(pause)
			if _, err := io.ReadFull(answers, make([]byte, 1<<bits)); err != nil {
				t.Fatalf("after a pause of %v: %v", pause, err)
			}
		}
	}
	_ = requests.Close()
	if err := child.Wait(); err != nil {
		t.Error(err)
	}
}
