package compat

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"farm/internal/dev/released"
	"farm/scheduler"
	"farm/tasks"
)

// startWorker starts a command "farm worker" and waits until it has joined. stop ends it with SIGTERM, and so does
// the end of the test.
func startWorker(t *testing.T, cmd *exec.Cmd) (stop func()) {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = commandTimeout
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		_ = cmd.Cancel() // the worker may have ended with its context
		_ = cmd.Wait()   // the same context would be its error
		if !cmd.ProcessState.Success() {
			t.Errorf("farm worker ended with %v: %s", cmd.ProcessState, &stderr)
		}
	})
	t.Cleanup(stop)
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if !strings.HasPrefix(line, "ready name=") {
		t.Fatalf("farm worker printed %q, not that it is ready: %v", line, err)
	}
	return stop
}

// side is one of the two versions of a mixed farm.
type side struct {
	name   string // also of its worker, of the value of the worker's label "side", and of its unit of the resource "seat"
	binary string
	node   int // a node that runs it
}

// Clients, leaders and worker machines of a release and of this version run programs and commands in each
// combination. A program contains a part of the farm that has compiled it, so it has the version of its client.
func TestMixedWorkers(t *testing.T) {
	needConfinement(t)
	mixWorkers(t, released.Last)
}

func TestMixedWorkersOfOlderReleases(t *testing.T) {
	needConfinement(t)
	for _, r := range olderReleases {
		if r.Level >= scheduler.WorkerMachines {
			t.Run(r.Version, func(t *testing.T) { mixWorkers(t, r) })
		}
	}
}

func mixWorkers(t *testing.T, r released.Release) {
	m := startMixed(t, r)
	m.secure()
	m.writeWorkFiles()
	before, after := side{"old", m.old, oldNode}, side{"new", current, newNode}
	stopOld, stopNew := m.join(before), m.join(after)
	for _, leader := range []side{before, after} {
		m.lead(leader.node)
		for _, client := range []side{before, after} {
			for _, worker := range []side{before, after} {
				if client != leader || worker != leader {
					m.checkWork(fmt.Sprintf("%s-client.%s-leader.%s-worker", client.name, leader.name, worker.name), client, worker)
				}
			}
		}
	}
	if r.Level >= scheduler.NamedFiles {
		m.checkEqualInputs("before", "before.0\nbefore-twice.1")
		m.checkNamedFile("before")
	} else if r.Level >= scheduler.ReusedResults {
		m.checkEqualInputs("before", "before.0\nbefore.0")
		m.checkNamedFile("before")
	} else if out, err := m.command(current, "run", "--reuse", "--", "true"); err == nil || !strings.Contains(out, "feature level 4") {
		m.t.Errorf("--reuse before the upgrade: %v\n%s", err, out)
	}
	m.compare()

	// A program of the release moves to the new worker and back with its checkpoint. Meanwhile the nodes are upgraded.
	stopNew()
	m.must(m.PauseQueue(m.ctx, "later"))
	m.output(before, "run", "--id", "paused", "--detach", "--queue", "later", "--files", "in/*", "--file", "note.txt", "--", "cat", "note.txt", "{}")
	m.output(before, "submit", "--id", "relay", "--detach", "--resource", "seat=1", "./probe", "--", "relay")
	m.awaitProgress("relay", 1)
	stopNew = m.join(after)
	stopOld()
	m.awaitProgress("relay", 2)
	m.upgradeAll()
	// Files keep their attributes only while the farm lists no worker of an earlier level, and results with and without them differ.
	m.awaitDeparture(before.name)
	m.checkEqualInputs("after", "after.0\nafter-twice.1")
	m.checkNamedFile("after")
	m.must(m.ResumeQueue(m.ctx, "later"))
	m.expectOutput("the paused job", m.output(after, "job", "results", "paused"), "note one\nnote two")
	// The files have an unusual mode. That changes neither the job of the release, nor keeps its worker from a new job.
	line := []string{"--files", "in/*", "--file", "note.txt", "--", "cat", "note.txt", "{}"}
	m.expectOutput("the continued job", m.output(after, append([]string{"run", "--id", "paused"}, line...)...), "note one\nnote two")
	m.join(before)
	m.expectOutput("a job for the old worker", m.output(after, append([]string{"run", "--label", "side=old"}, line...)...), "note one\nnote two")
	stopNew()
	m.expectOutput("the relay", m.output(after, "task", "wait", "-o", "{{.stdout}}", "relay"), "[old new old]")
	if r.Level >= released.Level4.Level {
		m.join(after)
		m.checkSecondAttempt(before)
		m.checkSecondAttempt(after)
	}
	m.compare()
	m.replay()
}

// checkSecondAttempt runs a job on the two worker machines, whose command hangs on one of them.
func (m *mixed) checkSecondAttempt(hung side) {
	m.t.Helper()
	script := "if [ $FARM_WORKER = " + hung.name + " ]; then sleep 3600; fi; echo {n}"
	out := m.output(side{binary: current}, "run", "--speculate", "--resource", "seat=1", "--grid", "n=1,2", "--shell", "--", script)
	m.expectOutput("a job that hangs on the "+hung.name+" worker", out, "1\n2")
}

// awaitDeparture waits until the farm no longer lists a worker that has stopped.
func (m *mixed) awaitDeparture(worker string) {
	m.t.Helper()
	m.until("the farm still lists the worker "+worker, func() bool {
		s, err := m.Status(m.ctx)
		m.must(err)
		return !slices.ContainsFunc(s.Workers, func(w tasks.WorkerStatus) bool { return w.ID == worker })
	})
	m.compare() // the next client can ask any node
}

