package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// startBareFarm starts a node that runs no tasks, and returns its address.
func startBareFarm(t *testing.T) (f checkpointFarm, addr string) {
	ports := portstest.Reserve(t, 2)
	awaitReady(t, startNode(t.Context(), t, "", "--no-work", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1]))
	f.T = t
	var err error
	f.Client, err = tasks.Dial(t.Context(), ports[0])
	f.must(err)
	t.Cleanup(func() { _ = f.Close() })
	return f, ports[0]
}

// wantNoBlame waits for a task, and checks that it has no failed or lost attempt.
func (f checkpointFarm) wantNoBlame(id string, leastAttempts int) {
	f.Helper()
	i, err := f.Wait(f.Context(), id)
	f.must(err)
	if i.Attempt < leastAttempts || slices.ContainsFunc(i.Causes, func(c string) bool { return !strings.Contains(c, ": returned: ") }) {
		f.Errorf("task %s has %d attempts and the causes %q", id, i.Attempt, i.Causes)
	}
}

// signalAll signals the children of a worker and then the worker.
func (w *runningWorker) signalAll(s syscall.Signal) {
	for _, dir := range w.children() {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		_ = syscall.Kill(pid, s) // a child that was starting can have ended
	}
	_ = w.Process.Signal(s)
}

const stubbornProgram = `import ("farm"; "time")
func Step(n int) (int, error) {
	var steps []int
	if _, err := farm.LoadCheckpoint(&steps); err != nil || len(steps) == n { return len(steps), err }
	if err := farm.SaveCheckpoint(append(steps, 1)); err != nil { return 0, err }
	time.Sleep(time.Hour)
	return 0, nil
}`

// Tasks without retries meet four workers that stop, each in another way.
func TestStoppedWorkersCostNothing(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f, addr := startBareFarm(t)
	admin := newUser(t, "FARM_ADDR="+addr)
	startOne := func(timeout string) *runningWorker {
		return startWorker(t, "FARM_WORKER_DRAIN_TIMEOUT="+timeout, "--join", addr, "--slots", "5")
	}
	awaitDraining := func() {
		await(t, "the worker drains", func() bool {
			s, err := f.Status(t.Context())
			return err == nil && !slices.ContainsFunc(s.Workers, func(w tasks.WorkerStatus) bool { return w.State == "ready" })
		})
	}
	ends := []struct {
		timeout string
		signal  func(*runningWorker)
	}{
		{"600ms", func(w *runningWorker) { _ = w.Process.Signal(syscall.SIGTERM) }},
		{"600ms", func(w *runningWorker) { w.signalAll(syscall.SIGTERM); awaitDraining(); w.signalAll(syscall.SIGTERM) }},
		{"600ms", func(w *runningWorker) { w.signalAll(syscall.SIGINT) }},
		{"1h", func(w *runningWorker) { w.signalAll(syscall.SIGINT); awaitDraining(); w.signalAll(syscall.SIGINT) }},
	}
	stubborn := stubbornCell(len(ends))
	andThen := strings.TrimSuffix(stubborn, "len(s.attempts)")
	f.must(f.Namespace("own").Set(t.Context(), "n", 0))
	f.must(f.Namespace("data").Set(t.Context(), "n", 0))
	f.start(tasks.Task{ID: "endless", Source: endlessCell}) // it is the first, so it runs when the others do
	f.start(tasks.Task{ID: "private", Source: stubborn})
	f.start(tasks.Task{ID: "own", Namespace: "own", Source: andThen + "n++"})
	f.start(tasks.Task{ID: "behind", Namespace: "own", Source: "n"})
	f.start(tasks.Task{ID: "transaction", Source: `import "ns/data"` + "\n" + andThen + "data.n++; data.n"})
	_, err := f.Map(tasks.Map{ID: "job", Source: stubbornProgram, Call: "Step"}, tasks.Values([]int{len(ends)})).Submit(t.Context())
	f.must(err)
	inJob, err := f.List(t.Context(), tasks.Filter{Job: "job"})
	f.must(err)
	saved := map[string]time.Time{"private": {}, "own": {}, "transaction": {}, inJob[0].ID: {}}
	for _, end := range ends {
		w := startOne(end.timeout)
		for id, before := range saved {
			await(t, "a new checkpoint of "+id, func() bool {
				saved[id] = f.awaitCheckpoint(id, 0).CheckpointSaved
				return saved[id].After(before)
			})
		}
		end.signal(w)
		w.wantExit(t, 0, `msg="this worker has ended" reason="it was asked to stop"`)
	}
	await(t, "the status has the endless task", func() bool {
		s, err := f.Status(t.Context())
		return err == nil && slices.ContainsFunc(s.Problems, func(p tasks.Problem) bool {
			return p.Kind == "stuck" && p.Task == "endless" && strings.HasPrefix(p.Message, "1 task starts again and again")
		})
	})
	admin.want(0, "attempt 3: returned: workers keep stopping", "task", "show", "endless")

	w := startOne("1h")
	for id := range saved {
		f.wantNoBlame(id, len(ends)+1)
	}
	f.wantValue("private", fmt.Sprint(len(ends)))
	f.wantValue("behind", "1")
	f.wantValue("transaction", "1")
	timeline, err := f.Attempts(t.Context(), tasks.AttemptFilter{Task: "endless"})
	f.must(err)
	if slices.ContainsFunc(timeline.Attempts, func(a tasks.AttemptSpan) bool { return a.Outcome != "returned" && a.Outcome != "running" }) {
		t.Errorf("%+v", timeline.Attempts)
	}

	children := w.children()
	f.must(w.Process.Kill())
	if len(children) == 0 {
		t.Error("the worker has no children")
	}
	await(t, "the children of the killed worker end", func() bool {
		return !slices.ContainsFunc(children, func(dir string) bool {
			status, err := os.ReadFile(dir + "/status")
			return err == nil && !strings.Contains(string(status), "zombie")
		})
	})
}

