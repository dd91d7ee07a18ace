package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// stubbornCell saves the number of its attempt and then hangs, until its checkpoint has the given
// number of attempts.
func stubbornCell(attempts int) string {
	return fmt.Sprintf(`import ("farm"; "time")
type State struct{ attempts []int }
var s State
if _, err := farm.LoadCheckpoint(&s); err != nil { panic(err) }
if len(s.attempts) < %d {
	s.attempts = append(s.attempts, farm.Attempt())
	if err := farm.SaveCheckpoint(s); err != nil { panic(err) }
	time.Sleep(time.Hour)
}
len(s.attempts)`, attempts)
}

// countSteps is a handler that saves each step, and then writes its number to a file. It waits for
// its worker's death unless it has continued from a checkpoint, and then returns the step of that
// checkpoint.
func countSteps(ctx context.Context, file string) (step int, err error) {
	a := tasks.FromContext(ctx)
	if found, err := a.LoadCheckpoint(ctx, &step); found || err != nil {
		return step, err
	}
	for ctx.Err() == nil {
		if err := a.SaveCheckpoint(ctx, step+1); errors.Is(err, tasks.ErrLimit) {
			time.Sleep(50 * time.Millisecond)
			continue
		} else if err != nil {
			return 0, err
		}
		step++
		if err := os.WriteFile(fmt.Sprint(file, step), nil, 0o600); err != nil {
			return 0, err
		}
	}
	return 0, ctx.Err()
}

type checkpointFarm struct {
	*testing.T
	*tasks.Client
	nodes *localfarm.Cluster
	dir   string
}

func startCheckpointFarm(t *testing.T, dir string) checkpointFarm {
	f := checkpointFarm{T: t, dir: dir, nodes: startFarm(t, dir, "--slots", "4")}
	var err error
	f.Client, err = tasks.Dial(t.Context(), f.nodes.Addrs()...)
	f.must(err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func (f checkpointFarm) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f checkpointFarm) start(task tasks.Task) {
	f.Helper()
	_, err := f.Submit(f.Context(), task)
	f.must(err)
}

// awaitCheckpoint waits until the checkpoint of a task has more than the given size, or the task
// has succeeded.
func (f checkpointFarm) awaitCheckpoint(id string, above int64) (i *tasks.Info) {
	f.Helper()
	await(f.T, "a checkpoint of "+id, func() bool {
		var err error
		if i, err = f.Get(f.Context(), id); err == nil && i.Err() != nil {
			f.Fatalf("%+v, %v", i, i.Err())
		}
		return err == nil && (i.CheckpointBytes > above || i.State.Final())
	})
	return i
}

func (f checkpointFarm) wantValue(id, want string) {
	f.Helper()
	if i, err := f.Wait(f.Context(), id); err != nil || string(i.Value) != want {
		f.Fatalf("%+v, %v; want %s", i, err, want)
	}
}

func (f checkpointFarm) restart(nodes ...int) {
	f.Helper()
	for _, i := range nodes {
		f.must(f.nodes.Kill(i))
	}
	restarted := make(chan error, len(nodes))
	for _, i := range nodes {
		go func() { restarted <- f.nodes.Restart(f.Context(), i) }()
	}
	for range nodes {
		f.must(<-restarted)
	}
}

func TestCheckpointsSurviveKills(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := startCheckpointFarm(t, t.TempDir())
	for _, engine := range []string{"vm", "yaegi"} { // first its node dies, then all nodes
		f.start(tasks.Task{ID: engine, Namespace: engine, Engine: engine, Source: stubbornCell(2)})
		i := f.awaitCheckpoint(engine, 0)
		f.restart(slices.IndexFunc(f.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == i.Worker }))
		f.awaitCheckpoint(engine, i.CheckpointBytes)
		f.restart(0, 1, 2)
		f.wantValue(engine, "2")
	}

	// The handler saves before and after the death of the leader, and then dies together with the
	// next one.
	w, file := startUserWorker(t, f.nodes, "first"), f.dir+"/step"
	f.start(tasks.Task{ID: "steps", Handler: "steps", Input: fmt.Appendf(nil, "%q", file)})
	acknowledged := func() (n int) {
		for fileExists(fmt.Sprint(file, n+1)) {
			n++
		}
		return n
	}
	await(t, "the first step", func() bool { return acknowledged() > 0 })
	f.restart(leaderOf(t, f.Client, f.nodes))
	before := acknowledged()
	await(t, "a further step, or a new attempt", func() bool {
		i, err := f.Get(t.Context(), "steps")
		return acknowledged() > before || err == nil && i.Attempt > 1
	})
	w.signal(t, syscall.SIGKILL)
	_ = w.Wait()
	f.restart(leaderOf(t, f.Client, f.nodes))
	startUserWorker(t, f.nodes, "second")
	i, err := f.Wait(t.Context(), "steps")
	f.must(err)
	if n := acknowledged(); string(i.Value) != fmt.Sprint(n) && string(i.Value) != fmt.Sprint(n+1) {
		t.Errorf("the handler continues at step %s, and %d were acknowledged", i.Value, n)
	}
}

