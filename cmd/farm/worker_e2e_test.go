package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// runningWorker is a "farm worker" process.
type runningWorker struct {
	*runningNode
	name string
}

// startWorker starts a worker with one more environment variable, and waits until the leader has
// accepted it.
func startWorker(t *testing.T, variable string, args ...string) *runningWorker {
	t.Helper()
	w := &runningWorker{runningNode: &runningNode{Cmd: farmProcess(t.Context(), t.TempDir(), append([]string{"worker"}, args...)...)}}
	w.Env, w.Stderr = append(w.Env, variable), &w.errs
	out, err := w.StdoutPipe()
	if err == nil {
		err = w.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.stop)
	line, _ := bufio.NewReader(out).ReadString('\n')
	if _, err := fmt.Sscanf(line, "ready name=%s", &w.name); err != nil {
		t.Fatalf("the worker has ended (%v): %s", w.Wait(), &w.errs)
	}
	return w
}

func (w *runningWorker) wantExit(t *testing.T, code int, text string) {
	t.Helper()
	if err := w.Wait(); w.ProcessState.ExitCode() != code || !strings.Contains(w.errs.String(), text) {
		t.Errorf("worker %s has ended with %v, want exit code %d with %q:\n%s", w.name, err, code, text, &w.errs)
	}
}

// children returns the folders in /proc of the processes that run the worker's cells.
func (w *runningWorker) children() (dirs []string) {
	all, _ := filepath.Glob("/proc/[0-9]*")
	return slices.DeleteFunc(all, func(dir string) bool {
		status, _ := os.ReadFile(dir + "/status")
		return !strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", w.Process.Pid))
	})
}

const endlessCell = `import "time"; for { time.Sleep(time.Second) }`

// The test follows docs/workers.md.
func TestWorkerMachine(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	ports, secret := portstest.Reserve(t, 2), filepath.Join(t.TempDir(), "secret")
	newUser(t).want(0, "", "secret", "create", secret)
	awaitReady(t, startNode(t.Context(), t, "", "--id", "n1", "--no-work", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1], "--secret", secret))
	admin := newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN_FILE="+secret)
	token := admin.want(0, "has the role worker", "token", "create", "--worker", "--queue", "lab", "lab")
	admin.want(exitRefused, "farm token create --worker", "worker", "--join", ports[0])
	admin.want(exitRefused, "needs the role", "worker", "--join", ports[0], "--token", admin.want(0, "", "token", "create", "--role", "work"))
	newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN="+token).want(exitRefused, "has the role worker", "task", "list")

	w := startWorker(t, "FARM_WORKER_TOKEN="+token, "--join", ports[0], "--slots", "3", "--label", "room=7")
	admin.want(0, "42", "submit", "--queue", "lab", "--label", "room=7", "-c", "6*7")
	if list := admin.want(0, "room=7", "worker", "list"); !strings.HasPrefix(list, w.name+"\t\t3\t") || strings.Contains(list, "\n") {
		t.Errorf("the workers are %q", list)
	}
	children := w.children()
	for _, dir := range children {
		for _, file := range []string{"/environ", "/cmdline"} {
			if b, _ := os.ReadFile(dir + file); strings.Contains(string(b), token) {
				t.Errorf("%s has the token", dir+file)
			}
		}
	}
	if len(children) == 0 {
		t.Error("the worker has no process for cells")
	}
	admin.want(0, "a worker whose token applies to it", "task", "show", admin.want(0, "", "submit", "--detach", "-c", "1"))
	admin.want(0, "n1 runs no tasks", "node", "drain", "n1")

	admin.want(0, "receives no new tasks", "worker", "drain", w.name)
	id := admin.want(0, "", "submit", "--detach", "--queue", "lab", "-c", "7*7")
	admin.want(0, "all are busy or draining", "task", "show", id)
	admin.want(0, "again", "worker", "drain", "--undo", w.name)
	admin.want(0, "49", "task", "wait", id)

	spare := startWorker(t, "FARM_WORKER_TOKEN="+token, "--join", ports[0])
	admin.want(0, "receives no new tasks", "worker", "drain", spare.name)
	admin.want(0, "is stopped", "worker", "stop", spare.name)
	spare.wantExit(t, 0, "an operator has stopped it")
	spare = startWorker(t, "FARM_WORKER_TOKEN="+token, "--join", ports[0], "--name", spare.name)
	admin.want(0, "is stopped", "worker", "stop", spare.name)
	spare.wantExit(t, 0, "this worker is drained")
	admin.want(0, "when it returns", "worker", "drain", "--undo", spare.name)
	admin.want(0, "worker.stop", "audit")

	admin.want(0, "worker "+w.name+" stops", "token", "remove", "lab")
	w.wantExit(t, exitRefused, "revoked")
	if list := admin.want(0, "", "worker", "list"); list != "" {
		t.Errorf("the workers are %q", list)
	}
}