// checkEqualInputs runs a command once, and then reuses it in a job that has its input twice. The command prints the ID
// of its task. All nodes must agree on the inputs that get the earlier result.
func (m *mixed) checkEqualInputs(id, want string) {
	m.t.Helper()
	run := func(id, grid string) string {
		return m.output(side{binary: current}, "run", "--id", id, "--reuse", "--grid", grid, "--shell", "--", ": {n}; echo $FARM_TASK")
	}
	run(id, "n="+id)
	m.expectOutput("equal inputs "+id+" the upgrade", run(id+"-twice", "n="+id+","+id), want)
}

// checkNamedFile edits a file that a command names by its absolute path. Only the job without an edit before it reuses a result.
func (m *mixed) checkNamedFile(id string) {
	m.t.Helper()
	path := filepath.Join(m.dir, id+".txt")
	for i, step := range []struct{ edit, want string }{{"one", "one %s-named0"}, {"", "one %s-named0"}, {"three", "three %s-named2"}} {
		if step.edit != "" {
			m.must(os.WriteFile(path, []byte(step.edit), 0o600))
		}
		out := m.output(side{binary: current}, "run", "--id", fmt.Sprint(id, "-named", i), "--reuse", "--shell", "--", "echo $(cat "+path+") $FARM_JOB")
		m.expectOutput("a named file "+id+" the upgrade", out, fmt.Sprintf(step.want, id))
	}
}

// writeWorkFiles writes a token for workers, a program and its inputs into the folder of the commands.
func (m *mixed) writeWorkFiles() {
	m.t.Helper()
	token, _, err := m.CreateToken(m.ctx, tasks.TokenOptions{Role: tasks.RoleWorker})
	m.must(err)
	m.must(os.CopyFS(filepath.Join(m.dir, "probe"), os.DirFS("testdata/probe")))
	m.must(os.Mkdir(filepath.Join(m.dir, "in"), 0o700))
	for name, text := range map[string]string{"worker.token": token, "note.txt": "note ", "in/1": "one\n", "in/2": "two\n"} {
		m.must(os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o600))
	}
}

// join starts the worker machine of a side.
func (m *mixed) join(s side) (stop func()) {
	m.t.Helper()
	cmd := exec.CommandContext(m.ctx, s.binary, append([]string{"worker", "--join", strings.Join(m.nodes.Addrs(), ","), "--token-file", "worker.token",
		"--name", s.name, "--label", "side=" + s.name, "--resource", "seat=" + s.name + ",", "--cpus", "2", "--memory", "2GiB",
		"--drain-timeout", "1ms"}, allowAll(m.t)...)...)
	cmd.Dir = m.dir
	return startWorker(m.t, cmd)
}

// checkWork lets a client run a command, a function of the program and its function main on a worker. id begins the
// names of these tasks and of their folders.
func (m *mixed) checkWork(id string, client, worker side) {
	m.t.Helper()
	run := func(verb string, args ...string) string {
		common := []string{verb, "--id", id + "." + verb, "--label", "side=" + worker.name, "--file", "note.txt", "--out-dir", id}
		return m.output(client, slices.Concat(common, args)...)
	}
	m.expectOutput(id+": commands", run("run", "--files", "in/*", "--shell", "--", "cat note.txt {} | tee {}.copy"), "note one\nnote two")
	m.expectOutput(id+": the fold of calls", run("map", "--files", "in/*", "--call", "Shout", "--fold", id+":Collect", "./probe"), `"NOTE ONE;NOTE TWO;"`)
	m.expectOutput(id+": main",
		run("submit", "--retries", "1", "--backoff", "0", "--arg", "a=b", "--cpus", "1", "--memory", "1GiB", "--resource", "seat=1", "./probe", "--", "report"),
		"map[kept:7] true true map[a:b] [note.txt] 1 1073741824 ["+worker.name+"]")
	for name, want := range map[string]string{"in/2.copy": "note two", "in/2.loud": "NOTE TWO", "report.txt": "written"} {
		m.expectOutput(id+": the file "+name, readText(m.t, filepath.Join(m.dir, id), name), want)
	}
	for n, want := range []string{"returned", "panic"} {
		child, _ := m.Wait(m.ctx, fmt.Sprint(id, ".submit/", n+2)) // the task has the error
		if child == nil || child.Error == nil || !strings.Contains(child.Error.Error(), want) {
			m.t.Errorf("%s: the call that must fail with %q is %+v", id, want, child)
		}
	}
	last, err := m.Wait(m.ctx, id+".submit/4")
	m.must(err)
	m.expectOutput(id+": the tasks of main", last.Worker+" "+string(last.Results[0]), worker.name+" 42")
}

// output runs a command of a side that must succeed, and returns its standard output.
func (m *mixed) output(s side, args ...string) string {
	m.t.Helper()
	var stderr bytes.Buffer
	cmd := m.prepare(s.binary, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		m.must(fmt.Errorf("%s farm %q: %w\n%s%s", s.name, args, err, out, &stderr))
	}
	return strings.TrimSpace(string(out))
}

func (m *mixed) expectOutput(what, got, want string) {
	m.t.Helper()
	if got != want {
		m.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func (m *mixed) awaitProgress(id string, done int64) {
	m.t.Helper()
	i := m.awaitTask(id, fmt.Sprint("does not reach step ", done), func(i *tasks.Info) bool {
		return i.State.Final() || i.Progress != nil && i.Progress.Done == done
	})
	if i.State.Final() {
		m.t.Fatalf("task %s has ended before step %d: %v\n%s", id, done, i.Error, i.Stdout)
	}
}
