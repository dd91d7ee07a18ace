package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/namespace"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/replica"
	"farm/tasks"
)

var update = flag.Bool("update", false, "write the golden files anew")

// golden compares got with a file in testdata. The flag -update replaces the file.
func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs (go test -update writes it anew):\n%s", path, got)
	}
}

// Wrong usage ends with an explanation, before the command connects or prints data.
func TestWrongUsage(t *testing.T) {
	for line, want := range map[string]string{
		"sumbit x.go":                                `no verb "sumbit"; did you mean "submit"?`,
		"task shwo x":                                `task has no verb "shwo"; did you mean "show"?`,
		"zzz":                                        `no verb "zzz"`,
		"--json status":                              "flags go after the verb",
		"submit":                                     "give one of",
		"submit x.go y.go":                           "usage: farm submit",
		"submit -c 1 x.go":                           "give one of",
		"run --own-allocation -- true":               "--own-allocation needs --slurm",
		"queue set mail":                             "set at least one of",
		"queue set --rate 10 mail":                   "is not a rate",
		"queue set --burst 3 mail":                   "--burst needs --rate",
		"queue set --concurrency -1 mail":            "cannot be negative",
		"submit --unique-while 1h x.go":              "needs --unique",
		"submit --label gpu x.go":                    "must have the form KEY=VALUE",
		"submit --unique a --unique-while x y":       "queued, running, or a time",
		"submit x.go --ns a":                         `"--ns" comes after the arguments`,
		"submit --nss a x.go":                        "did you mean --ns?",
		"submit --retry 2 x.go":                      "did you mean --retries?",
		"submit --tiemout 2s x.go":                   "did you mean --timeout?",
		"submit --ssh lab1 x.go":                     `has no flag --ssh; it is a flag of "farm map", "farm run", "farm worker"`,
		"run --after-any a -- true":                  `has no flag --after-any; it is a flag of "farm submit"`,
		"submit --timeout 5 x.go":                    `--timeout "5" is not a duration such as 90s`,
		"submit --timeout -5s x.go":                  "--timeout: -5s is out of range: use 0s to 8784h0m0s",
		"submit --arg novalue -c 1":                  `"novalue" is not KEY=VALUE`,
		"submit no-such-file.go":                     "no such file",
		"exec a":                                     "usage: farm exec",
		"repl":                                       "usage: farm repl",
		"repl a b":                                   "usage: farm repl",
		"repl --json a":                              "repl has no flag --json",
		"exec a 1 --json":                            `"--json" comes after`,
		"set a x":                                    "usage: farm set",
		"set a x text":                               "needs double quotes",
		"set a x [1,2,]":                             `the value is not JSON: "[1,2,]": invalid character`,
		"set a x {}{}":                               "has more than one JSON value",
		"get a x -j":                                 `"-j" comes after`,
		"ns remove":                                  "usage: farm ns remove",
		"ns history":                                 "usage: farm ns history",
		"ns restore a":                               "--version is needed",
		"ns restore a --version 1":                   `"--version" comes after`,
		"ns restore --version x a":                   "version",
		"ns fork a":                                  "usage: farm ns fork",
		"ns export a":                                "usage: farm ns export",
		"ns import a no-such-file":                   "no such file",
		"task list --state odd":                      "is not one of",
		"task list --limit 0":                        "positive",
		"task wait --timeout -1s x":                  "negative",
		"task cancel":                                "give either IDs",
		"logs -f --json x":                           "use either",
		"status now":                                 "usage: farm status",
		"run -j +2 -- true":                          "use a number of inputs from 1",
		"run -j50% -- true":                          "use a number of inputs from 1",
		"run -P4 -- true":                            "-j N runs at most N inputs",
		"map x.go":                                   "--call is needed",
		"map --handler h --call F":                   "has no --call",
		"map --handler h --chunk 2":                  "no --chunk",
		"map --handler h in.csv":                     "name the inputs with --in",
		"map --handler h --fold a:F":                 "--fold needs FILE.go",
		"map --call F":                               "usage: farm map",
		"map --call F --chunk 1000 x.go":             "--chunk must be 1 to",
		"map --call F --fold total x.go":             "is not NS:FUNC",
		"map --call F -":                             "cannot both come from standard input",
		"node":                                       "data",
		"node --data x --log-level loud":             "--log-level",
		"node --data x --slots -1":                   "slots",
		"node --data x --listen nowhere":             "HOST:PORT",
		"node --data x --join here":                  "HOST:PORT",
		"node --data x --bootstrap-expect 3":         "with --join",
		"dev -n -1":                                  "negative",
		"bench --only nothing":                       "no case",
		"bench --seconds 0":                          "positive",
		"bench --in-flight 100000":                   "--in-flight must be 1 to",
		"version please":                             "usage: farm version",
		"scatter c x":                                "usage: farm scatter",
		"scatter c x no-such.json":                   "no such file",
		"scatter --format jsonl c x testdata/bad.in": "input line 3 is not JSON",
		"gather c":                                   "usage: farm gather",
		"job lss":                                    `job has no verb "lss"; did you mean "list"?`,
		"jbo ls":                                     `no verb "jbo"; did you mean "job"?`,
		"job list --state odd":                       "is not one of",
		"job list --limit 0":                         "positive",
		"job wait --timeout -1s x":                   "negative",
		"job show":                                   "usage: farm job show",
		"job show x --json":                          `"--json" comes after`,
		"job results --josn x":                       "job results has no flag --josn",
		"map --call F --detach --out x y.go":         "use either",
		"node lss":                                   `node has no verb "lss"; did you mean "list"?`,
		"node drain":                                 "usage: farm node drain",
		"submit --handler h -c 1":                    "code or --handler, not both",
		"submit --handler h --ns n":                  "it has no --ns",
		"submit --handler h --json-input {":          "is not JSON",
		"submit --json-input 1 -c 1":                 "needs --handler",
		"node remove":                                "usage: farm node remove",
		"node recover --lost n2":                     "--data is needed",
		"completion tcsh":                            "bash, fish, zsh",
		"status -o {{.id":                            "-o: ",
		"status --jsn":                               "did you mean --json?",
		"help nonsense":                              "nonsense",
		"ns list 'a b' c d":                          "usage: farm ns list",
		"submit --retries many -c 1":                 `--retries "many" is not a number`,
		"map --call F --in no-such.jsonl -":          "", // the program comes from standard input, and the data file is missing
		"map --call Missing --in testdata -":         "declares no function",
		"map --call F --in testdata/bad.in -":        "input line 3 is not JSON",
	} {
		stdin := "func F(n int) int { return n }"
		r := farmCommand(t.Context(), t, nil, stdin, strings.Fields(line)...)
		if r.code != exitUsage || r.out != "" || !strings.Contains(r.err, want) || r.err == "" {
			t.Errorf("farm %s: exit %d, stdout %q, stderr %q; want %q", line, r.code, r.out, r.err, want)
		}
	}
}

