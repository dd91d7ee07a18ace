package main

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"farm/cmd/farm/internal/cli/cmdline"
)

func TestCopyOfASignalLetsTheCommandCleanUp(t *testing.T) {
	for s, want := range map[os.Signal]error{syscall.SIGTERM: cmdline.ErrTerminated, os.Interrupt: cmdline.ErrInterrupted} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			signals := make(chan os.Signal, 2)
			defer close(signals)
			var exited atomic.Bool
			go func() {
				watchSignals(ctx, cancel, signals, func(os.Signal) bool { return false })
				exited.Store(true)
			}()
			signals <- s
			signals <- s
			time.Sleep(sameSignalWithin) // on the clock of synctest
			if cause := context.Cause(ctx); exited.Load() || !errors.Is(cause, want) {
				t.Fatalf("%v twice at once: exited %v, cause %v; want only the cause %v", s, exited.Load(), cause, want)
			}
			signals <- s
			synctest.Wait()
			if !exited.Load() {
				t.Errorf("%v: a later signal does not end the process", s)
			}
		})
	}
}
