package chaos

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"farm/tasks"
)

// A store interval is the rounds of a loop between two stores. Meanwhile the loop runs ahead on
// working copies, which only the workers have. The scenario "stretches" runs such a loop, and kills
// processes, workers and nodes between its stores and during them. The loop must go on by itself
// after each kill. Its namespaces must show exactly the stored round, both while it runs ahead and
// when it has stopped. Finally the loop must reach its last round, although a kill ends each store
// interval before its store is due.

const (
	// These are values of StoreEvery. With the short one, stores follow each other. With the long
	// one, a store interval lasts until its kill, however slow the machine is.
	shortStoreInterval = 300 * time.Millisecond
	longStoreInterval  = 24 * time.Hour
	// defaultStoreInterval leaves the interval to farm.
	defaultStoreInterval = time.Duration(0)
	// storeIntervalRetries lets the loop survive the kill of a process in which one of its tasks
	// runs.
	storeIntervalRetries = 5
	// finalRounds is the number of rounds that the loop must finish under constant kills.
	finalRounds = 8
)

// storeIntervalKills are the faults in one loop.
var storeIntervalKills = []faultFunc{killProcesses, restartMachine, killLeader, killFarm}

// storeIntervalRun is one loop of storeIntervalSource.
type storeIntervalRun struct {
	harness    *harness
	client     *tasks.Client
	group      *tasks.View
	task       tasks.Task    // one round, with the ID of the loop
	loop       *tasks.Loop   // the newest known state of the loop
	storeEvery time.Duration // StoreEvery of the loop, except in awaitStore
	// compared counts the checked states, and killsDuringStore the kills during a store.
	compared, killsDuringStore int
}

// storeIntervalCode returns the tasks that prepare a member and that run one round.
type storeIntervalCode func(context.Context, *harness) (begin, round tasks.Task, err error)

func storeIntervalCells(_ context.Context, h *harness) (begin, round tasks.Task, err error) {
	begin = h.load.withEngine(tasks.Task{Source: storeIntervalCell() + "Begin()"})
	return begin, tasks.Task{Source: "Round()"}, nil
}

func storeIntervalMethods(ctx context.Context, h *harness) (begin, round tasks.Task, err error) {
	dir := filepath.Join(h.dir, "part")
	files := map[string][]byte{"go.mod": []byte("module part\n\ngo 1.26\n"), "part.go": []byte(storeIntervalPackage())}
	if err := writeFiles(dir, files); err != nil {
		return begin, round, err
	}
	program, err := h.client().Build(ctx, dir, tasks.BuildOptions{})
	if err != nil {
		return begin, round, fmt.Errorf("scenario %s cannot build its program: %w", h.scenario.Name, err)
	}
	return program.Method("Part.Begin"), program.Method("Part.Round"), nil
}

// duringStoreIntervals returns the fault that runs the loop with some code and an interval.
func duringStoreIntervals(code storeIntervalCode, every time.Duration) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		s, err := prepareStoreIntervals(ctx, h, code, every)
		if err != nil {
			return "", err
		}
		for _, kill := range storeIntervalKills {
			if err := s.survive(ctx, kill, r); err != nil {
				return "", err
			}
		}
		if err := s.finishUnderKills(ctx, r); err != nil {
			return "", err
		}
		if s.loop.Losses == 0 { // Losses counts the lost store intervals, which messages call stretches
			return "", errors.New("no kill has cost the loop a stretch")
		}
		h.recordCheck("loop %s: %d stored states have one round in all members, the bits of one process, "+
			"and the sum of the transfers", s.task.ID, s.compared)
		return fmt.Sprintf("%d losses in %d rounds; %d kills came upon a store", s.loop.Losses, s.loop.Done, s.killsDuringStore), nil
	}
}

// prepareStoreIntervals creates the group of the loop, and runs the task that prepares each member.
func prepareStoreIntervals(ctx context.Context, h *harness, code storeIntervalCode, every time.Duration) (*storeIntervalRun, error) {
	begin, round, err := code(ctx, h)
	if err != nil {
		return nil, err
	}
	s := &storeIntervalRun{harness: h, client: h.client(), task: round, loop: &tasks.Loop{}, storeEvery: every}
	s.task.ID = fmt.Sprint("stretch", h.lastNumber.Add(1))
	s.task.Retries = storeIntervalRetries
	if s.group, err = s.client.Select(ctx, fmt.Sprintf("%s-{1..%d}", s.task.ID, h.scenario.groupSize)); err != nil {
		return nil, err
	}
	_, err = s.group.Run(ctx, begin)
	return s, err
}

