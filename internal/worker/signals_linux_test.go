package worker

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/sandbox"
	"farm/internal/sandbox/procfs"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
)

// commandMachine is a worker for commands. It runs in the process of the test, so a drain stands
// for its own signal.
type commandMachine struct {
	*leader
	gates string // folder with a named pipe for each task
	work  string // its --work-dir
}

// startCommands returns a worker with an endless drain. Workers for commands use the folder that
// all farms share.
func startCommands(t *testing.T, slowSender time.Duration) commandMachine {
	if err := sandbox.CheckCommands(); err != nil && os.Getenv("FARM_TEST_TOOLS") == "required" {
		t.Fatal(err)
	} else if err != nil {
		t.Skip(err)
	}
	gates, work := t.TempDir(), t.TempDir()
	return commandMachine{gates: gates, work: work, leader: start(t, func(c *Setup) {
		c.Slots, c.Allow = 8, Allowance{Kinds: []string{"commands"}, WorkDir: work}
		c.Limits.DrainTimeout, c.Limits.slowSender = time.Hour, slowSender
	})}
}

// prelude defines "pause", which tells the test that the script is ready, and waits for open or for
// a signal.
const prelude = `exec 3<>"$0"; pause() { echo ready >&2; read line <&3; }; `

// run assigns a script, and waits until it pauses.
func (m commandMachine) run(task, script string, timeout time.Duration) {
	m.t.Helper()
	gate := m.gates + "/" + task
	if err := syscall.Mkfifo(gate, 0o600); err != nil {
		m.t.Fatal(err)
	}
	m.send(assign(&api.Assign{Task: task, Attempt: 1, Kind: string(kinds.Command), Order: m.nextOrder(), Timeout: int64(timeout),
		Work: encode(&api.Work{Argv: []string{"sh", "-c", prelude + script, gate}})}))
	if timeout == 0 {
		m.awaitText(task, "ready")
	}
}

func (m commandMachine) awaitText(task, text string) {
	m.t.Helper()
	m.await(task+" to say "+text, func() bool { return strings.Contains(m.streamed(task, true), text) })
}

// open ends the present or next pause of a script.
func (m commandMachine) open(task string) {
	m.t.Helper()
	gate, err := os.OpenFile(m.gates+"/"+task, os.O_RDWR, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	defer gate.Close()
	if _, err := gate.WriteString("\n"); err != nil {
		m.t.Fatal(err)
	}
}

// wantReturns waits for the end of the tasks, which must go back to the farm without a result.
func (m commandMachine) wantReturns(tasks ...string) {
	m.t.Helper()
	for _, task := range tasks {
		reported := func(c *api.Complete) bool { return c.Task == task }
		m.await("the end of "+task, func() bool {
			return slices.ContainsFunc(m.completes, reported) || slices.ContainsFunc(m.returns, func(r *api.AttemptRef) bool { return r.Task == task })
		})
		for _, c := range m.soFar().completes {
			if reported(c) && c.Ending != api.Ending_DISTURBED {
				m.t.Errorf("%s has a result: %v", task, c)
			}
		}
	}
}

// descendants returns the processes below one, parents first.
func descendants(pid int) (all []int) {
	for _, thread := range procfs.Numbers(procfs.Path(pid, "task")) {
		for word := range strings.FieldsSeq(string(procfs.Read(procfs.Path(pid, fmt.Sprint("task/", thread, "/children"))))) {
			child, _ := strconv.Atoi(word)
			all = append(append(all, child), descendants(child)...)
		}
	}
	return all
}

// handles returns handles of the worker's processes. Unlike an ID, a handle never reaches a later
// process.
func handles(t *testing.T) (all []*os.Process) {
	for _, pid := range descendants(os.Getpid()) {
		p, _ := os.FindProcess(pid) // it never fails on Linux
		t.Cleanup(func() { _ = p.Release() })
		all = append(all, p)
	}
	return all
}

// reactions are the ways in which commands answer a signal.
var reactions = map[string]string{
	"dies":               `pause`,
	"stops-cleanly":      `trap 'echo partial; exit 0' HUP INT TERM; pause`,
	"fails":              `trap 'exit 3' HUP INT TERM; pause`,
	"works-on":           `trap 'caught=1' HUP INT TERM; pause; if [ "$caught" ]; then pause; fi; echo partial`,
	"child-dies":         `trap : HUP INT TERM; (pause); echo partial`,
	"grandchild-catches": `trap : HUP INT TERM; (trap : HUP INT TERM; (trap 'exit 0' HUP INT TERM; pause); :); echo partial`,
}

func TestSignalsToAllProcessesInAnyOrder(t *testing.T) {
	tier.Nightly(t)
	for seed := range seeds.Range(3, 6) {
		s := []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP}[seed%3]
		t.Run(fmt.Sprint(seed, " ", s), func(t *testing.T) {
			m := startCommands(t, time.Hour)
			var tasks []string
			for task, script := range reactions {
				m.run(task, script, 0)
				tasks = append(tasks, task)
			}
			order := append(handles(t), nil) // nil is the worker
			rand.New(rand.NewPCG(seed, 0)).Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
			for _, p := range order {
				switch {
				case p != nil:
					_ = p.Signal(s)                  // it may have ended
					time.Sleep(5 * time.Millisecond) // gives a command the chance to end before the next signal
				case s != syscall.SIGHUP:
					m.drain()
				}
			}
			for _, task := range tasks { // a shell can also miss a signal just before it pauses
				m.open(task)
				m.open(task)
			}
			m.wantReturns(tasks...)
		})
	}
}

