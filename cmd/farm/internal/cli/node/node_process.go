package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"farm/internal/base/process"
	"farm/internal/credential"
)

// OwnProcess is the key of a context value that main sets. It permits a command to change its whole
// process, which a command that runs inside a test must not do.
type OwnProcess struct{}

// prepareProcess adapts the process to a node or worker, and returns an error for each setting that
// the system has refused. To set the timer slack, it may execute the program again, so it must come
// before anything reads a file that may be a pipe.
func prepareProcess(ctx context.Context) (refused []error) {
	if ctx.Value(OwnProcess{}) == nil {
		return nil
	}
	signal.Ignore(syscall.SIGHUP) // unlike a handler, this survives the exec
	if err := process.SetTimerSlack(process.NodeTimerSlack); err != nil {
		refused = append(refused, fmt.Errorf("timers stay precise, so the process uses more CPU time: %w", err))
	}
	if err := process.PreventCoreDumps(); err != nil {
		refused = append(refused, fmt.Errorf("a core dump can contain keys: %w", err))
	}
	return refused
}

// logHangups logs each SIGHUP until ctx ends. Log rotation and certificate hooks send it to
// services.
func logHangups(ctx context.Context, verb string, log *slog.Logger) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for {
			select {
			case <-hangups:
				log.Info("this " + verb + " ignores SIGHUP: restart it to apply new settings")
			case <-ctx.Done():
				return
			}
		}
	}()
}

// concealingWriter removes the secrets of tokens from messages and from lines of a log. An error
// repeats a wrong value, and a token can be the value of any setting by mistake.
type concealingWriter struct{ w io.Writer }

func (c concealingWriter) Write(line []byte) (int, error) {
	if _, err := c.w.Write(credential.Conceal(line)); err != nil {
		return 0, err
	}
	return len(line), nil
}
