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
	cl, err := c.dial(ctx, patience)
	if err != nil {
		return err
	}
	defer cl.Close()
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	token, _, err := cl.CreateToken(limited, tasks.TokenOptions{Role: tasks.RoleWorker})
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
	if c.options.files {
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
	c.nodeByPID[p.pid()] = name
	return nil
}

// runningMachines returns the machines that the harness has not ended.
func (c *cluster) runningMachines() []*machine {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.machines)
}

// machineProblem returns the reason why a machine is not ready, or nil.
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

// listedWorker returns a worker as the leader lists it, or nil. answered is false if no leader
// answers.
func (c *cluster) listedWorker(ctx context.Context, name string) (w *api.WorkerInfo, answered bool) {
	l := c.leader(ctx)
	if l == nil {
		return nil, false
	}
	s, err := c.status(ctx, l)
	if i := slices.IndexFunc(s.GetWorkers(), func(w *api.WorkerInfo) bool { return w.Id == name }); i >= 0 {
		w = s.Workers[i]
	}
	return w, err == nil
}

// endMachine ends a machine with SIGKILL or SIGTERM, and checks that it leaves no process behind.
func (x *run) endMachine(ctx context.Context, m *machine, sig syscall.Signal) error {
	children := childProcesses(m.proc.pid())
	if err := m.proc.terminate(sig, stopLimit); err != nil {
		x.violate(promiseLive, "%s: %v", m.name, err)
	} else if code, by := m.proc.exitStatus(); sig == syscall.SIGTERM && code != 0 || sig == syscall.SIGKILL && by != sig {
		x.violate(promiseLive, "%s received the signal %q, but ended with %v", m.name, sig, m.proc.cmd.ProcessState)
	}
	x.cluster.mu.Lock()
	x.cluster.machines = slices.DeleteFunc(x.cluster.machines, func(o *machine) bool { return o == m })
	x.cluster.mu.Unlock()
	err := x.waitUntil(ctx, "its child processes end", func() bool {
		children = slices.DeleteFunc(children, func(pid int) bool {
			s, err := readProcessStat(pid)
			return err != nil || s.state == 'Z' // it is gone, or a zombie
		})
		return len(children) == 0
	})
	if err != nil && ctx.Err() == nil {
		x.violate(promiseBounded, "%s has ended, but its child processes %v still run", m.name, children)
	}
	return ctx.Err()
}

// checkUnlisted checks that a machine that has ended disappears from the farm.
func (x *run) checkUnlisted(ctx context.Context, name string) error {
	err := x.waitUntil(ctx, name+" leaves the list of workers", func() bool {
		w, answered := x.cluster.listedWorker(ctx, name)
		return answered && w == nil
	})
	if err != nil && ctx.Err() == nil {
		x.violate(promiseBounded, "%v", err)
	}
	return ctx.Err()
}

// checkMachines checks that only machines have run tasks. It then stops them, which must leave
// nothing behind.
func (x *run) checkMachines(ctx context.Context, ends map[string]*tasks.Info) error {
	machines := x.cluster.runningMachines()
	if len(machines) == 0 {
		return nil
	}
	for id, i := range ends {
		if i.Worker != "" && !strings.HasPrefix(i.Worker, machinePrefix) {
			x.violate(promiseLimits, "task %s ran on %s, although the nodes have --no-work", id, i.Worker)
		}
	}
	for _, m := range machines {
		if err := errors.Join(x.endMachine(ctx, m, syscall.SIGTERM), x.checkUnlisted(ctx, m.name)); err != nil {
			return err
		}
	}
	x.checked("only worker machines ran tasks; those that ended left no process and no entry in the list of workers")
	return nil
}

// ---- faults ----

// mishap is a fault of the machine that runs a marathon, which is a long task that saves
// checkpoints. The task must continue on another machine. The mishap calls the function "meanwhile"
// while the machine is out of action. It returns its evidence when the farm has as many machines as
// before.
type mishap func(ctx context.Context, x *run, r *rand.Rand, m *marathon, meanwhile func() error) (string, error)

// onMachine returns the fault in which a mishap strikes a machine during a marathon and a map. If
// withLeader is true, the leader dies at the same time.
func onMachine(strike mishap, withLeader bool) func(context.Context, *run, *rand.Rand) (string, error) {
	return func(ctx context.Context, x *run, r *rand.Rand) (string, error) {
		m, err := x.startMarathon(ctx)
		if err != nil {
			return "", err
		}
		job, err := x.startFoldedMap(ctx)
		if err != nil {
			return "", err
		}
		leader := ""
		evidence, err := strike(ctx, x, r, m, func() (err error) {
			if withLeader {
				leader, err = killLeader(ctx, x, r)
				leader = "; leader: " + leader
			}
			return err
		})
		if err != nil {
			return "", err
		}
		resumed, err := x.checkMarathon(ctx, m)
		if err != nil {
			return "", err
		}
		return evidence + leader + "; " + resumed, x.checkFoldedMap(ctx, job)
	}
}

