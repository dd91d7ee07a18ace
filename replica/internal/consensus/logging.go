package consensus

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// newLogger returns a logger for raft and raft-wal, which use hclog. It writes nothing itself, and
// passes messages of at least minLevel on to log.
func newLogger(log *slog.Logger, minLevel slog.Leveler) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	l.RegisterSink(slogSink{log, minLevel})
	return l
}

// slogSink is an hclog.SinkAdapter that writes to a slog logger.
type slogSink struct {
	log      *slog.Logger
	minLevel slog.Leveler
}

// Accept logs one message. args has keys and values in turn, which Accept converts in place.
func (s slogSink) Accept(name string, level hclog.Level, msg string, args ...any) {
	converted := slogLevel(level)
	if converted < s.minLevel.Level() || !s.log.Enabled(context.Background(), converted) {
		return
	}
	for i, arg := range args {
		switch arg := arg.(type) {
		case hclog.Format: // a format string and its arguments
			if len(arg) > 0 {
				args[i] = fmt.Sprintf(fmt.Sprint(arg[0]), arg[1:]...)
			}
		case fmt.Stringer, raft.Server: // keeps the value a string in JSON logs
			args[i] = fmt.Sprintf("%+v", arg)
		case string:
			// Rename raft's key "time", which slog already puts into each line.
			if isKey := i%2 == 0; isKey && arg == slog.TimeKey {
				args[i] = "duration"
			}
		}
	}
	s.log.Log(context.Background(), converted, "raft: "+msg, args...)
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
