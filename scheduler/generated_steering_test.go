package scheduler_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// This file has what users and the leader do to a loop that runs, and what its readers see
// meanwhile.

// The names of some actions.
const (
	cutRound      = "cut a round"
	requestStores = "request stores"
	setGroup      = "set a group"
)

var steeringSubject = subject{
	name: "steering",
	features: []string{"loop", "stop a loop", "step", "set", "message", "resumption", "prepared namespaces", "failure", "killed client",
		"slow client", "lose a worker", "small portions", "busy entry", defaultStoreEvery, "effect in a round", "model loop"},
	frequent: []string{"run rounds", "shared entry"},
	actions: []action{
		{setGroup, 3, onRunningLoop((*history).setGroup)},
		{"step in a loop", 2, onRunningLoop((*history).stepInLoop)},
		{cutRound, 1, onRunningLoop((*history).cutRound)},
		{requestStores, 1, (*history).requestStores},
	},
}

const (
	halfRound     faultKind = "readers see a running loop in the middle of a round"
	splitChange   faultKind = "a change reaches the members of a loop in different rounds"
	leftoverOfRun faultKind = "a copy for readers or a withheld effect outlasts its loop"
)

// onRunningLoop returns an action for one of the loops that run.
func onRunningLoop(do func(*history, *StepInfo) bool) func(*history) bool {
	return func(h *history) bool {
		var ids []string
		for _, x := range h.s.Loops(nil) {
			if x.State == Running {
				ids = append(ids, x.ID)
			}
		}
		return len(ids) > 0 && do(h, h.s.StepInfo(h.pick("loop", ids), nil))
	}
}

// changePrefix begins the IDs of the changes of a whole group. A dash and a position follow for
// their tasks.
const changePrefix = "steer"

func (h *history) changeID() string { return fmt.Sprint(changePrefix, h.roll("change", 1e9)) }

// submitToAll submits a task for each member, and reports whether the farm has them all. The loop
// runs on meanwhile.
func (h *history) submitToAll(id string, group []string, task func(id, namespace string) *Submit) bool {
	for position, name := range group {
		isAccepted := false
		h.using(h.nth(position), func() {
			h.meanwhile()
			isAccepted = !h.happens("killed client", 12) && h.request(task(fmt.Sprint(id, "-", position), name))
		})
		if !isAccepted {
			return false
		}
	}
	return true
}

// setGroup is the client of a set in all members of a loop.
func (h *history) setGroup(x *StepInfo) bool {
	id := h.changeID()
	set := func(task, namespace string) *Submit {
		c := h.patch(task, namespace)
		c.FollowRendezvous(id)
		return c
	}
	return h.request(Rendezvous(id, x.Group[0])) && h.submitToAll(id, x.Group, set) && h.request((&Access{}).CommitTask(id))
}

// stepInLoop is the client of a step in all members of a loop.
func (h *history) stepInLoop(x *StepInfo) bool {
	id := h.changeID()
	part := func(task, namespace string) *Submit {
		c := h.code(task, namespace)
		if x.ID == modelID {
			c = cell(task, namespace)
		}
		c.Step = id
		return c
	}
	return h.request(&OpenStep{ID: id, Group: x.Group, Watched: true}) && h.submitToAll(id, x.Group, part)
}

// cutRound stops a loop twice. The round can end before its grace does.
func (h *history) cutRound(x *StepInfo) bool {
	h.request(&ChangeStep{ID: x.ID, Change: StopStep})
	h.meanwhile()
	isAccepted := h.request(&ChangeStep{ID: x.ID, Change: CutRound})
	if h.roll("round hangs", 4) > 0 {
		h.wait(2 * second)
	}
	return isAccepted
}

// requestStores is a node that is about to stop.
func (h *history) requestStores() bool {
	loops := h.s.StoresBefore(nil).Loops
	return len(loops) > 0 && h.send("", &StoreLoops{Loops: loops})
}

// steeringWatch compares what readers and changes meet in the model loop with the hashes after its
// rounds.
type steeringWatch struct {
	hasLooked bool
	hasFailed bool           // and has started no task since its repair
	fromRound uint64         // the promise holds once this round, which has begun at a lower level, is stored
	shown     int            // the newest round that readers have seen
	landed    map[string]int // by change: the round after which it has reached its first member

	hidden, changes int // how often readers have not seen the present, and the changes that have reached a member
}

func newSteeringWatch() *steeringWatch { return &steeringWatch{landed: map[string]int{}} }

func (w *steeringWatch) follow(h *history, e *event) {
	x := h.s.StepInfo(modelID, nil)
	if !w.hasLooked && x != nil {
		w.begin(h, x)
	}
	w.hasLooked = true
	if !h.model.hasBegun || x == nil || x.Done < w.fromRound {
		return
	}
	startsTask := func(effect Effect) bool { return effect.Kind == Assigned && StepOf(effect.Task) == modelID }
	isRepaired := x.Failures == 0 && slices.ContainsFunc(e.effects, startsTask)
	w.hasFailed = x.State == Failed || (w.hasFailed && !isRepaired)
	if x.State == Running && !w.hasFailed {
		w.checkReaders(h)
	}
	if c, reports := e.command.(*Complete); reports && c.Status == Blocked && h.s.IsLive(c.Task) {
		w.landed[changeOfTask(h.s.Task(c.Task))] = inAnyRound
	}
	if w.hasFailed {
		for _, t := range h.live() {
			w.landed[changeOfTask(t)] = inAnyRound
		}
	}
	for _, effect := range e.effects {
		if effect.Kind == TaskEnded && effect.Task.State == Succeeded {
			w.checkChange(h, effect.Task, x)
		}
	}
}

