package consensus

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// newLogger returns an hclog logger that passes messages of at least the given level on to log.
func newLogger(log *slog.Logger, least slog.Leveler) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	l.RegisterSink(sink{log, least})
	return l
}

type sink struct {
	log   *slog.Logger
	least slog.Leveler
}

func (s sink) Accept(name string, level hclog.Level, msg string, args ...any) {
	to := slogLevel(level)
	if to < s.least.Level() || !s.log.Enabled(context.Background(), to) {
		return
	}
	for i, a := range args {
		switch a := a.(type) {
		case hclog.Format: // a format string and its arguments
			if len(a) > 0 {
				args[i] = fmt.Sprintf(fmt.Sprint(a[0]), a[1:]...)
			}
		case fmt.Stringer, raft.Server: // keeps the value a string in JSON logs
			args[i] = fmt.Sprintf("%+v", a)
		case string:
			// Rename raft's key "time", which slog already puts into each line.
			if i%2 == 0 && a == slog.TimeKey {
				args[i] = "duration"
			}
		}
	}
	s.log.Log(context.Background(), to, "raft: "+msg, args...)
}

func slogLevel(l hclog.Level) slog.Level {
	switch l {
	case hclog.Trace, hclog.Debug:
		return slog.LevelDebug
	case hclog.Warn, hclog.Error:
		// raft logs an error for each message to a node that restarts, and nobody needs to act.
		// Errors of the disk reach Config.Fatal.
		return slog.LevelWarn
	default:
		return slog.LevelInfo
	}
}
