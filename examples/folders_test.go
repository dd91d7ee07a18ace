package examples

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// ledger is a program whose fold needs declarations of several files, and gets values that JSON would change.
var ledger = map[string]string{
	"go.mod":         "module example.com/ledger\n\ngo 1.26\n",
	"units/units.go": "package units\n\ntype Order struct {\n\tCode string\n\tCents int\n}\n",
	"map.go": `package main

import (
	"crypto/rand"
	"os"

	"example.com/ledger/units"
)

var (
	calls int //farm:cache
	log   = os.Stderr
)

func Book(o units.Order) Entry {
	calls++
	log.Sync()
	rand.Text()
	return Entry{code: o.Code, Amount: Euro(o.Cents * rate), Kind: credit}
}

func Read(Entry) {
	os.ReadFile("x")
}

func Lazy(units.Order) []func() { return nil }

func init() { names[credit] = "credit" }

func Count(units.Order) Entry {
	rate++
	return Entry{}
}
`,
	"fold.go": `package main

import "fmt"

type Kind int

const (
	_ Kind = iota
	credit
)

type Entry struct {
	code   string
	Amount Euro
	Kind   Kind
}

type Euro int

func (e Euro) Cents() int { return int(e) }

var (
	sum   = start
	start = 1000
	names = map[Kind]string{}
)

func Add(e Entry) string {
	sum += e.Amount.Cents()
	return fmt.Sprintf("%s %s %d", e.code, names[e.Kind], sum)
}

func Fail(e Entry) {
	panic(e.code)
}
`,
	"zzz.go":     "package main\n\nvar rate int\n\nfunc init() { rate = 1 }\n\nfunc main() {}\n",
	"orders.csv": "code,cents\n007,5\n008,6\n",
}

func TestFoldsOfFolders(t *testing.T) {
	tier.Nightly(t)
	binary, err := localfarm.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: t.TempDir(), Binary: binary, Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := cluster.Stop(); err != nil {
			t.Error(err)
		}
	}()
	if lacks := cluster.Lacks(); len(lacks) > 0 && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip(lacks)
	}
	farm := func(dir, line string) (stdout, stderr string, err error) {
		var messages strings.Builder
		cmd := exec.CommandContext(t.Context(), binary, strings.Fields(line)...)
		cmd.Dir, cmd.Stderr = dir, &messages
		cmd.Env = append(cmd.Environ(), "FARM_ADDR="+cluster.Addrs()[0], "FARM_TOKEN="+cluster.Token())
		out, err := cmd.Output()
		return string(out), messages.String(), err
	}

	for name, line := range map[string]string{
		"pi":        "map --call Samples --fold pi:Add --in pi/seeds.jsonl pi",
		"wordcount": "map --call Count --fold total:Merge --in wordcount/texts.jsonl wordcount",
	} {
		asFile, messages, err := farm(".", fmt.Sprintf("%s/%s.go", line, name))
		if err != nil || asFile == "" {
			t.Fatalf("%s as a file: %v: %s", name, err, messages)
		}
		if asFolder, messages, err := farm(".", line); err != nil || asFolder != asFile || messages != "" {
			t.Errorf("%s as a folder: %v: %s%s\nas a file: %s", name, err, messages, asFolder, asFile)
		}
	}

	dir := t.TempDir()
	for name, content := range ledger {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ flags, stdout, stderr string }{
		{"--fold books:Add", `"008 credit 1011"`, ""},
		{"--fold other:Add --call Count", "", "Count changes the package variable rate,"},
		{"--fold books:Add --continue", `"008 credit 1022"`, ""},
		{"--fold books:Add", `"008 credit 1011"`, ""},
		{"--fold other:Read", "", "map.go:23:5: os.ReadFile is not allowed: a cell has no files and no processes\n"},
		{"--fold other:Add --call Lazy", "", "cannot travel from a program to a fold"},
		{"--fold other:Fail", "", "at fold.go:34:"},
	} {
		stdout, stderr, err := farm(dir, "map --call Book --in orders.csv "+c.flags+" .")
		if (err != nil) != (c.stdout == "") || strings.TrimSpace(stdout) != c.stdout || !strings.Contains(stderr, c.stderr) {
			t.Errorf("%s: %v: %s%s\nwant %s and %s", c.flags, err, stderr, stdout, c.stderr, c.stdout)
		}
	}
}
