package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"farm/internal/api"
	"farm/tasks"
)

// This file starts and ends machines, which are processes of "farm worker". It also has the faults
// of the scenario "workers", in which a machine fails while it runs a long task.

const (
	machinePrefix = "machine-"
	machineSlots  = 3
)

// machine is one process of "farm worker". It reaches the nodes through their proxies.
type machine struct {
	name string
	proc *childProcess
}

func (c *cluster) machineTokenPath() string { return filepath.Join(c.options.dir, "worker.token") }

// startMachines creates a token for workers, and starts the machines of the scenario.
func (c *cluster) startMachines(ctx context.Context) error {
	client, err := c.dial(ctx, callTimeout)
	if err != nil {
		return err
	}
	defer client.Close()
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	token, _, err := client.CreateToken(limited, tasks.TokenOptions{Role: tasks.RoleWorker})
	if err != nil {
		return fmt.Errorf("create the token of the machines: %w", err)
	}
	if err := os.WriteFile(c.machineTokenPath(), []byte(token), 0o600); err != nil {
		return err
	}
	for i := range c.options.machines {
		if err := c.spawnMachine(machinePrefix + strconv.Itoa(i+1)); err != nil {
			return err
		}
	}
	return c.awaitHealthy(ctx)
}

func (c *cluster) spawnMachine(name string) error {
	log, err := os.OpenFile(filepath.Join(c.options.dir, name+".log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(c.options.binary, "worker", "--join", strings.Join(c.proxyAddrs(), ","), "--token-file", c.machineTokenPath(),
		"--name", name, "--slots", strconv.Itoa(machineSlots), "--drain-timeout", cmp.Or(c.options.drainTimeout, time.Second).String())
	if c.options.runsPrograms {
		if err := os.MkdirAll(c.gatesPath(), 0o700); err != nil {
			return err
		}
		cmd.Args = append(cmd.Args, "--allow", "programs", "--allow", "commands", "--work-dir", c.workPath(name), "--grant", "read:gates="+c.gatesPath())
		cmd.Env = append(os.Environ(), "PATH="+c.toolsPath(name)+":"+os.Getenv("PATH"))
	}
	cmd.Stdout, cmd.Stderr = log, log
	c.mu.Lock() // so that the proxies know the process before its first connection
	defer c.mu.Unlock()
	p, err := startProcess(cmd)
	if err != nil {
		return err
	}
	c.machines = append(c.machines, &machine{name, p})
	c.nameByPID[p.pid()] = name
	return nil
}

// runningMachines returns the machines that the harness has not ended.
func (c *cluster) runningMachines() []*machine {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.machines)
}

// machineProblem returns the reason why a machine is not ready, or nil. ready is true for the
// names of the workers that are ready.
func (c *cluster) machineProblem(ready map[string]bool) error {
	for _, m := range c.runningMachines() {
		if m.proc.hasExited() {
			return fmt.Errorf("%s has ended by itself: %v", m.name, m.proc.cmd.ProcessState)
		}
		if !ready[m.name] {
			return fmt.Errorf("%s is not ready", m.name)
		}
	}
	return nil
}

// listedWorker returns a worker as the leader lists it, or nil. ok is false if no leader
// answers.
func (c *cluster) listedWorker(ctx context.Context, name string) (w *api.WorkerInfo, ok bool) {
	leader := c.leader(ctx)
	if leader == nil {
		return nil, false
	}
	s, err := c.status(ctx, leader)
	if i := slices.IndexFunc(s.GetWorkers(), func(w *api.WorkerInfo) bool { return w.Id == name }); i >= 0 {
		w = s.Workers[i]
	}
	return w, err == nil
}