// begin excuses what is under way when the watch first looks, after an upgrade or a restore. A
// change can then have entered a failed round, or a loop can have overtaken it at a level below
// since.WholeChanges.
func (w *steeringWatch) begin(h *history, x *StepInfo) {
	if !x.Steerable {
		w.fromRound = x.RunningRound
	}
	for _, t := range h.live() {
		if !t.Awaiting {
			w.landed[changeOfTask(t)] = inAnyRound
		}
	}
}

func (w *steeringWatch) checkReaders(h *history) {
	shown := h.s.AfterRounds(modelGroup, h.s.Membership)
	var hashes, present []uint64
	for position := range modelGroup {
		hashes, present = append(hashes, hashIn(shown, position)), append(present, h.storedHash(position))
	}
	round := slices.IndexFunc(modelHashes, func(after []uint64) bool { return slices.Equal(after, hashes) })
	if round < w.shown {
		h.fail(halfRound, "they see %v after round %d, and the loop is %+v", hashes, w.shown, h.s.StepInfo(modelID, nil))
	}
	w.shown = max(w.shown, round)
	if !slices.Equal(hashes, present) {
		w.hidden++
	}
}

// inAnyRound marks a change that may land within a round: it has met a failed round, and can be the
// repair, or its code waits for a change, and runs when that comes.
const inAnyRound = -2

// changeOfTask returns the change of a whole group to which a task belongs, or "".
func changeOfTask(t *Task) string {
	if change, _, _ := strings.Cut(t.ID, "-"); strings.HasPrefix(change, changePrefix) && t.Parent == "" {
		return change
	}
	return ""
}

// checkChange follows the success of a task.
func (w *steeringWatch) checkChange(h *history, t *Task, x *StepInfo) {
	position, change := slices.Index(modelGroup, t.Namespace), changeOfTask(t)
	if position < 0 || change == "" {
		return
	}
	hash := h.storedHash(position)
	round := slices.IndexFunc(modelHashes, func(after []uint64) bool { return after[position] == hash })
	first, hasLanded := w.landed[change]
	switch {
	case w.hasFailed || first == inAnyRound:
		round = inAnyRound
	case round < 0 || (hasLanded && round != first):
		h.fail(splitChange, "%s comes after round %d, another member after %d, and the loop is %+v", t.ID, round, first, x)
	case !hasLanded:
		w.changes++
	}
	w.landed[change] = round
}

// leftovers is the promise that the records of a round end with their loop, and not only with its
// namespaces. checkLeaks finds the chunks that such a record has failed to release.
type leftovers struct{}

func (leftovers) follow(h *history, _ *event) {
	if h.isPortionDue() {
		return
	}
	check := func(prefix string, owns func(x *StepInfo, rest string) bool) {
		h.replicas[0].records.Scan(prefix, "", func(key string, _ []byte) bool {
			needsIt := func(x *StepInfo) bool { return (x.State == Running || x.State == Failed) && owns(x, key[len(prefix):]) }
			if !slices.ContainsFunc(h.s.Loops(nil), needsIt) {
				h.fail(leftoverOfRun, "%q", key)
			}
			return true
		})
	}
	check("Sb/", func(x *StepInfo, rest string) bool {
		name, _, _ := strings.Cut(rest, "/")
		return slices.Contains(x.Group, name)
	})
	check("Sr/", func(x *StepInfo, _ string) bool { return x.State == Running })
}

// Changes, cuts and requested stores meet all that else happens to loops.
func TestGeneratedSteering(t *testing.T) {
	about := steeringSubject
	about.without = []string{"model loop"}
	about.features = slices.Concat(about.features, []string{fastPaths, "subtasks", "object removes itself"})
	about.frequent = slices.Concat(about.frequent, []string{"objects", "effect in a round", "request", "named timer"})
	playStoreIntervals(t, &about, seeds.Range(15, 300))
}

// The model loop is steered and cut while it fails, catches up, loses workers, or reaches the open
// level.
func TestGeneratedSteeringKeepsRoundsWhole(t *testing.T) {
	about := &subject{name: "one steered loop", isPure: true,
		features: []string{cutRound, requestStores, "start a worker", "lose a worker", "lost draft", "new leader", "failure", "killed client",
			"slow client", "earlier level", fastPaths, "early end of a sprint", "small portions", "busy entry", "shared entry", defaultStoreEvery},
		frequent: []string{"run rounds", "model loop", "store now and then", setGroup, "step in a loop"}}
	var hidden, changes int
	for seed := range seeds.Range(3, 60) {
		for _, lacking := range [][]string{nil, {fastPaths}, {"store now and then", fastPaths}, {"store now and then", defaultStoreEvery}} {
			p := newPlanAbout(about, seed).without(lacking...)
			p.script = (*history).finishModelLoop
			h := p.play()
			if len(h.faults) > 0 {
				t.Fatalf("without %q: %s", lacking, p.explain(h.faults[0].kind))
			}
			for _, x := range h.promises {
				if w, ok := x.(*steeringWatch); ok {
					hidden, changes = hidden+w.hidden, changes+w.changes
				}
			}
		}
	}
	t.Logf("readers have seen copies %d times, and %d changes have landed", hidden, changes)
	if HasUsualSeed() && (hidden == 0 || changes == 0) {
		t.Error("the histories lack copies or changes")
	}
}
