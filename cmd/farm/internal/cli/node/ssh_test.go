package node

import (
	"flag"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/remote"
	"farm/cmd/farm/internal/view/console"
)

func TestOnlyATerminalGetsPlainMessagesAboutHosts(t *testing.T) {
	for _, test := range []struct {
		args       string
		isTerminal bool
		want       string // empty: a log
		flags      []string
	}{
		{"", false, "", nil},
		{"--log-format=json", true, "", nil},
		{"--log-format=text", true, "", nil},
		{"", true, "farm: lab1: connected\n", []string{"--log-level=warn"}},
		{"--log-level=info", true, "farm: lab1: connected\n", nil},
	} {
		var o workerOptions
		set := flag.NewFlagSet("worker", flag.ContinueOnError)
		for _, f := range o.logFlags() {
			if err := f.Apply(set); err != nil {
				t.Fatal(err)
			}
		}
		err := set.Parse(strings.Fields(test.args))
		if err != nil {
			t.Fatal(err)
		}
		var printed strings.Builder
		c, streams := cli.NewContext(nil, set, nil), &console.Streams{Err: &printed, ErrTerm: test.isTerminal}
		if o.log, err = o.logger("worker", streams); err != nil {
			t.Fatal(err)
		}
		var cfg remote.Config
		if printsMessages(c, streams) {
			o.useMessages(c, &cfg)
			cfg.Notify(remote.Notice{Host: "lab1", Level: slog.LevelInfo, Text: "connected"})
		}
		o.logQueue.flush()
		if printed.String() != test.want || !slices.Equal(cfg.Flags, test.flags) {
			t.Errorf("%+v: printed %q, and the workers get %q", test, &printed, cfg.Flags)
		}
	}
}
