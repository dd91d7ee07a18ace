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

//go:embed testdata/object/object.go
var objectSource string

// The service has one pattern for the traffic, and one for the objects that a fault prepares.
const (
	objectPattern = "object-*"
	probePattern  = "probe-*"
)

const (
	opDeploy = "deploy" // switch to the edition Arg; Value is the number of the version

	objectBuilds = 2
	ownSlots     = 4 // slots of the deployment in every second edition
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
	phases   [][]string // the stamps of the editions that may run in each phase
}

// stamp returns the text by which the methods of an edition name their program and their settings.
// Edition 3 has the stamp "1/3".
func stamp(edition int) string { return fmt.Sprint(edition%objectBuilds, "/", edition) }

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
func (x *run) startService(ctx context.Context) error {
	admin, dir := x.load.clients[0], filepath.Join(x.dir, "object")
	for i := range x.service.programs {
		source := strings.Replace(objectSource, "BUILD", strconv.Itoa(i), 1)
		err := writeFiles(dir, map[string][]byte{"go.mod": []byte("module object\n\ngo 1.26\n"), "object.go": []byte(source)})
		if err != nil {
			return err
		}
		if x.service.programs[i], err = admin.Build(ctx, dir, tasks.BuildOptions{}); err != nil {
			return fmt.Errorf("scenario %s cannot build its program: %w", x.scenario.Name, err)
		}
	}
	if err := x.deploy(ctx, false); err != nil {
		return err
	}
	token, _, err := admin.CreateToken(ctx, tasks.TokenOptions{Role: tasks.RoleCall, Namespaces: []string{objectPattern, probePattern}})
	if err != nil {
		return err
	}
	x.load.caller, err = tasks.Options{Timeout: patience, Token: token}.Dial(ctx, x.cluster.proxyAddrs()...)
	return err
}

// beginPhase publishes the next phase, in which only the editions with these stamps may run.
func (x *run) beginPhase(stamps ...string) error {
	path := filepath.Join(x.cluster.gatesPath(), "phase")
	if err := os.WriteFile(path+".new", fmt.Append(nil, len(x.service.phases)), 0o644); err != nil {
		return err
	}
	x.service.phases = append(x.service.phases, stamps)
	return os.Rename(path+".new", path)
}

// deploy switches to a new edition, or back to the one before the present one.
func (x *run) deploy(ctx context.Context, back bool) error {
	s, admin := &x.service, x.load.clients[0]
	n := len(s.switches)
	edition, present := n, n // a new edition is numbered by the switches before it
	if n > 0 {
		present = s.switches[n-1].Arg
	}
	if back {
		edition = s.switches[n-2].Arg
	}
	err := x.beginPhase(stamp(present), stamp(edition))
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, 2*healthLimit)
	defer cancel()
	o := x.history.call(&Op{Kind: opDeploy, Namespace: objectPattern, Arg: edition})
	var info *tasks.DeploymentInfo
	if back {
		info, err = admin.RollbackDeployment(limited, objectPattern, 0, false)
	} else {
		info, err = admin.Deploy(limited, tasks.Deployment{
			Pattern:  objectPattern + "=Object",
			Together: []string{probePattern + "=Object"},
			Program:  s.programs[edition%objectBuilds],
			Args:     map[string]string{"edition": strconv.Itoa(edition)},
			Grants:   []string{"read:gates"},
			Slots:    edition % 2 * ownSlots, // 0 uses the ordinary slots
		})
	}
	if err != nil {
		x.load.answer(o, err, nil)
		return x.reportUnhealthy(ctx, "during a deployment", err)
	}
	x.history.answer(o, func(o *Op) { o.Outcome, o.Value = answered, int(info.Version) })
	s.switches = append(s.switches, o)
	if o.Value != len(s.switches) {
		x.violate(promiseOnce, "deployment number %d has created version %d", len(s.switches), o.Value)
	}
	return x.beginPhase(stamp(edition))
}

