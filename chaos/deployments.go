package chaos

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"farm/internal/sandbox"
	"farm/tasks"
)

// This file has the faults of the scenario "objects" that deploy new versions, while the traffic of
// objects.go calls the deployed objects. objectcheck.go checks the outcome.

//go:embed testdata/object/object.go
var objectSource string

// The service has one pattern for the traffic, and one for the objects that a fault prepares.
const (
	objectPattern = "object-*"
	probePattern  = "probe-*"
)

const (
	opDeploy = "deploy" // switch to the edition Arg; Value is the number of the version

	objectBuilds    = 2 // different programs, between which the editions alternate
	deploymentSlots = 4 // slots of the deployment in every second edition
)

// service is the deployment of the scenario "objects". An edition is a program with its settings.
// Each deployment creates a new version, and so does a rollback, but that repeats an earlier
// edition.
//
// The harness counts phases in a file. One phase begins before each deployment, and the next when
// the deployment has returned. Each method appends its edition and the present phase to the
// variable Log of its object. So that variable shows, without any clock, whether an old version has
// committed after the deployment returned.
type service struct {
	programs [objectBuilds]*tasks.Program
	switches []*Op      // the deployments and rollbacks that have returned
	phases   [][]string // the labels of the editions that may run in each phase
}

// editionLabel returns the text by which the methods of an edition name their program and their
// settings. Edition 3 has the label "1/3".
func editionLabel(edition int) string { return fmt.Sprint(edition%objectBuilds, "/", edition) }

// checkPrograms returns an error if this machine cannot build or run the program of the service.
func checkPrograms() error {
	if _, err := exec.LookPath("go"); err != nil {
		return fmt.Errorf("this machine cannot build programs; install Go (https://go.dev/dl), or choose other scenarios: %w", err)
	}
	if err := sandbox.CheckPrograms(); err != nil {
		return fmt.Errorf("this machine cannot run programs; choose other scenarios: %w", err)
	}
	return nil
}

// startService builds the programs, deploys the first edition, and connects the client of the
// traffic.
func (h *harness) startService(ctx context.Context) error {
	admin, dir := h.client(), filepath.Join(h.dir, "object")
	for i := range h.service.programs {
		source := strings.Replace(objectSource, "BUILD", strconv.Itoa(i), 1)
		err := writeFiles(dir, map[string][]byte{"go.mod": []byte("module object\n\ngo 1.26\n"), "object.go": []byte(source)})
		if err != nil {
			return err
		}
		if h.service.programs[i], err = admin.Build(ctx, dir, tasks.BuildOptions{}); err != nil {
			return fmt.Errorf("scenario %s cannot build its program: %w", h.scenario.Name, err)
		}
	}
	if err := h.deploy(ctx, false /* isRollback */); err != nil {
		return err
	}
	token, _, err := admin.CreateToken(ctx, tasks.TokenOptions{Role: tasks.RoleCall, Namespaces: []string{objectPattern, probePattern}})
	if err != nil {
		return err
	}
	h.load.objectClient, err = tasks.Options{Timeout: callTimeout, Token: token}.Dial(ctx, h.cluster.proxyAddrs()...)
	return err
}

// beginPhase publishes the next phase, in which only the editions with these labels may run.
func (h *harness) beginPhase(labels ...string) error {
	path := filepath.Join(h.cluster.gatesPath(), "phase")
	// The rename keeps the methods from reading half a file.
	if err := os.WriteFile(path+".new", fmt.Append(nil, len(h.service.phases)), 0o644); err != nil {
		return err
	}
	h.service.phases = append(h.service.phases, labels)
	return os.Rename(path+".new", path)
}

// deploy switches to a new edition, or back to the one before the present one.
func (h *harness) deploy(ctx context.Context, isRollback bool) error {
	s, admin := &h.service, h.client()
	switches := len(s.switches)
	edition := switches // a new edition is numbered by the switches before it
	present := edition
	if switches > 0 {
		present = s.switches[switches-1].Arg
	}
	if isRollback {
		edition = s.switches[switches-2].Arg
	}
	// During the switch, both editions may run.
	err := h.beginPhase(editionLabel(present), editionLabel(edition))
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, 2*healthTimeout)
	defer cancel()
	op := h.history.recordCall(&Op{Kind: opDeploy, Namespace: objectPattern, Arg: edition})
	var info *tasks.DeploymentInfo
	if isRollback {
		info, err = admin.RollbackDeployment(limited, objectPattern, 0 /* the previous version */, false /* force */)
	} else {
		info, err = admin.Deploy(limited, tasks.Deployment{
			Pattern:  objectPattern + "=Object",
			Together: []string{probePattern + "=Object"},
			Program:  s.programs[edition%objectBuilds],
			Args:     map[string]string{"edition": strconv.Itoa(edition)},
			Grants:   []string{"read:gates"},
			Slots:    edition % 2 * deploymentSlots, // 0 uses the ordinary slots
		})
	}
	if err != nil {
		h.load.recordAnswer(op, err, nil)
		return h.reportUnhealthy(ctx, "during a deployment", err)
	}
	h.history.recordAnswer(op, func(op *Op) { op.Outcome, op.Value = outcomeAnswered, int(info.Version) })
	s.switches = append(s.switches, op)
	if op.Value != len(s.switches) {
		h.violate(promiseOnce, "deployment number %d has created version %d", len(s.switches), op.Value)
	}
	return h.beginPhase(editionLabel(edition))
}