// endBy returns the mishap that ends a machine with a signal. Its replacement has the same name or
// a new one.
func endBy(sig syscall.Signal) mishap {
	return func(ctx context.Context, x *run, r *rand.Rand, m *marathon, meanwhile func() error) (string, error) {
		old, name := m.machine, m.machine.name
		if r.IntN(2) == 0 {
			name = fmt.Sprint(machinePrefix, x.cluster.options.machines+int(x.lastNumber.Add(1)))
		}
		ended := make(chan error, 1)
		go func() { ended <- x.endMachine(ctx, old, sig) }()
		if err := errors.Join(meanwhile(), <-ended); err != nil {
			return "", err
		}
		if err := x.cluster.spawnMachine(name); err != nil {
			return "", err
		}
		evidence := fmt.Sprintf("%s was %v, %s replaces it", old.name, sig, name)
		if name == old.name {
			return evidence, nil
		}
		return evidence, x.checkUnlisted(ctx, old.name)
	}
}

// freezeMachine stops a machine until another one has its marathon. The old attempt then goes on,
// and tries to save.
func freezeMachine(ctx context.Context, x *run, _ *rand.Rand, m *marathon, meanwhile func() error) (string, error) {
	if err := m.machine.proc.signal(syscall.SIGSTOP); err != nil {
		return "", err
	}
	err := meanwhile()
	if err == nil {
		err = x.awaitMove(ctx, m)
	}
	return m.machine.name + " stood still", errors.Join(err, m.machine.proc.signal(syscall.SIGCONT))
}

// machineLinks returns the links between a machine and all nodes.
func (x *run) machineLinks(m *machine) (links []link) {
	for _, n := range x.cluster.members() {
		links = append(links, link{m.name, n.id}, link{n.id, m.name})
	}
	return links
}

// cutMachine disconnects a machine until another one has its marathon.
func cutMachine(ctx context.Context, x *run, r *rand.Rand, m *marathon, meanwhile func() error) (string, error) {
	bad := rule{cut: r.IntN(2) == 0}
	bad.refuse = !bad.cut
	x.cluster.net.set(bad, x.machineLinks(m.machine)...)
	defer x.cluster.net.heal()
	if err := meanwhile(); err != nil {
		return "", err
	}
	return fmt.Sprintf("%s had no network (connections refused: %v)", m.machine.name, bad.refuse), x.awaitMove(ctx, m)
}

// patientSteps is the number of steps after which farm waits about 15 seconds for a marathon on a
// silent machine. The wait grows with the age of the attempt.
const patientSteps = quickSteps + 14

// interruptMachine disconnects a machine only until the farm waits for its marathon, which must
// then go on in the same attempt. The first attempt never ends by itself, so the fault finally
// stops the machine with SIGTERM. After SIGKILL the farm would wait again, because the proxy hides
// the death of the process.
func interruptMachine(ctx context.Context, x *run, r *rand.Rand, m *marathon, meanwhile func() error) (string, error) {
	// passes waits until the marathon has saved so many steps, or its first attempt is over
	// (moved).
	passes := func(steps int) error {
		return x.waitUntil(ctx, "the long task goes on", func() bool { return m.observe(ctx) && (m.moved() || len(m.saved) >= steps) })
	}
	if err := passes(patientSteps); err != nil {
		return "", err
	}
	x.cluster.net.set(rule{cut: true}, x.machineLinks(m.machine)...)
	err := x.waitUntil(ctx, "the farm waits for the long task", func() bool {
		w, _ := x.cluster.listedWorker(ctx, m.machine.name)
		return m.observe(ctx) && (m.moved() || w.GetAwaited() > 0) // attempts for which farm waits
	})
	if err == nil {
		err = meanwhile()
	}
	x.cluster.net.heal()
	if err != nil {
		return "", err
	}
	if err := passes(len(m.saved) + 2); err != nil {
		return "", err
	}
	if m.moved() {
		x.violate(promiseWork, "task %s lost its attempt in a short interruption of %s: %q", m.info.ID, m.machine.name, m.info.Causes)
	}
	evidence, err := endBy(syscall.SIGTERM)(ctx, x, r, m, func() error { return nil })
	return "the farm waited for " + m.machine.name + "; then " + evidence, err
}