// endMachine ends a machine with SIGKILL or SIGTERM, and checks that it leaves no process behind.
func (h *harness) endMachine(ctx context.Context, m *machine, sig syscall.Signal) error {
	children := childProcesses(m.proc.pid())
	if err := m.proc.terminate(sig, stopTimeout); err != nil {
		h.violate(promiseLive, "%s: %v", m.name, err)
	} else if !endedAsAsked(m.proc, sig) {
		h.violate(promiseLive, "%s received the signal %q, but ended with %v", m.name, sig, m.proc.cmd.ProcessState)
	}
	h.cluster.mu.Lock()
	h.cluster.machines = slices.DeleteFunc(h.cluster.machines, func(o *machine) bool { return o == m })
	h.cluster.mu.Unlock()
	err := h.waitUntil(ctx, "its child processes end", func() bool {
		children = slices.DeleteFunc(children, processIsGone)
		return len(children) == 0
	})
	if err != nil && ctx.Err() == nil {
		h.violate(promiseBounded, "%s has ended, but its child processes %v still run", m.name, children)
	}
	return ctx.Err()
}

// endedAsAsked reports whether a process has exited with code 0 after SIGTERM, or has died of
// SIGKILL.
func endedAsAsked(p *childProcess, sent syscall.Signal) bool {
	code, killedBy := p.exitStatus()
	if sent == syscall.SIGTERM {
		return code == 0
	}
	return killedBy == sent
}

// checkUnlisted checks that a machine that has ended disappears from the farm.
func (h *harness) checkUnlisted(ctx context.Context, name string) error {
	err := h.waitUntil(ctx, name+" leaves the list of workers", func() bool {
		w, answered := h.cluster.listedWorker(ctx, name)
		return answered && w == nil
	})
	if err != nil && ctx.Err() == nil {
		h.violate(promiseBounded, "%v", err)
	}
	return ctx.Err()
}

// checkMachines checks that only machines have run tasks. It then stops them, which must leave
// nothing behind.
func (h *harness) checkMachines(ctx context.Context, finalStates map[string]*tasks.Info) error {
	machines := h.cluster.runningMachines()
	if len(machines) == 0 {
		return nil
	}
	for id, info := range finalStates {
		if info.Worker != "" && !strings.HasPrefix(info.Worker, machinePrefix) {
			h.violate(promiseLimits, "task %s ran on %s, although the nodes have --no-work", id, info.Worker)
		}
	}
	for _, m := range machines {
		if err := errors.Join(h.endMachine(ctx, m, syscall.SIGTERM), h.checkUnlisted(ctx, m.name)); err != nil {
			return err
		}
	}
	h.recordCheck("only worker machines ran tasks; those that ended left no process and no entry in the list of workers")
	return nil
}

// ---- faults ----

// machineFault is a fault of the machine that runs longTask, which must then continue on another
// machine. The fault calls the function "meanwhile" while the machine is out of action. It returns
// its evidence when the farm has as many machines as before.
type machineFault func(ctx context.Context, h *harness, r *rand.Rand, longTask *checkpointTask, meanwhile func() error) (string, error)

// The values of the parameter withLeader of onMachine.
const leaderSurvives, leaderDies = false, true

// onMachine returns the fault that injects a machineFault during a long task and a map. If
// withLeader is true, the leader dies at the same time.
func onMachine(inject machineFault, withLeader bool) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		longTask, err := h.startCheckpointTask(ctx)
		if err != nil {
			return "", err
		}
		job, err := h.startFoldedMap(ctx)
		if err != nil {
			return "", err
		}
		leaderEvidence := ""
		evidence, err := inject(ctx, h, r, longTask, func() (err error) {
			if withLeader {
				leaderEvidence, err = killLeader(ctx, h, r)
				leaderEvidence = "; leader: " + leaderEvidence
			}
			return err
		})
		if err != nil {
			return "", err
		}
		resumed, err := h.verifyCheckpointTask(ctx, longTask)
		if err != nil {
			return "", err
		}
		return evidence + leaderEvidence + "; " + resumed, h.checkFoldedMap(ctx, job)
	}
}