// whileDeploying returns the fault in which another fault strikes while the harness acts as an
// operator: it deploys, removes objects, and retries failed calls.
func whileDeploying(other faultFunc) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if err := h.startHold(ctx, &running); err != nil {
			return "", err
		}
		isRollback := len(h.service.switches)%3 == 2 // every third switch is a rollback
		operatorErr := make(chan error, 1)
		running.Go(func() {
			operatorErr <- errors.Join(h.deploy(ctx, isRollback), h.removeObjects(ctx), h.retryDeclined(ctx))
		})
		// The other fault strikes after 1 to 256 ms, because a rollback takes milliseconds, and the
		// upload of a program much longer.
		if err := sleep(ctx, time.Millisecond<<r.IntN(9)); err != nil {
			return "", err
		}
		evidence, err := other(ctx, h, r)
		if err == nil {
			err = <-operatorErr
		}
		if err != nil {
			return "", err
		}
		running.Wait()
		return fmt.Sprintf("version %d (rollback: %v); %s", len(h.service.switches), isRollback, evidence), nil
	}
}

// startHold starts a call that cannot end before the next deployment has returned. Two timers and a
// reply of the same object become due while it runs, and wait behind it.
func (h *harness) startHold(ctx context.Context, running *sync.WaitGroup) error {
	const delay = 1000 // milliseconds
	name := fmt.Sprint("probe-", h.lastNumber.Add(1))
	call := func(op Op) {
		limited, cancel := context.WithTimeout(ctx, healthTimeout)
		defer cancel()
		op.Namespace = name
		h.load.callMethod(limited, &op)
	}
	call(Op{Kind: opArm, Task: tasks.NewID(), Arg: delay})
	call(Op{Kind: opSleep, Task: tasks.NewID(), Arg: delay})
	call(Op{Kind: opAsk, Task: tasks.NewID(), Arg: delay, To: "object-0"})
	// Arg is the phase that begins when the deployment has returned.
	hold := Op{Kind: opHold, Task: tasks.NewID(), Arg: len(h.service.phases) + 1}
	running.Go(func() { call(hold) })
	return h.waitUntil(ctx, "a call of the old version runs", func() bool {
		info, err := h.client().Get(ctx, hold.Task)
		return err == nil && info.State == tasks.Running
	})
}

// removeObjects removes two objects as a client would, and checks that their timers end with them.
// The removal deletes their variable Log, so these calls stay out of the history.
func (h *harness) removeObjects(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*healthTimeout)
	defer cancel()
	admin := h.client()
	for _, removal := range []struct {
		method string
		remove func(*tasks.Namespace, context.Context) error
	}{{opArm, (*tasks.Namespace).DropWithTimers}, {opSleep, (*tasks.Namespace).Drop}} {
		// The arguments are the number of a call, and the delay of the timer.
		task := tasks.Method(removal.method, 0, int(time.Hour.Milliseconds()))
		task.Namespace = fmt.Sprint("probe-", h.lastNumber.Add(1))
		if _, err := admin.Run(ctx, task); err != nil {
			return err
		}
		if err := removal.remove(admin.Namespace(task.Namespace), ctx); err != nil {
			return err
		}
		left, err := admin.List(ctx, tasks.Filter{Namespace: task.Namespace, State: tasks.Queued})
		if err != nil {
			return err
		}
		if len(left) > 0 {
			h.violate(promiseTimers, "the timer %s of %s has outlasted the removal of %s", left[0].ID, removal.method, task.Namespace)
		}
	}
	return nil
}

// retryDeclined retries all calls of the method Decline in bulk. Farm must repeat none of them: a
// token with the role "call" has made them, so their errors are final answers.
func (h *harness) retryDeclined(ctx context.Context) error {
	for id, err := range h.client().RetryAll(ctx, tasks.Filter{Method: opDecline}) {
		if id == "" { // an error of the whole selection
			return err
		}
		if err == nil {
			h.violate(promiseAnswers, "a bulk retry has repeated task %s, which had answered the role call", id)
		}
	}
	return nil
}

// restartMachine kills a random machine, and starts it again.
func restartMachine(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	machines := h.cluster.runningMachines()
	m := machines[r.IntN(len(machines))]
	if err := h.endMachine(ctx, m, syscall.SIGKILL); err != nil {
		return "", err
	}
	return m.name + " was killed", h.cluster.spawnMachine(m.name)
}
