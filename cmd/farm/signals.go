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

// followSignals cancels ctx at the first signal, and returns at a signal that comes while the
// command is already ending. It skips the signals that the command handles itself.
func followSignals(ctx context.Context, cancel context.CancelCauseFunc, signals <-chan os.Signal, handled func(os.Signal) bool) {
	var first time.Time
	for s := range signals {
		switch {
		case handled(s), time.Since(first) < sameSignalWithin:
			continue
		case ctx.Err() != nil:
			return
		case s == syscall.SIGTERM:
			cancel(cmdline.ErrTerminated)
		default:
			cancel(cmdline.ErrInterrupted)
		}
		first = time.Now()
	}
}
