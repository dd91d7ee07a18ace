package cmdline

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestSeparateNumbers(t *testing.T) {
	run := &cli.Command{Name: "run", Flags: []cli.Flag{&cli.IntFlag{Name: "jobs", Aliases: []string{"j"}}, &cli.StringFlag{Name: "id"}, &cli.BoolFlag{Name: "tag"}}}
	app := &cli.App{Flags: []cli.Flag{&cli.StringFlag{Name: "timeout"}}, Commands: []*cli.Command{run, {Name: "get"}}}
	for line, want := range map[string]string{
		"run -j8 -- make -j4":        "run -j=8 -- make -j4",
		"run -j8 make -j4":           "run -j=8 make -j4",
		"run --tag -j50%":            "run --tag -j=50%",
		"run --id -j8 --id=x -j2":    "run --id -j8 --id=x -j=2",
		"--timeout run run -j0":      "--timeout run run -j=0",
		"run -j 8 -P4 -json - -j2 x": "run -j 8 -P4 -json - -j2 x",
		"get -j8":                    "get -j8",
	} {
		if got := strings.Join(SeparateNumbers(app, strings.Fields("farm "+line))[1:], " "); got != want {
			t.Errorf("%q becomes %q, want %q", line, got, want)
		}
	}
}
