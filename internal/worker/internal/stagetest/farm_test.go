package stagetest

import (
	"context"
	"encoding/json"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/embedded"
	"farm/internal/command/argv"
	"farm/internal/sandbox"
	"farm/internal/worker"
	"farm/tasks"
)

// shared is the farm of all tests. It has one slot, so a task finds the folder and the process of
// the one before.
var shared struct {
	dir  string
	farm *embedded.Farm
}

func TestMain(m *testing.M) {
	embedded.Main()
	code := m.Run()
	if shared.farm != nil {
		_ = shared.farm.Close()
	}
	_ = os.RemoveAll(shared.dir)
	os.Exit(code)
}

var openFarm = sync.OnceValue(func() (err error) {
	if shared.dir, err = os.MkdirTemp("", "farm-stages"); err != nil {
		return err
	}
	allow := worker.Allowance{Kinds: []string{"programs", "commands"}, WorkDir: filepath.Join(shared.dir, "work")}
	shared.farm, err = embedded.Open(context.Background(), filepath.Join(shared.dir, "node"), embedded.Options{Slots: 1, Allow: allow})
	return err
})

var build = sync.OnceValues(func() (*tasks.Program, error) {
	dir := filepath.Join(shared.dir, "stages")
	if err := os.CopyFS(dir, os.DirFS("testdata/stages")); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module stages\n\ngo 1.26\n"), 0o600); err != nil {
		return nil, err
	}
	return shared.farm.Client().Build(context.Background(), dir, tasks.BuildOptions{})
})

type user struct {
	*testing.T
	*tasks.Client
}

func use(t *testing.T) user {
	t.Helper()
	for _, err := range []error{sandbox.CheckPrograms(), sandbox.CheckCommands()} {
		if err != nil && os.Getenv("FARM_TEST_TOOLS") != "required" {
			t.Skip(err)
		}
	}
	u := user{T: t}
	u.must(openFarm())
	u.Client = shared.farm.Client()
	return u
}

func (u user) must(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

// job is a job that has ended.
type job struct {
	id string
	// results has the output of each command or the JSON of each function. A failure is
	// "KIND: MESSAGE".
	results []string
}

// files has the contents of created files by their names.
type files map[string]string

// ReceiveFile implements tasks.FileReceiver.
func (all files) ReceiveFile(f tasks.CreatedFile, content io.Reader) error {
	b, err := io.ReadAll(content)
	all[f.Path] = string(b)
	return err
}

// run runs a map to its end. A stage has no inputs.
func (u user) run(m tasks.Map, inputs ...any) *job {
	u.Helper()
	var values iter.Seq2[json.RawMessage, error]
	if inputs != nil {
		values = tasks.Values(inputs)
	}
	submitted, err := u.Map(m, values).Submit(u.Context())
	u.must(err)
	_, _ = u.JobHandle(submitted.ID).Wait(u.Context()) // the results have its failures
	j := &job{id: submitted.ID}
	for r, err := range u.JobResultsWith(u.Context(), j.id, tasks.ResultOptions{}) {
		u.must(err)
		switch {
		case r.Error != nil:
			r.Value = []byte(r.Error.Kind + ": " + r.Error.Message)
		case m.Command != nil:
			r.Value, err = argv.DecodeOutput(r.Value)
			u.must(err)
		}
		j.results = append(j.results, string(r.Value))
	}
	return j
}

// want checks the results of a job. In an expected one, "…" stands for any text.
func (u user) want(j *job, results ...string) {
	u.Helper()
	if !slices.EqualFunc(j.results, results, matches) {
		u.Errorf("got %.300q, want %.300q", j.results, results)
	}
}

func matches(text, pattern string) bool {
	parts := strings.Split(pattern, "…")
	text, ok := strings.CutPrefix(text, parts[0])
	for _, part := range parts[1:] {
		_, after, found := strings.Cut(text, part)
		text, ok = after, ok && found
	}
	return ok && (text == "" || strings.HasSuffix(pattern, "…"))
}

func shell(line string) tasks.Map { return tasks.Map{Command: []string{line}, Shell: true} }

func from(m tasks.Map, jobs ...*job) tasks.Map {
	for _, j := range jobs {
		m.From = append(m.From, j.id)
	}
	return m
}

func fromAll(m tasks.Map, jobs ...*job) tasks.Map {
	for _, j := range jobs {
		m.FromAll = append(m.FromAll, j.id)
	}
	return m
}

func numbers(n int) (list []any) {
	for i := range n {
		list = append(list, i)
	}
	return list
}

// cell returns the map for a function of the test program, as a cell.
func (u user) cell(function string) tasks.Map {
	b, err := os.ReadFile("testdata/stages/stages.go")
	u.must(err)
	_, source, _ := strings.Cut(string(b), "\n)\n")
	source, _, _ = strings.Cut(source, "// Files")
	return tasks.Map{Source: `import ("errors"; "farm"; "fmt"; "math"; "time")` + source, Call: function}
}

func (u user) program(function string) tasks.Map {
	u.Helper()
	p, err := build()
	u.must(err)
	return tasks.Map{Program: p, Call: function}
}

// asCellAndProgram runs a test for both kinds of functions.
func asCellAndProgram(t *testing.T, test func(u user, call func(function string) tasks.Map)) {
	t.Run("cell", func(t *testing.T) {
		u := use(t)
		test(u, u.cell)
	})
	t.Run("program", func(t *testing.T) {
		u := use(t)
		test(u, u.program)
	})
}