// start starts or continues the loop.
func (s *storeIntervalRun) start(ctx context.Context, rounds int, every time.Duration) error {
	_, err := s.group.Step(ctx, s.task, tasks.StepOptions{Rounds: rounds, StoreEvery: every, Detach: true})
	return err
}

// isAhead reports whether a loop runs on working copies. l.Done is its last stored round. A loop
// that stores each round is at most one round ahead of that.
func isAhead(l *tasks.Loop) bool { return l.RunningRound > l.Done+1 && !l.Storing }

// survive injects a kill between two stores of the loop, and again during a store. It then stops
// the loop.
func (s *storeIntervalRun) survive(ctx context.Context, kill faultFunc, r *rand.Rand) error {
	moments := []func(context.Context) error{s.compareAhead, s.awaitStore}
	shuffle(r, moments)
	for _, awaitMoment := range moments {
		if err := awaitMoment(ctx); err != nil {
			return err
		}
		if _, err := kill(ctx, s.harness, r); err != nil {
			return err
		}
		if err := s.awaitProgress(ctx); err != nil {
			return err
		}
	}
	// On a busy machine, the short interval has so few rounds that the fast path does not pay, and
	// the loop rarely tries it.
	if s.loop.StoreEvery == shortStoreInterval {
		if err := s.start(ctx, endlessRounds, s.storeEvery); err != nil {
			return err
		}
	}
	if err := s.awaitFastPath(ctx); err != nil {
		return err
	}
	if _, err := s.client.StopLoop(ctx, s.task.ID); err != nil {
		return err
	}
	return s.compareEnd(ctx, tasks.Cancelled)
}

// finishUnderKills lets the loop run its last rounds, and kills the processes of each store
// interval.
func (s *storeIntervalRun) finishUnderKills(ctx context.Context, r *rand.Rand) error {
	if err := s.start(ctx, s.loop.Done+finalRounds, s.storeEvery); err != nil {
		return err
	}
	// killedAfter is the stored round at the last kill, or -1 before the first kill. The next kill
	// waits for a further store.
	killedAfter := -1
	for {
		isDue := func(l *tasks.Loop) bool { return l.State == tasks.Succeeded || (isAhead(l) && l.Done > killedAfter) }
		if err := s.await(ctx, "begins a stretch or ends", isDue); err != nil {
			return err
		}
		if s.loop.State == tasks.Succeeded {
			return s.compareEnd(ctx, tasks.Succeeded)
		}
		if _, err := killProcesses(ctx, s.harness, r); err != nil {
			return err
		}
		killedAfter = s.loop.Done
	}
}

// refresh asks the farm for the state of the loop, stores it in s.loop, and reports whether the
// farm has answered.
func (s *storeIntervalRun) refresh(ctx context.Context) bool {
	l, err := s.client.Loop(ctx, s.task.ID)
	if err != nil {
		return false
	}
	if l.Done < s.loop.Done {
		s.harness.violate(promiseDurable, "loop %s had stored round %d, and now shows round %d", l.ID, s.loop.Done, l.Done)
	}
	s.loop = l
	return true
}

// await waits until the loop has some state. A loop that fails or stands still breaks a promise.
func (s *storeIntervalRun) await(ctx context.Context, what string, isReached func(*tasks.Loop) bool) error {
	err := s.harness.waitUntil(ctx, "the loop "+what, func() bool {
		return s.refresh(ctx) && (s.loop.State == tasks.Failed || isReached(s.loop))
	})
	if s.loop.State == tasks.Failed {
		err = s.loop.Err()
	}
	if err != nil && ctx.Err() == nil {
		s.harness.violate(promiseLive, "%v: %+v", err, *s.loop)
	}
	return err
}

// awaitProgress waits until the loop has finished a round that it began after this call.
func (s *storeIntervalRun) awaitProgress(ctx context.Context) error {
	if err := s.await(ctx, "answers", func(*tasks.Loop) bool { return true }); err != nil {
		return err
	}
	lowest := s.loop.RunningRound // it falls when the farm notices a loss
	return s.await(ctx, "goes on", func(l *tasks.Loop) bool {
		lowest = min(lowest, l.RunningRound)
		return l.RunningRound > lowest+1
	})
}