func TestWorkerEndsByItself(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	_, addr := startBareFarm(t)
	newUser(t).want(0, `msg="this worker has ended" reason="it has had no task`, "worker", "--join", addr, "--idle-exit", "1s")
	newUser(t, "FARM_WORKER_LIFETIME=1s").want(0, `msg="this worker has ended" reason="the end of its lifetime`, "worker", "--join", portstest.Reserve(t, 1)[0])
}

func TestLongTaskNeedsALongLifetime(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f, addr := startBareFarm(t)
	endIn := func(d time.Duration) string { return fmt.Sprint("SLURM_JOB_END_TIME=", time.Now().Add(d).Unix()) }
	startWorker(t, endIn(time.Hour), "--join", addr, "--name", "short")
	f.start(tasks.Task{ID: "long", Source: "1", Duration: 2 * time.Hour})
	f.start(tasks.Task{ID: "quick", Source: "2", Duration: time.Minute})
	f.wantValue("quick", "2")
	startWorker(t, endIn(3*time.Hour), "--join", addr, "--name", "long")
	if i, err := f.Wait(t.Context(), "long"); err != nil || i.Worker != "long" || i.Attempt != 1 {
		t.Errorf("%+v, %v", i, err)
	}
}

func TestTaskOutlivesLifetimes(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f, addr := startBareFarm(t)
	f.start(tasks.Task{ID: "long", Source: stubbornCell(4)})
	for round := 0; ; round++ { // the lifetimes grow, so that they also suffice on a slow machine
		newUser(t).want(0, "the end of its lifetime", "worker", "--join", addr, "--drain-timeout", "1h", "--lifetime", fmt.Sprint(2000+100*round*round, "ms"))
		i, err := f.Get(t.Context(), "long")
		f.must(err)
		if i.State.Final() {
			break
		}
	}
	f.wantValue("long", "4")
	f.wantNoBlame("long", 5)
}

// The leader must commit the return of its own attempt before it hands over the leadership.
func TestStoppedLeaderReturnsItsAttempts(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := startCheckpointFarm(t, t.TempDir())
	ids := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i"} // more than two nodes can run
	for _, id := range ids {
		f.start(tasks.Task{ID: id, Source: stubbornCell(1)})
	}
	leader, own := leaderOf(t, f.Client, f.nodes), []string{}
	for _, id := range ids {
		if f.awaitCheckpoint(id, 0).Worker == f.nodes.Nodes()[leader].ID {
			own = append(own, id)
		} else {
			_, err := f.Cancel(t.Context(), id)
			f.must(err)
		}
	}
	f.must(f.nodes.Terminate(leader))
	if len(own) == 0 {
		t.Error("the leader has had no attempt")
	}
	for _, id := range own {
		f.wantNoBlame(id, 2)
	}
}
