package main

import (
	"context"
	"os"
	"syscall"
	"time"

	"farm/cmd/farm/internal/cli/cmdline"
)

// sameSignalWithin is the time in which further signals count as copies of the first one. The
// program timeout, for example, sends its signal to the process and then to the whole process
// group.
const sameSignalWithin = 250 * time.Millisecond

// watchSignals cancels ctx at the first signal, and returns at a signal that comes while the
// command is already ending. It skips the signals that the command handles itself.
func watchSignals(ctx context.Context, cancel context.CancelCauseFunc, signals <-chan os.Signal, handled func(os.Signal) bool) {
	var cancelledAt time.Time
	for sig := range signals {
		switch {
		case handled(sig), time.Since(cancelledAt) < sameSignalWithin:
			continue
		case ctx.Err() != nil:
			return
		case sig == syscall.SIGTERM:
			cancel(cmdline.ErrTerminated)
		default:
			cancel(cmdline.ErrInterrupted)
		}
		cancelledAt = time.Now()
	}
}
