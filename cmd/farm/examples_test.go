package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"farm/cmd/farm/internal/cli/manual"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/testutil/tier"
)

// allCommands returns the commands that can follow "farm".
func allCommands() []*cli.Command { return (&app{io: &console.Streams{}}).newCLI(nil).Commands }

// verbsByPath returns the visible verbs that do something, by their path.
func verbsByPath(commands []*cli.Command, path string) map[string]*cli.Command {
	out := map[string]*cli.Command{}
	for _, c := range commands {
		at := strings.TrimSpace(path + " " + c.Name)
		if c.Hidden {
			continue
		}
		for k, v := range verbsByPath(c.Subcommands, at) {
			out[k] = v
		}
		if len(c.Subcommands) == 0 || at == "node" || at == "worker" || at == "backup" {
			out[at] = c
		}
	}
	return out
}

// shellWords returns the arguments that a shell passes to farm for a command line. The shell also
// carries out the redirections of the line, so all folders that it knows are temporary.
func shellWords(t *testing.T, line string) []string {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "words")
	const prelude = `fpath=(. .); farm() { printf '%s\0' "$@" >>words; }` + "\n"
	cmd := exec.Command("bash", "-c", prelude+line)
	cmd.Dir = dir
	cmd.Env = []string{"HOME=" + dir, "PATH=" + dir}
	_ = cmd.Run() // the shell finds no other command of the line
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatalf("%s does not call farm: %v", line, err)
	}
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}

// Every verb must have examples. The test runs them with a fake farm, or only parses them
// if a verb needs more than this.
func TestExamplesOfVerbs(t *testing.T) {
	tier.Gate(t)
	verbs := verbsByPath(allCommands(), "")
	examples := manual.Examples()
	for _, e := range examples[""] { // those of farm itself
		verb := shellWords(t, e.Line)[0]
		examples[verb] = append(examples[verb], e)
	}
	for path := range examples {
		if verbs[path] == nil && path != "" {
			t.Errorf("examples of %q, which is not a verb", path)
		}
	}
	const id = "01ARZ3NDEKTSV4RRFFQ69G5FAV"
	readOnly := []string{"job remove", "dev", "node", "worker", "bench", "chaos", "verify", "node remove", "node recover", "worker stop", // verbs whose examples are only parsed
		"login", "logout", "token create", "token list", "token remove", "audit", "secret recover", "secure", "rotate",
		"cron hand-over", "token hand-over", "token authority", "dashboard", "backup", "backup verify", "restore", "jupyter install",
		"ns undo", "call", "deployment list", "deployment show", "deployment rollback", "deployment remove"}
	for path := range verbs {
		if len(examples[path]) == 0 {
			t.Errorf("farm %s has no example", path)
		}
		for _, e := range examples[path] {
			line := e.Line
			args := shellWords(t, line)
			if !strings.HasPrefix(strings.Join(args, " ")+" ", path+" ") {
				t.Errorf("%s: not an example of %s", line, path)
			}
			// The fake farm has neither loops, purges, a search, nor programs and commands.
			purges := path == "task remove" && slices.Contains(args, "--force")
			needsLoop := slices.Contains(args, "--rounds")
			needsSearch := line == "farm logs night"
			needsProcess := strings.Contains(line, " ./") || strings.Contains(line, " -- ")
			if purges || needsLoop || needsSearch || needsProcess || slices.Contains(readOnly, path) {
				readExample(t, path, line, args)
				continue
			}
			f := newFakeFarm(t)
			for _, ns := range []string{"c0", "c1", "c2", "c3"} {
				f.vars[ns] = map[string]string{"a": "1", "xs": "[1,2]", "words": "[]"}
			}
			f.tasks[id] = &api.Task{Id: id, State: "succeeded", Value: []byte("1")}
			if path == "task retry" || path == "task remove" {
				f.tasks[id].State = "failed"
			}
			exampleFiles(t)
			stdin := ""
			if strings.Contains(line, "|") {
				stdin = "1\n2\n"
			}
			if r := farmCommand(t.Context(), t, f, stdin, args...); r.code != 0 {
				t.Errorf("%s: %+v", line, r)
			}
		}
	}
}

// readExample parses a command line without running the verb.
func readExample(t *testing.T, path, line string, args []string) {
	a := fakeApp(t, nil, &console.Streams{Out: &bytes.Buffer{}, Err: &bytes.Buffer{}})
	all := loginFlagsFirst(append([]string{"farm"}, args...))
	c := a.newCLI(all)
	ran := false
	verbsByPath(c.Commands, "")[path].Action = func(*cli.Context) error { ran = true; return nil }
	if err := c.RunContext(t.Context(), all); err != nil || !ran {
		t.Errorf("%s: %v, ran: %v", line, err, ran)
	}
}

// exampleFiles makes a new folder the current one and creates the files that the examples
// name.
func exampleFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	var saved bytes.Buffer
	if err := (&namespace.Export{Name: "c0", Version: 1, Items: map[string][]byte{}}).Write(&saved); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"hello.go": "\"hello\"\n", "data.csv": "a,b\n", "numbers.jsonl": "1\n2\n3\n", "saved.farm": saved.String(),
		"squares.go": "func Square(n int) int { return n * n }\n\nvar total int\n\nfunc Add(n int) int { total += n; return total }\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