func TestArgumentsThatLookLikeFlags(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	for _, args := range [][]string{{"set", "a", "x", "-5"}, {"set", "--", "a", "x", "-5"}, {"exec", "--", "a", "-x"}} {
		if r := farmCommand(t.Context(), t, f, "", args...); r.code == exitUsage {
			t.Errorf("%q: %s", args, r.err)
		}
	}
	if got := f.vars["a"]["x"]; got != "-5" {
		t.Errorf("x is %q", got)
	}
	if r := farmCommand(t.Context(), t, f, "7", "set", "a", "x", "-"); r.code != 0 || f.vars["a"]["x"] != "7" {
		t.Errorf("from standard input: %+v, %q", r, f.vars["a"]["x"])
	}
	if r := farmCommand(t.Context(), t, f, "", "get", "help", "x"); r.code != exitFailed {
		t.Errorf("a namespace called help: %+v", r)
	}
}

func TestExitCodes(t *testing.T) {
	tier.Nightly(t)
	interrupted, cancel := context.WithCancelCause(t.Context())
	cancel(cmdline.ErrInterrupted)
	for _, c := range []struct {
		ctx  context.Context
		err  error
		want int
	}{
		{t.Context(), nil, 0},
		{t.Context(), errors.New("any"), 1},
		{t.Context(), tasks.ErrNotFound, 1},
		{t.Context(), &tasks.TaskError{Kind: "panic"}, 1},
		{t.Context(), &tasks.TaskError{Kind: "compile"}, 1},
		{t.Context(), &tasks.TaskError{Kind: "cancelled"}, 1},
		{t.Context(), usage.Errorf("wrong"), 2},
		{t.Context(), tasks.ErrInvalid, 2},
		{t.Context(), replica.ErrNodeID, 2},
		{t.Context(), replica.ErrConfig, 2},
		{t.Context(), tasks.ErrUnavailable, 3},
		{t.Context(), tasks.ErrTimeout, 3},
		{t.Context(), fmt.Errorf("%w: %w", cmdline.ErrSilent, replica.ErrJoin), 3},
		{t.Context(), tasks.ErrConflict, 4},
		{t.Context(), tasks.ErrLimit, 4},
		{t.Context(), &tasks.TaskError{Kind: "not-allowed"}, 4},
		{t.Context(), &tasks.TaskError{Kind: "conflict"}, 4},
		{t.Context(), &namespace.LimitError{}, 4},
		{t.Context(), replica.ErrDataInUse, 4},
		{t.Context(), replica.ErrNewerFormat, 4},
		{t.Context(), localfarm.ErrPort, 4},
		{interrupted, nil, 0},
		{interrupted, context.Canceled, 130},
	} {
		err := c.err
		if err != nil {
			err = fmt.Errorf("doing: %w", err)
		}
		if got := exitCode(c.ctx, err); got != c.want {
			t.Errorf("%v: %d, want %d", err, got, c.want)
		}
	}
}