// awaitStore lets the loop store often, and waits until it sees a store in progress. A store can
// fit between two polls, so the wait also ends after some missed stores.
func (s *storeIntervalRun) awaitStore(ctx context.Context) error {
	if err := s.start(ctx, endlessRounds, shortStoreInterval); err != nil {
		return err
	}
	const maxMissed = 4
	missed, done := 0, s.loop.Done
	err := s.await(ctx, "stores", func(l *tasks.Loop) bool {
		if l.Done > done {
			missed++
		}
		done = l.Done
		return l.Storing || missed == maxMissed
	})
	if s.loop.Storing {
		s.killsDuringStore++
	}
	return err
}

// compareAhead lets the loop run ahead of its namespaces, and checks them. A reading counts only if
// the same store interval was open before and after it.
func (s *storeIntervalRun) compareAhead(ctx context.Context) error {
	if err := s.start(ctx, endlessRounds, s.storeEvery); err != nil {
		return err
	}
	if err := s.awaitFastPath(ctx); err != nil {
		return err
	}
	return s.await(ctx, "stays ahead of its namespaces while they are read", func(before *tasks.Loop) bool {
		if !isAhead(before) {
			return false
		}
		parts, err := s.readMembers(ctx)
		if err != nil || !s.refresh(ctx) {
			return false
		}
		isSameStoreInterval := isAhead(s.loop) && s.loop.Done == before.Done && s.loop.Losses == before.Losses
		if isSameStoreInterval {
			s.compare(parts)
		}
		return isSameStoreInterval
	})
}

// compareEnd waits until the loop has ended with some state, and checks its namespaces.
func (s *storeIntervalRun) compareEnd(ctx context.Context, end tasks.State) error {
	if err := s.await(ctx, "is "+string(end), func(l *tasks.Loop) bool { return l.State == end }); err != nil {
		return err
	}
	parts, err := s.readMembers(ctx)
	if err == nil {
		s.compare(parts)
	}
	return err
}

// memberVariables has the variables of one member.
type memberVariables struct {
	stencil              []float64
	done, balance, flaws int
}

// readMembers returns the variables of all members.
func (s *storeIntervalRun) readMembers(ctx context.Context) ([]memberVariables, error) {
	parts := make([]memberVariables, len(s.group.Names()))
	for i, name := range s.group.Names() {
		p := &parts[i]
		for variable, to := range map[string]any{"X": &p.stencil, "Done": &p.done, "Balance": &p.balance, "Flaws": &p.flaws} {
			if err := s.client.Namespace(name).Get(ctx, variable, to); err != nil {
				return nil, err
			}
		}
	}
	return parts, nil
}

// compare checks that the variables of all members belong to the stored round in s.loop.
func (s *storeIntervalRun) compare(parts []memberVariables) {
	s.compared++
	id, stored := s.task.ID, s.loop.Done
	var got []float64
	sum := 0
	for i, p := range parts {
		if p.done != stored || p.flaws > 0 {
			const text = "loop %s has stored round %d, but member %d shows round %d, and has seen %d wrong states"
			s.harness.violate(promiseOnce, text, id, stored, i, p.done, p.flaws)
		}
		got = append(got, p.stencil...)
		sum += p.balance
	}
	if sum != 0 {
		s.harness.violate(promiseTransaction, "loop %s: after round %d, the transfers have the sum %d", id, stored, sum)
	}
	hasSameBits := func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }
	if !slices.EqualFunc(got, stencilReference(len(parts)*blockWidth, stored), hasSameBits) {
		s.harness.violate(promiseOutcome, "loop %s: after round %d, the stencil differs from the result of one process", id, stored)
	}
}

// killProcesses kills all processes in which the nodes and machines run code.
func killProcesses(_ context.Context, h *harness, _ *rand.Rand) (string, error) {
	var victims []int
	for _, n := range h.cluster.running() {
		victims = append(victims, childProcesses(n.proc.pid())...)
	}
	for _, m := range h.cluster.runningMachines() {
		victims = append(victims, childProcesses(m.proc.pid())...)
	}
	h.childrenKilled.Add(int64(len(victims)))
	for _, pid := range victims {
		if err := signalProcess(pid, syscall.SIGKILL); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("killed %d processes", len(victims)), nil
}

// killFarm kills all machines and all nodes, so that no working copy is left, and starts them
// again.
func killFarm(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	machines := h.cluster.runningMachines()
	for _, m := range machines {
		if err := h.endMachine(ctx, m, syscall.SIGKILL); err != nil {
			return "", err
		}
	}
	evidence, err := killAll(ctx, h, r)
	for _, m := range machines {
		err = errors.Join(err, h.cluster.spawnMachine(m.name))
	}
	return evidence, err
}