// endBy returns the machineFault that ends a machine with a signal. Its replacement has the same
// name or a new one.
func endBy(sig syscall.Signal) machineFault {
	return func(ctx context.Context, h *harness, r *rand.Rand, longTask *checkpointTask, meanwhile func() error) (string, error) {
		old, name := longTask.machine, longTask.machine.name
		if r.IntN(2) == 0 {
			// The number is above those of the first machines, and unique.
			name = fmt.Sprint(machinePrefix, h.cluster.options.machines+int(h.lastNumber.Add(1)))
		}
		ended := make(chan error, 1)
		go func() { ended <- h.endMachine(ctx, old, sig) }()
		if err := errors.Join(meanwhile(), <-ended); err != nil {
			return "", err
		}
		if err := h.cluster.spawnMachine(name); err != nil {
			return "", err
		}
		evidence := fmt.Sprintf("%s was %v, %s replaces it", old.name, sig, name)
		if name == old.name {
			return evidence, nil
		}
		return evidence, h.checkUnlisted(ctx, old.name)
	}
}

// freezeMachine stops a machine until another one has its long task. The old attempt then goes on,
// and tries to save.
func freezeMachine(ctx context.Context, h *harness, _ *rand.Rand, longTask *checkpointTask, meanwhile func() error) (string, error) {
	if err := longTask.machine.proc.signal(syscall.SIGSTOP); err != nil {
		return "", err
	}
	err := meanwhile()
	if err == nil {
		err = h.awaitMove(ctx, longTask)
	}
	return longTask.machine.name + " stood still", errors.Join(err, longTask.machine.proc.signal(syscall.SIGCONT))
}

// machineLinks returns the links between a machine and all nodes.
func (h *harness) machineLinks(m *machine) (links []link) {
	for _, n := range h.cluster.members() {
		links = append(links, link{m.name, n.id}, link{n.id, m.name})
	}
	return links
}

// cutMachine disconnects a machine until another one has its long task.
func cutMachine(ctx context.Context, h *harness, r *rand.Rand, longTask *checkpointTask, meanwhile func() error) (string, error) {
	rule := cutOrRefuse(r)
	h.cluster.net.setRule(rule, h.machineLinks(longTask.machine)...)
	defer h.cluster.net.heal()
	if err := meanwhile(); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s had no network (connections refused: %v)", longTask.machine.name, rule.refuse), h.awaitMove(ctx, longTask)
}

// stepsBeforeInterruption is the number of steps after which farm waits about 15 seconds for a long
// task on a silent machine. The wait grows with the age of the attempt.
const stepsBeforeInterruption = quickSteps + 14

// interruptMachine disconnects a machine only until the farm waits for its long task, which must
// then go on in the same attempt. The first attempt never ends by itself, so the fault finally
// stops the machine with SIGTERM. After SIGKILL the farm would wait again, because the proxy hides
// the death of the process.
func interruptMachine(ctx context.Context, h *harness, r *rand.Rand, longTask *checkpointTask, meanwhile func() error) (string, error) {
	// awaitSteps waits until the task has saved so many steps, or its first attempt is over.
	awaitSteps := func(steps int) error {
		return h.waitUntil(ctx, "the long task goes on", func() bool {
			return longTask.refresh(ctx) && (longTask.firstAttemptIsOver() || len(longTask.ackedSteps) >= steps)
		})
	}
	if err := awaitSteps(stepsBeforeInterruption); err != nil {
		return "", err
	}
	h.cluster.net.setRule(linkRule{cut: true}, h.machineLinks(longTask.machine)...)
	err := h.waitUntil(ctx, "the farm waits for the long task", func() bool {
		w, _ := h.cluster.listedWorker(ctx, longTask.machine.name)
		return longTask.refresh(ctx) && (longTask.firstAttemptIsOver() || w.GetAwaited() > 0) // attempts for which farm waits
	})
	if err == nil {
		err = meanwhile()
	}
	h.cluster.net.heal()
	if err != nil {
		return "", err
	}
	// Two further steps show that the attempt goes on after the interruption.
	if err := awaitSteps(len(longTask.ackedSteps) + 2); err != nil {
		return "", err
	}
	if longTask.firstAttemptIsOver() {
		h.violate(promiseWork, "task %s lost its attempt in a short interruption of %s: %q", longTask.info.ID, longTask.machine.name, longTask.info.Causes)
	}
	evidence, err := endBy(syscall.SIGTERM)(ctx, h, r, longTask, func() error { return nil })
	return "the farm waited for " + longTask.machine.name + "; then " + evidence, err
}
