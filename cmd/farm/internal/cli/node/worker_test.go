package node

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/credential"
)

func TestWorkerSettings(t *testing.T) {
	token, config := credential.NewFounder().Text(), filepath.Join(t.TempDir(), "worker.toml")
	if err := os.WriteFile(config, []byte("join = ['a:1', 'b:1']\nslots = 2\ntoken-file = 'missing'\nlabel = ['a=1']"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("FARM_WORKER_TOKEN", token)
	for args, want := range map[string]string{
		"--config " + config:                "ok join=a:1,b:1 slots=2",
		"--slots 4096 --config " + config:   "ok join=a:1,b:1 slots=4096",
		"":                                  "--join HOST:PORT",
		"--join a:1 --slots 4097":           "1 to 4096 slots",
		"--join a:1 --slots -1":             "1 to 4096 slots",
		"--join a:1 --name a/b":             "worker name",
		"--join a:1 --drain-timeout 0s":     "must be more than 0",
		"--join a:1 --token-file missing":   "--token-file",
		"--join " + token:                   "HOST:PORT",
		"--join a:1 --log-format something": "worker: --log-format",
	} {
		var out strings.Builder
		a := &actions{io: &console.Streams{Out: &out, Err: &out}}
		err := (&cli.App{Writer: io.Discard, Commands: []*cli.Command{a.workerCommand(nil)}}).Run(strings.Fields("farm worker --check " + args))
		if (err == nil) != strings.HasPrefix(want, "ok") || !strings.Contains(out.String(), want) || strings.Contains(out.String(), token) {
			t.Errorf("%s: %v, %q; want %q", args, err, &out, want)
		}
	}
}