// fullPipe returns the end for writing of a pipe that has no space, and that nobody reads.
func fullPipe(t *testing.T) *os.File {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	t.Cleanup(func() { w.Close() })
	raw := succeeds(w.SyscallConn())(t)
	err = raw.Write(func(fd uintptr) bool {
		_, err := syscall.Write(int(fd), make([]byte, 16<<20)) // the pipe does not block, and takes what fits
		return err == nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func TestWorkerWorksAndEndsWithAFullPipe(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	ports := portstest.Reserve(t, 2)
	awaitReady(t, startNode(t.Context(), t, "", "--no-work", "--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1]))
	w, pipe := farmProcess(t.Context(), t.TempDir(), "worker", "--join", ports[0], "--slots", "1"), fullPipe(t)
	w.Stdout, w.Stderr = pipe, pipe
	if err := w.Start(); err != nil {
		t.Fatal(err)
	}
	newUser(t, "FARM_ADDR="+ports[0]).want(0, "42", "submit", "-c", "6*7")
	if err := errors.Join(w.Process.Signal(syscall.SIGTERM), w.Wait()); err != nil {
		t.Error(err)
	}
}

func TestWorkerMachinesSurviveFaults(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir, ctx := t.TempDir(), t.Context()
	farm := startFarm(t, dir, "--no-work")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c, err := tasks.Options{Token: farm.Token()}.Dial(ctx, farm.Addrs()...)
	must(err)
	defer c.Close()
	token, _, err := c.CreateToken(ctx, tasks.TokenOptions{Role: tasks.RoleWorker})
	must(err)
	file := filepath.Join(dir, "worker.token")
	must(os.WriteFile(file, []byte(token), 0o600))
	first := leaderOf(t, c, farm)
	workers := map[string]*runningWorker{}
	for range 2 { // they know only the node that will be killed
		w := startWorker(t, "FARM_WORKER_TOKEN_FILE="+file, "--join", farm.Addrs()[first], "--slots", "2", "--drain-timeout", "1m")
		workers[w.name] = w
	}
	count := 0
	step := func() { // changes a large value
		t.Helper()
		count++
		info, err := c.Run(ctx, tasks.Task{Namespace: "a", Source: "xs[len(xs)-1]++; xs[len(xs)-1]"})
		must(err)
		if string(info.Value) != fmt.Sprint(count) {
			t.Fatalf("step %d has the result %s", count, info.Value)
		}
	}
	_, err = c.Run(ctx, tasks.Task{Namespace: "a", Source: "xs := make([]float64, 2e5)"})
	must(err)
	_, err = c.Submit(ctx, tasks.Task{ID: "endless", Source: endlessCell})
	must(err)

	must(farm.Kill(first))
	step()
	frozen := leaderOf(t, c, farm)
	must(farm.Restart(ctx, first))
	must(farm.Pause(frozen))
	step()
	restartAll(t, farm)
	step()

	var victim *runningWorker
	await(t, "the endless task runs", func() bool {
		info, err := c.Get(ctx, "endless")
		if err == nil && info.State == tasks.Running {
			victim = workers[info.Worker]
		}
		return victim != nil
	})
	children := victim.children()
	must(victim.Process.Kill())
	delete(workers, victim.name)
	await(t, "the task moves, and the dead worker and its processes disappear", func() bool {
		info, err := c.Get(ctx, "endless")
		return err == nil && workers[info.Worker] != nil && !slices.Contains(workersOf(t, c), victim.name) && !slices.ContainsFunc(children, func(dir string) bool {
			status, err := os.ReadFile(dir + "/status")
			return err == nil && !strings.Contains(string(status), "zombie")
		})
	})
	step()
	_, err = c.Cancel(ctx, "endless")
	must(err)
	if info, _ := c.Wait(ctx, "endless"); info == nil || info.State != tasks.Cancelled {
		t.Errorf("the cancelled task is %+v", info)
	}

	// Without a further worker, the task can end only if the last one finishes it.
	_, err = c.Submit(ctx, tasks.Task{ID: "last", Source: `import ("fmt"; "time"); fmt.Println("begun"); time.Sleep(time.Second); 42`})
	must(err)
	await(t, "the last task begins", func() bool { return strings.Contains(runProcess(t, dir, "", "logs", "last").out, "begun") })
	for _, w := range workers {
		must(w.Process.Signal(syscall.SIGTERM))
		w.wantExit(t, 0, "")
	}
	await(t, "the last task has succeeded, and no worker is left", func() bool {
		info, err := c.Get(ctx, "last")
		return err == nil && info.State == tasks.Succeeded && len(workersOf(t, c)) == 0
	})
}

// restartAll kills all nodes, and starts them again.
func restartAll(t *testing.T, farm *localfarm.Cluster) {
	t.Helper()
	restarted := make(chan error)
	if err := errors.Join(farm.Kill(0), farm.Kill(1), farm.Kill(2)); err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		go func() { restarted <- farm.Restart(t.Context(), i) }()
	}
	if err := errors.Join(<-restarted, <-restarted, <-restarted); err != nil {
		t.Fatal(err)
	}
}