// sumCell adds the variable to its checkpoint. It fails with the sum.
const sumCell = `import "farm"
%s
sum := 0
if _, err := farm.LoadCheckpoint(&sum); err != nil { panic(err) }
sum += %s
if err := farm.SaveCheckpoint(sum); err != nil { panic(err) }
panic(sum)`

// stepProgram needs as many attempts as its input says, and makes one step in each.
const stepProgram = `import ("errors"; "farm"; "os")
func Step(input int) (int, error) {
	done := 0
	if _, err := farm.LoadCheckpoint(&done); err != nil { return 0, err }
	if done/100 == input%10 { return done, nil }
	if err := farm.SaveCheckpoint(done/100*100 + 100 + input); err != nil { return 0, err }
	if input > 20 { os.Exit(1) }
	return 0, errors.New("not yet")
}`

func TestCheckpointsOfCells(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := startCheckpointFarm(t, t.TempDir())
	t.Run("changed namespaces", func(t *testing.T) {
		f := checkpointFarm{t, f.Client, f.nodes, f.dir}
		for _, task := range []tasks.Task{
			{ID: "own", Namespace: "data", Source: fmt.Sprintf(sumCell, "", "n")},
			{ID: "imported", Source: fmt.Sprintf(sumCell, `import "ns/data"`, "data.n")},
		} {
			f.must(f.Namespace("data").Set(t.Context(), "n", 1))
			f.start(task)
			for _, want := range []string{"1", "2", "10", "20"} {
				_, err := f.Wait(t.Context(), task.ID)
				if e, ok := errors.AsType[*tasks.TaskError](err); !ok || e.Message != want {
					t.Fatalf("task %s: %v, want %s", task.ID, err, want)
				}
				if want == "2" {
					f.must(f.Namespace("data").Set(t.Context(), "n", 10))
				}
				_, err = f.Retry(t.Context(), task.ID)
				f.must(err)
			}
		}
	})
	t.Run("batches", func(t *testing.T) {
		for _, chunk := range []int{1, 3, 100} {
			m := f.Map(tasks.Map{Source: stepProgram, Call: "Step", Chunk: chunk, Retries: 2, Backoff: -1}, tasks.Values([]int{1, 10, 12, 3, 22, 2, 23}))
			var got []string
			for j, err := range m.Results(t.Context()) {
				if err != nil {
					j = []byte("failed")
				}
				got = append(got, string(j))
			}
			if want := "101 0 212 failed 222 202 failed"; strings.Join(got, " ") != want {
				t.Errorf("batches of %d give %q, want %s", chunk, got, want)
			}
		}
	})
	t.Run("backup", func(t *testing.T) {
		f := checkpointFarm{t, f.Client, f.nodes, f.dir}
		f.start(tasks.Task{ID: "long", Source: stubbornCell(1)})
		size := f.awaitCheckpoint("long", 0).CheckpointBytes
		if r := runProcess(t, f.dir, "", "task", "show", "long"); !regexp.MustCompile(fmt.Sprintf(`(?m)^checkpoint %d bytes, saved \w+ ago$`, size)).MatchString(r.out) {
			t.Errorf("%+v", r)
		}
		runProcess(t, f.dir, "", "task", "show", "-o", "{{.checkpoint_bytes}}", "long").check(t, 0, fmt.Sprintln(size), "")
		file, to := runProcess(t, f.dir, "", "backup", "-").out, t.TempDir()
		_, err := f.Cancel(t.Context(), "long")
		f.must(err)
		if r := runProcess(t, to, file, "restore", "--interrupted=queue", "-"); r.code != 0 {
			t.Fatalf("%+v", r)
		}
		restored := startCheckpointFarm(t, to)
		restored.must(restored.Unpause(t.Context()))
		restored.wantValue("long", "1")
	})
}
