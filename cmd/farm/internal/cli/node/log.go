package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
)

// logOptions are the settings of the log of a node or worker.
type logOptions struct {
	logLevel, logFormat string

	logQueue *lineQueue // to standard error; nil until logger has succeeded
}

func (o *logOptions) logFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "log-level", Usage: "log messages from `LEVEL` on: debug, info, warn or error", Value: "info", Destination: &o.logLevel},
		&cli.StringFlag{Name: "log-format", Usage: "write the log as `FORMAT`, text or json", Value: "text", Destination: &o.logFormat},
	}
}

// logger returns the log that the settings describe. Its lines pass through a lineQueue, so a
// stalled reader of standard error does not block the process. Errors begin with verb. The caller
// must call endLog in the end.
func (o *logOptions) logger(verb string, streams *console.Streams) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return nil, usage.Errorf("%s: --log-level %q is not debug, info, warn or error", verb, o.logLevel)
	}
	if o.logFormat != "text" && o.logFormat != "json" {
		return nil, usage.Errorf("%s: --log-format %q is not text or json", verb, o.logFormat)
	}
	// The queue itself reports dropped lines, so that report must bypass the queue.
	direct := slog.New(o.handler(streams.Err, slog.LevelWarn))
	o.logQueue = &lineQueue{to: streams.Err, onDropped: func(lines int) {
		direct.Warn("the log has dropped lines, because its reader was too slow", "lines", lines)
	}}
	return slog.New(flushingHandler{o.handler(o.logQueue, level), o.logQueue}), nil
}

// handler returns a handler for the format of the settings.
func (o *logOptions) handler(w io.Writer, level slog.Level) slog.Handler {
	options := &slog.HandlerOptions{Level: level}
	if o.logFormat == "json" {
		return slog.NewJSONHandler(w, options)
	}
	return slog.NewTextHandler(w, options)
}

// endLog flushes the log, and sends later messages through its queue. They then keep their order,
// and a stalled reader cannot keep the process from ending.
func (o *logOptions) endLog(streams *console.Streams) {
	if o.logQueue != nil {
		o.logQueue.flush()
		streams.Err = flushingWriter{o.logQueue}
	}
}

// flushingHandler flushes its queue after an error, because the process may end at once.
type flushingHandler struct {
	slog.Handler
	queue *lineQueue
}

func (h flushingHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		defer h.queue.flush()
	}
	return h.Handler.Handle(ctx, r)
}

func (h flushingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return flushingHandler{h.Handler.WithAttrs(attrs), h.queue}
}

func (h flushingHandler) WithGroup(name string) slog.Handler {
	return flushingHandler{h.Handler.WithGroup(name), h.queue}
}

// logStart logs the problems that do not prevent a start: the settings of the process that the
// system has refused (processErrs), and the environment variables without effect (ignoredVars). It
// also logs each later SIGHUP.
func logStart(ctx context.Context, verb string, log *slog.Logger, processErrs, ignoredVars []error) {
	logHangups(ctx, verb, log)
	for _, err := range processErrs {
		log.Warn("the system refuses a setting of this process", "error", err)
	}
	for _, reason := range ignoredVars {
		log.Warn("an environment variable has no effect", "reason", reason)
	}
}

// logFailure writes the error that ends the process to a JSON log, in which the usual message would
// be an invalid line. It then returns a silent error with the same exit code. With a text log, it
// returns err unchanged.
func (o *logOptions) logFailure(log *slog.Logger, message string, err error) error {
	if err == nil || o.logFormat != "json" {
		return err
	}
	log.Error(message, "error", err)
	return fmt.Errorf("%w: %w", cmdline.ErrSilent, err)
}
