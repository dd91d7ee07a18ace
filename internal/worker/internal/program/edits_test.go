package program_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// edited returns a user whose program has a source after its package clause.
func (u user) edited(source string) user {
	u.Helper()
	dir := u.TempDir()
	u.must(os.WriteFile(filepath.Join(dir, "app.go"), []byte("package app\n"+source), 0o600))
	u.must(os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module app\n\ngo 1.26\n"), 0o600))
	var err error
	u.program, err = u.Build(u.Context(), dir, tasks.BuildOptions{})
	u.must(err)
	return u
}

// The versions of a package. Each one has Mean.Add and Mean.Tell.
const (
	meanHead = `import ("farm"; "sync"; "time")
var _ = []any{time.Second, new(sync.Mutex)}
func (*Mean) Tell(to string) string { return farm.Send(to, "Mean.Add", 100) }
`
	firstMean = meanHead + `type Mean struct{ Sum, N, Unused int; mu sync.Mutex }
func (m *Mean) Add(x int) int { m.Sum += x; m.N++; return m.Sum / m.N }`
	grownMean = meanHead + `type Mean struct{ Sum, N, Max int }
func (m *Mean) Add(x int) int { m.Sum += x; m.N++; m.Max = max(m.Max, x); return m.Sum / m.N }
type Count struct{ N int }
func (c *Count) Get() int { return c.N }`
	renamedMean = meanHead + `type Mean struct{ Sum, N, Peak int }
func (m *Mean) Add(x int) int { m.Sum += x; m.N++; m.Peak = max(m.Peak, x); return m.Peak }`
	trimmedMean = meanHead + "type Mean struct{ Sum, N int; Max struct{} `farm:\"-\"` }" + `
func (m *Mean) Add(x int) int { m.Sum += x; m.N++; return m.Sum / m.N }`
)

func TestCallLosesNoField(t *testing.T) {
	tier.Gate(t)
	u, name := use(t, shelves), "m"+tasks.NewID()
	first, grown, renamed := u.edited(firstMean), u.edited(grownMean), u.edited(renamedMean)
	call := func(u user, method string, args ...any) tasks.Task {
		task := u.program.Method(method, args...)
		task.Namespace = name
		return task
	}
	expect := func(info *tasks.Info, want string) {
		t.Helper()
		if string(info.Value) != want || info.Stderr != "" {
			t.Fatalf("the result is %s with the output %q and the error %v, want %s", info.Value, info.Stderr, info.Err(), want)
		}
	}
	message := func(from user) *tasks.Info {
		tell := call(from, "Mean.Tell", name)
		tell.Namespace = "s" + tasks.NewID()
		var id string
		u.must(from.run(tell).Decode(&id))
		info, _ := u.Wait(t.Context(), id)
		return info
	}
	const refusal = "Mean no longer has the stored field Max: to discard its data, add the line Max struct{} `farm:\"-\"`"

	expect(first.run(call(first, "Mean.Add", 100)), "100")
	expect(grown.run(call(grown, "Mean.Add", 400)), "250") // it lacks only a lock and a zero
	expect(grown.run(call(grown, "Count.Get")), "2")
	expect(message(first), "200")
	delayed := call(first, "Mean.Add", 200)
	delayed.Delay = time.Millisecond
	expect(first.run(delayed), "200")

	u.expectFailure(first.run(call(first, "Mean.Add", 1)), "compile", refusal)
	u.expectFailure(renamed.run(call(renamed, "Mean.Add", 1)), "compile", refusal)
	u.expectFailure(message(renamed), "compile", refusal)
	expect(u.run(tasks.Task{Namespace: name, Source: "[]int{Sum, N, Max}"}), "[800,4,400]")

	trimmed := u.edited(trimmedMean)
	expect(trimmed.run(call(trimmed, "Mean.Add", 700)), "300")
	expect(renamed.run(call(renamed, "Mean.Add", 5)), "5")
}

func TestTagGivesUpAField(t *testing.T) {
	tier.Gate(t)
	u, name := use(t, shelves), "m"+tasks.NewID()
	for i, tag := range []string{"", "`farm:\"-\"`"} {
		edited := u.edited(meanHead + "type Mean struct{ Sum, N int; Last int " + tag + " }\n" +
			"func (m *Mean) Add(x int) int { m.Sum += x; m.Last = x; return m.Sum }")
		task := edited.program.Method("Mean.Add", 5)
		task.Namespace = name
		var sum int
		u.must(edited.run(task).Decode(&sum))
		if sum != 5*(i+1) {
			t.Fatalf("call %d gives %d", i+1, sum)
		}
	}
}

func TestFirstDeploymentLosesNoField(t *testing.T) {
	tier.Gate(t)
	u, name := use(t, shelves), "m"+tasks.NewID()
	first, renamed := u.edited(firstMean), u.edited(strings.ReplaceAll(firstMean, "Sum", "Total"))
	task := first.program.Method("Mean.Add", 100)
	task.Namespace = name + "-1"
	u.must(first.run(task).Err())
	_, err := u.Deploy(t.Context(), tasks.Deployment{Pattern: name + "-*=Mean", Program: renamed.program})
	if !errors.Is(err, tasks.ErrConflict) || !strings.Contains(err.Error(), "add the line Sum struct{}") {
		t.Fatalf("the deployment of a renamed field ends with %v", err)
	}
	_, err = u.Deploy(t.Context(), tasks.Deployment{Pattern: name + "-*=Mean", Program: first.program})
	u.must(err)
}

func TestNewFieldReadsAsZero(t *testing.T) {
	tier.Gate(t)
	u := use(t, shelves)
	d := u.edited(firstMean).deploy(tasks.Deployment{})
	d.must(d.finish(d.task("a", "Mean.Add", 1)).Err())
	d.user = u.edited(meanHead + `type Mean struct{ Sum, N, Unused, Max int; Last last }
type last struct{ At time.Time "json:\"at\""; Tags []string }
func (m *Mean) Add(int) {}
type Other struct{ Foreign int }
func (*Other) Do() {}`)
	d.replace(tasks.Deployment{})

	ns := d.Namespace(d.prefix + "a")
	for _, when := range []string{"before", "after"} {
		for field, want := range map[string]string{"Max": "int 0", "Last": `last {"at":"0001-01-01T00:00:00Z","Tags":null}`} {
			v, err := ns.Variable(t.Context(), field)
			d.must(err)
			if got := v.Type + " " + string(v.JSON); got != want {
				t.Errorf("%s the next call, %s is %s, want %s", when, field, got, want)
			}
		}
		d.must(d.finish(d.task("a", "Mean.Add", 1)).Err())
	}
	for object, field := range map[string]string{"a": "Foreign", "missing": "Max"} {
		if _, err := d.Namespace(d.prefix+object).Variable(t.Context(), field); !errors.Is(err, tasks.ErrNotFound) {
			t.Errorf("a read of %s in %s ends with %v", field, object, err)
		}
	}
}