// whileDeploying returns the fault in which another fault strikes while an operator deploys,
// removes objects and retries.
func whileDeploying(other func(context.Context, *run, *rand.Rand) (string, error)) func(context.Context, *run, *rand.Rand) (string, error) {
	return func(ctx context.Context, x *run, r *rand.Rand) (string, error) {
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if err := x.startHold(ctx, &running); err != nil {
			return "", err
		}
		back := len(x.service.switches)%3 == 2 // every third switch is a rollback
		operated := make(chan error, 1)
		running.Go(func() { operated <- errors.Join(x.deploy(ctx, back), x.removeObjects(ctx), x.retryDeclined(ctx)) })
		// The other fault strikes after 1 to 256 ms, because a rollback takes milliseconds, and the
		// upload of a program much longer.
		if err := sleep(ctx, time.Millisecond<<r.IntN(9)); err != nil {
			return "", err
		}
		evidence, err := other(ctx, x, r)
		if err == nil {
			err = <-operated
		}
		if err != nil {
			return "", err
		}
		running.Wait()
		return fmt.Sprintf("version %d (rollback: %v); %s", len(x.service.switches), back, evidence), nil
	}
}

// startHold starts a call that cannot end before the next deployment has returned. Two timers and a
// reply of the same object become due while it runs, and wait behind it.
func (x *run) startHold(ctx context.Context, running *sync.WaitGroup) error {
	const delay = 1000 // milliseconds
	name := fmt.Sprint("probe-", x.lastNumber.Add(1))
	call := func(o Op) {
		limited, cancel := context.WithTimeout(ctx, healthLimit)
		defer cancel()
		o.Namespace = name
		x.load.callMethod(limited, &o)
	}
	call(Op{Kind: opArm, Task: tasks.NewID(), Arg: delay})
	call(Op{Kind: opSleep, Task: tasks.NewID(), Arg: delay})
	call(Op{Kind: opAsk, Task: tasks.NewID(), Arg: delay, To: "object-0"})
	// Arg is the phase that begins when the deployment has returned.
	hold := Op{Kind: opHold, Task: tasks.NewID(), Arg: len(x.service.phases) + 1}
	running.Go(func() { call(hold) })
	return x.waitUntil(ctx, "a call of the old version runs", func() bool {
		i, err := x.load.clients[0].Get(ctx, hold.Task)
		return err == nil && i.State == tasks.Running
	})
}

// removeObjects removes two objects as a client would, and checks that their timers end with them.
// The removal deletes their variable Log, so these calls stay out of the history.
func (x *run) removeObjects(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*healthLimit)
	defer cancel()
	admin := x.load.clients[0]
	for _, c := range []struct {
		method string
		remove func(*tasks.Namespace, context.Context) error
	}{{opArm, (*tasks.Namespace).DropWithTimers}, {opSleep, (*tasks.Namespace).Drop}} {
		t := tasks.Method(c.method, 0, int(time.Hour.Milliseconds()))
		t.Namespace = fmt.Sprint("probe-", x.lastNumber.Add(1))
		if _, err := admin.Run(ctx, t); err != nil {
			return err
		}
		if err := c.remove(admin.Namespace(t.Namespace), ctx); err != nil {
			return err
		}
		left, err := admin.List(ctx, tasks.Filter{Namespace: t.Namespace, State: tasks.Queued})
		if err != nil {
			return err
		}
		if len(left) > 0 {
			x.violate(promiseTimers, "the timer %s of %s has outlasted the removal of %s", left[0].ID, c.method, t.Namespace)
		}
	}
	return nil
}

// retryDeclined retries all calls of the method Decline in bulk. Farm must repeat none of them: a
// token with the role "call" has made them, so their errors are final answers.
func (x *run) retryDeclined(ctx context.Context) error {
	for id, err := range x.load.clients[0].RetryAll(ctx, tasks.Filter{Method: opDecline}) {
		if id == "" { // an error of the whole selection
			return err
		}
		if err == nil {
			x.violate(promiseAnswers, "a bulk retry has repeated task %s, which had answered the role call", id)
		}
	}
	return nil
}

// restartMachine kills a random machine, and starts it again.
func restartMachine(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	machines := x.cluster.runningMachines()
	m := machines[r.IntN(len(machines))]
	if err := x.endMachine(ctx, m, syscall.SIGKILL); err != nil {
		return "", err
	}
	return m.name + " was killed", x.cluster.spawnMachine(m.name)
}
