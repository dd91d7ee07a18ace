package chaos

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"syscall"

	"farm/tasks"
)

// The scenario "loops" runs an iterative program in loops that store each round, with one loop for
// each kind of kill. When a loop has begun, its client dies, and then nodes die. The loop must end
// without a client. The same command must then find it, and run no further round.

const (
	// loopParts is the approximate number of parts in one loop. It keeps the loop running until the
	// kills.
	loopParts = 200
	// minLoopIterations is the least number of iterations in a loop. Each has gradientPhases
	// rounds.
	minLoopIterations = 2
	// endlessRounds is the limit of a loop that ends by a vote.
	endlessRounds = 1_000_000
	// eachRound is a value of --store-every with which the loop stores each round. The variables
	// then show how far it has come.
	eachRound = "1ms"
)

// loopRun is one run of a program.
type loopRun struct {
	clientJob        // only for its client process and folder
	selection string // pattern of the group's namespaces
	group     *tasks.View
	rounds    int // of each loop
	done      int // rounds of the earlier loops
}

// duringLoops returns the fault that runs a program, with one loop for each kill.
func duringLoops(program loopProgram, kills ...faultFunc) faultFunc {
	return func(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
		l, err := beginProgram(ctx, h, program)
		if err != nil {
			return "", err
		}
		var killedIn []int
		for _, kill := range kills {
			round, err := l.loop(ctx, kill, r)
			if err != nil {
				return "", err
			}
			killedIn = append(killedIn, round)
		}
		return fmt.Sprintf("kills in the rounds %v of %d", killedIn, l.done), l.compare(ctx, program)
	}
}

// beginProgram creates the group, and runs the function begin of the program in each member.
func beginProgram(ctx context.Context, h *harness, program loopProgram) (l *loopRun, err error) {
	groupSize := h.scenario.groupSize
	l = &loopRun{clientJob: clientJob{harness: h, name: fmt.Sprint(program.name, h.lastNumber.Add(1))}}
	l.selection = fmt.Sprintf("%s-{0..%d}", l.name, groupSize-1)
	// conjugateGradient can be compared only after whole iterations. All programs use its rounds.
	l.rounds = gradientPhases * max(loopParts/groupSize/gradientPhases, minLoopIterations)
	if l.group, err = l.farmClient().Select(ctx, l.selection); err != nil {
		return nil, err
	}
	source := fmt.Sprintf(loopLibrary, blockWidth) + program.source + "begin()"
	if _, err := l.group.Run(ctx, h.load.withEngine(tasks.Task{Source: source})); err != nil {
		return nil, err
	}
	return l, os.MkdirAll(l.path(""), 0o700)
}

// loop runs one loop, and returns the round of the kill. The first loop ends by a vote of its
// members, and the later ones at their limit of rounds.
func (l *loopRun) loop(ctx context.Context, kill faultFunc, r *rand.Rand) (killedIn int, err error) {
	limit, agreed := l.rounds, 0 // agreed is the round in which all members vote to stop, or 0
	if l.done == 0 {
		limit, agreed = endlessRounds, l.rounds
	}
	id, cell := fmt.Sprint(l.name, ".", l.done), fmt.Sprintf("round(%d, %d)", l.done, agreed)
	args := []string{"exec", "--id", id, "--rounds", fmt.Sprint(limit), "--store-every", eachRound, l.selection, cell}
	if err := l.spawn(nil, args...); err != nil {
		return 0, err
	}
	defer func() { _ = l.client.terminate(syscall.SIGKILL, stopTimeout) }()
	killRound := l.done + 1 + r.IntN(l.rounds/2) // in the first half of the loop
	if killedIn, err = l.awaitRound(ctx, killRound); err != nil {
		return 0, err
	}
	if err := l.client.terminate(syscall.SIGKILL, stopTimeout); err != nil {
		return 0, err
	}
	if _, err := kill(ctx, l.harness, r); err != nil {
		return 0, err
	}
	// The loop must end without its client.
	l.done += l.rounds
	if _, err := l.awaitRound(ctx, l.done); err != nil {
		return 0, err
	}
	// The same command must find the finished loop, and succeed.
	if err := l.spawn(nil, args...); err != nil {
		return 0, err
	}
	if err := l.harness.waitUntil(ctx, "the client ends", l.client.hasExited); err != nil {
		return 0, err
	}
	if code, _ := l.client.exitStatus(); code != 0 {
		return 0, l.clientError()
	}
	return killedIn, nil
}

// awaitRound waits until the first context has reached a round, and returns its present round. Each
// change of that context renews the time limit, because a large all-reduce takes minutes on a busy
// machine.
func (l *loopRun) awaitRound(ctx context.Context, goal int) (reached int, err error) {
	first := l.farmClient().Namespace(l.group.Names()[0])
	var version uint64
	hasChanged := func() bool {
		info, err := first.Show(ctx)
		round := 0
		if err != nil || first.Get(ctx, "Done", &round) != nil {
			return false
		}
		isNew := info.Version != version || round != reached // readers see a round only after its end in all contexts
		version, reached = info.Version, round
		return isNew
	}
	for reached < goal && err == nil {
		err = l.harness.waitUntil(ctx, fmt.Sprintf("%s passes round %d", l.name, reached), hasChanged)
	}
	return reached, err
}

// compare compares the result with the result of one process.
func (l *loopRun) compare(ctx context.Context, program loopProgram) error {
	got, err := tasks.DeclareVar[[]float64]("X").Gather(ctx, l.group)
	if err != nil {
		return err
	}
	want := program.reference(len(l.group.Names())*blockWidth, l.done)
	if len(got) != len(want) {
		return fmt.Errorf("%s has %d elements, and not %d", l.selection, len(got), len(want))
	}
	for i := range want {
		if math.Float64bits(got[i]) != math.Float64bits(want[i]) || math.IsNaN(got[i]) {
			l.harness.violate(promiseOutcome, "%s: element %d is %v after %d rounds, but %v in one process", l.selection, i, got[i], l.done, want[i])
			return nil
		}
	}
	l.harness.recordCheck("%s: after %d rounds, each bit is as in one process", l.selection, l.done)
	return nil
}
