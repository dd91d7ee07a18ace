package scheduler_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/work/resources"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

// This file has the bound of turns: several parties flood a small farm, and none waits for the
// whole backlog of another. testdata/turns.txt shows whose turn it is.

const (
	starved    faultKind = "a job, a loop or a single task starves"
	outOfOrder faultKind = "a turn breaks the order of submission"
)

const (
	backlog   = 60 // tasks or rounds of each party
	maxPassed = 40 // tasks of others that may end between two tasks of a party
)

// party is some work that takes turns. The IDs of its tasks begin with its name and a slash or dot.
type party struct {
	name   string
	submit func(h *history, name string, o *TaskOptions)
}

// parties has only one flood of single tasks, because all single tasks share one order.
var parties = []party{
	{"ann", floodWithJob},
	{"bob", floodWithJob},
	{"carl", floodWithSingleTasks},
	{"l", floodWithLoop},
	{"m", floodWithLoop},
}

func floodWithJob(h *history, user string, o *TaskOptions) {
	h.send(h.tokens[user], &OpenJob{ID: user})
	for i := range backlog {
		h.send(h.tokens[user], &Submit{ID: fmt.Sprintf("%s.%03d", user, i), Job: user, Kind: Run, Options: o})
	}
}

func floodWithSingleTasks(h *history, user string, o *TaskOptions) {
	for i := range backlog {
		h.send(h.tokens[user], &Submit{ID: fmt.Sprintf("%s.%03d", user, i), Kind: Run, Options: o})
	}
}

func floodWithLoop(h *history, id string, o *TaskOptions) {
	c := &OpenStep{ID: id, Rounds: backlog, Task: cell("", "")}
	c.Task.Options = o
	for i := range 1 + h.roll("members", 3) {
		c.Group = append(c.Group, fmt.Sprint(id, i))
	}
	h.administer(c)
}

// turnWatch checks the turns of the parties.
type turnWatch struct {
	started []AttemptRef      // that have yet to end, in the order of their start
	last    map[string]string // by party, the ID of the newest task that has started
	passed  map[string]int    // by party, the tasks of others that have ended since its own last one
}

func partyOf(t *Task) string { return t.ID[:strings.IndexAny(t.ID, "./")] }

func (w *turnWatch) follow(h *history, e *event) {
	for _, x := range e.effects {
		switch x.Kind {
		case Assigned:
			w.started = append(w.started, attemptOf(x.Task))
			name := partyOf(x.Task)
			if StepOf(x.Task) == "" && x.Task.ID < w.last[name] {
				h.fail(outOfOrder, "%s starts after %s", x.Task.ID, w.last[name])
			}
			w.last[name] = x.Task.ID
		case TaskEnded:
			w.started = slices.DeleteFunc(w.started, func(a AttemptRef) bool { return a.Task == x.Task.ID })
			w.followEnd(h, partyOf(x.Task))
		}
	}
}

func (w *turnWatch) followEnd(h *history, served string) {
	passed := map[string]int{}
	for _, t := range h.live() {
		name := partyOf(t)
		isNewLoop := StepOf(t) != "" && h.s.StepInfo(name, nil).Done == 0 // its first parts are single tasks
		if name == served || isNewLoop {
			continue
		}
		passed[name] = w.passed[name] + 1
		if passed[name] > maxPassed {
			h.abort(starved, "%d tasks of others have passed %s, which waits for %s", passed[name], t.ID, h.s.WaitsFor(t))
		}
	}
	w.passed = passed
}

// floodFarm lets the parties arrive in any order, and ends the attempts in the order of their
// start.
func (h *history) floodFarm() {
	h.begin()
	if h.roll("second worker", 2) == 0 {
		h.using(h.dice.with("w1"), func() { h.startWorker("w1") })
	}
	// A worker gets many tasks in advance until one of its tasks has taken long.
	for i := range 6 {
		h.administer(cell(fmt.Sprint("first", i), ""))
	}
	h.reportAll()
	w := &turnWatch{last: map[string]string{}}
	h.promises = append(h.promises, w)
	finish := func(tasks int) {
		for ; tasks > 0 && len(w.started) > 0; tasks-- {
			h.wait(second)
			h.newAttempt(h.s.Task(w.started[0].Task)).deliver()
		}
	}
	arrivals := slices.Clone(parties)
	for range 2 + h.roll("parties", len(parties)-1) {
		i := h.nth(len(arrivals)).roll("next", len(arrivals))
		p := arrivals[i]
		arrivals = slices.Delete(arrivals, i, i+1)
		h.using(h.dice.with(p.name), func() {
			o := &TaskOptions{Queue: oneOf(h, "queue", "", "q")}
			if cpus := oneOf[uint32](h, "CPUs", 0, 0, 1, 3); cpus > 0 {
				o.Requires = &Requirements{Amounts: resources.Amounts{CPUs: cpus}}
			}
			p.submit(h, p.name, o)
			finish(h.roll("head start", 10))
		})
	}
	finish(2 * backlog)
	if len(w.started) == 0 && len(h.live()) > 0 {
		h.fail(starved, "%q never start", idsOf(h.live()))
	}
}

func TestGeneratedNobodyStarves(t *testing.T) {
	floods := &subject{name: "floods", isPure: true, features: []string{"secured farm"}}
	for seed := range seeds.Range(10, 100) {
		h := newHistory(&plan{seed: seed, subject: floods}, NewestLevel)
		h.isAlone, h.tracing = true, true
		h.guard(h.floodFarm)
		if len(h.faults) > 0 {
			t.Fatalf("seed %d: %s: %s\n%s", seed, h.faults[0].kind, h.faults[0].detail, strings.Join(h.trace, "\n"))
		}
	}
}
