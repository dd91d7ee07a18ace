package main

import (
	"log/slog"

	"github.com/urfave/cli/v2"
)

// monitorOptions are the settings of logs, metrics and traces.
type monitorOptions struct{ logLevel string }

func (o *nodeOptions) monitorFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "log-level", Usage: "log messages from `LEVEL` on: debug, info, warn or error", Value: "info", Destination: &o.logLevel},
	}
}

// setUpMonitoring checks the settings and copies them to Config. It starts nothing.
func (o *nodeOptions) setUpMonitoring(s streams) error {
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return usageErrorf("node: --log-level %q is not debug, info, warn or error", o.logLevel)
	}
	o.Logger = slog.New(slog.NewTextHandler(s.err, &slog.HandlerOptions{Level: level}))
	return nil
}
