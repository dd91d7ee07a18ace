package program_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"farm/embedded"
	"farm/internal/sandbox"
	"farm/internal/worker"
	"farm/tasks"
)

// shared is the farm of all tests. It has one slot, so a task finds the process of the one before.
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
	if shared.dir, err = os.MkdirTemp("", "farm-program"); err != nil {
		return err
	}
	for _, name := range []string{"granted", "work"} {
		if err := os.Mkdir(filepath.Join(shared.dir, name), 0o700); err != nil {
			return err
		}
	}
	allow := worker.Allowance{Kinds: []string{"programs"}, Grants: []string{"read:data=" + filepath.Join(shared.dir, "granted")}, WorkDir: filepath.Join(shared.dir, "work")}
	shared.farm, err = embedded.Open(context.Background(), filepath.Join(shared.dir, "node"), embedded.Options{Slots: 1, Allow: allow})
	return err
})

func builder(name, module string) func() (*tasks.Program, error) {
	return sync.OnceValues(func() (*tasks.Program, error) {
		dir := filepath.Join(shared.dir, name)
		if err := os.CopyFS(dir, os.DirFS(filepath.Join("testdata", name))); err != nil {
			return nil, err
		}
		if err := os.WriteFile(filepath.Join(dir, "go.mod"), fmt.Appendf(nil, "module %s\n\ngo 1.26\n", module), 0o600); err != nil {
			return nil, err
		}
		return shared.farm.Client().Build(context.Background(), dir, tasks.BuildOptions{})
	})
}

// The linker escapes the last dot of the first path.
var both, sample = builder("both", "example.com/both.v1"), builder("sample", "sample")

// user runs the functions of one program.
type user struct {
	testing.TB
	*tasks.Client
	program *tasks.Program
}

func use(t testing.TB, build func() (*tasks.Program, error)) user {
	t.Helper()
	if err := sandbox.CheckPrograms(); err != nil {
		if os.Getenv("FARM_TEST_TOOLS") == "required" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	u := user{TB: t}
	u.must(openFarm())
	var err error
	u.program, err = build()
	u.must(err)
	u.Client = shared.farm.Client()
	return u
}

func (u user) must(err error) {
	u.Helper()
	if err != nil {
		u.Fatal(err)
	}
}

func encode(inputs ...any) (list []json.RawMessage) {
	for _, in := range inputs {
		b, _ := json.Marshal(in)
		list = append(list, b)
	}
	return list
}

// run runs a task to its end. Unless it is a cell, it uses the program.
func (u user) run(t tasks.Task) *tasks.Info {
	u.Helper()
	if t.Source == "" {
		t.Program = u.program
	}
	info, err := u.Run(u.Context(), t)
	if info == nil {
		u.Fatal(err)
	}
	return info
}

// texts runs a task that must succeed, and returns its results, which are strings.
func (u user) texts(t tasks.Task) []string {
	u.Helper()
	info := u.run(t)
	u.must(info.Err())
	list := make([]string, len(info.Results))
	for i, r := range info.Results {
		u.must(json.Unmarshal(r, &list[i]))
	}
	return list
}

// mapAll runs a map with all inputs in one task.
func (u user) mapAll(m tasks.Map, inputs []json.RawMessage) (*tasks.MapRun, []tasks.InputResult) {
	u.Helper()
	m.Chunk = len(inputs)
	if m.Source == "" {
		m.Program = u.program
	}
	var results []tasks.InputResult
	run := u.Map(m, tasks.Values(inputs))
	for r, err := range run.ResultsWith(u.Context(), tasks.ResultOptions{}) {
		u.must(err)
		results = append(results, r)
	}
	if len(results) != len(inputs) {
		u.Fatalf("%d results for %d inputs", len(results), len(inputs))
	}
	return run, results
}
