package node

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cmdline"
	"farm/cmd/farm/internal/console"
)

// logOptions are the settings of the log of a node or worker.
type logOptions struct{ logLevel, logFormat string }

func (o *logOptions) logFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "log-level", Usage: "log messages from `LEVEL` on: debug, info, warn or error", Value: "info", Destination: &o.logLevel},
		&cli.StringFlag{Name: "log-format", Usage: "write the log as `FORMAT`, text or json", Value: "text", Destination: &o.logFormat},
	}
}

// logger returns the log that the settings describe. Errors begin with verb.
func (o *logOptions) logger(verb string, s *console.Streams) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return nil, cmdline.UsageErrorf("%s: --log-level %q is not debug, info, warn or error", verb, o.logLevel)
	}
	switch options := (&slog.HandlerOptions{Level: level}); o.logFormat {
	case "text":
		return slog.New(slog.NewTextHandler(s.Err, options)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(s.Err, options)), nil
	}
	return nil, cmdline.UsageErrorf("%s: --log-format %q is not text or json", verb, o.logFormat)
}

// logStart logs the results of prepareProcess and loadSettings that do not prevent a start, and each later SIGHUP.
func logStart(ctx context.Context, verb string, log *slog.Logger, unprepared, ignored []error) {
	logHangups(ctx, verb, log)
	for _, err := range unprepared {
		log.Warn("the system refuses a setting of this process", "error", err)
	}
	for _, reason := range ignored {
		log.Warn("an environment variable has no effect", "reason", reason)
	}
}

// logFailure writes the error that ends the process to a JSON log, in which the usual message would be
// an invalid line. It returns an error with the same exit code.
func (o *logOptions) logFailure(log *slog.Logger, message string, err error) error {
	if err == nil || o.logFormat != "json" {
		return err
	}
	log.Error(message, "error", err)
	return fmt.Errorf("%w: %w", cmdline.ErrSilent, err)
}