// The worker keeps running after SIGHUP, so no drain ends a command that can have no result any
// more.
func TestWorkerGoesOnAfterSIGHUP(t *testing.T) {
	tier.Gate(t)
	m := startCommands(t, 0)
	m.run("deaf", `trap '' HUP; pause`, 0)
	m.run("cancelled", `trap '' HUP; trap 'echo stopped >&2; read line <&3' TERM; pause & wait`, 0)
	m.send(stopTask("cancelled"))
	m.awaitText("cancelled", "stopped")
	for _, p := range handles(t) {
		_ = p.Signal(syscall.SIGHUP) // a process for cells can end of it while it starts
	}
	m.open("cancelled")
	if c := m.report("cancelled", 1); c.Ending != api.Ending_STOPPED {
		t.Errorf("the cancelled command: %v", c)
	}
	m.wantReturns("deaf")
	m.run("next", `pause; echo whole`, 0)
	m.open("next")
	if c := m.report("next", 1); c.Ending != api.Ending_SUCCESS {
		t.Errorf("the next command: %v", c)
	}
}

func TestCommandsKeepTheirOwnEndings(t *testing.T) {
	tier.Gate(t)
	endings := []struct{ task, script, cause string }{
		{"whole", `pause; echo whole`, ""},
		{"exit", `pause; exit 3`, "exit code 3"},
		{"self", `pause; kill $$`, "signal SIGTERM"},
		{"group", `pause; kill -KILL 0`, "signal SIGKILL"},
		{"child", `pause; sh -c 'kill $$'; exit $?`, "exit code 143"},
		{"tidy", `pause; trap 'exit 0' TERM; kill 0`, ""},
	}
	for _, drains := range []bool{false, true} {
		t.Run(fmt.Sprint("drain ", drains), func(t *testing.T) {
			m := startCommands(t, 0)
			m.onReport = settleReport
			m.run("late", `pause`, time.Millisecond)
			for _, e := range endings {
				m.run(e.task, e.script, 0)
			}
			if c := m.report("late", 1); !strings.Contains(c.Cause, "timed out") {
				t.Errorf("the timeout: %v", c)
			}
			if drains {
				m.drain()
			}
			for _, e := range endings {
				m.open(e.task)
			}
			for _, e := range endings {
				if c := m.report(e.task, 1); (c.Ending == api.Ending_SUCCESS) != (e.cause == "") || !strings.Contains(c.Cause, e.cause) {
					t.Errorf("%s: %v", e.task, c)
				}
			}
		})
	}
}
