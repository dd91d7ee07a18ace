package program_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"syscall"
	"testing"

	"farm/internal/api"
	"farm/internal/program/gobuild"
	"farm/internal/testutil/tier"
	"farm/internal/worker/internal/program"
	"farm/internal/worker/internal/program/testdata/objects"
	"farm/internal/worker/internal/workingcopytest"
)

// loggingMethods is a workingcopytest.Worker.
type loggingMethods struct {
	*machine
	pid       int
	remembers bool // see objects.Entry
}

func (w *loggingMethods) Say(i *api.Instruction) { w.say(i) }

func (w *loggingMethods) Run(in *api.Assign, v workingcopytest.Variant, word string) *api.Complete {
	w.adjust = func(a *api.Assign) {
		a.Namespace, a.Epoch, a.Step, a.Load, a.Order = in.Namespace, in.Epoch, in.Step, in.Load, in.Order
	}
	input, err := json.Marshal(objects.Entry{Word: word, Fails: v == workingcopytest.Fails, Remembers: w.remembers})
	w.must(err)
	work := &api.Work{Call: "Diary.Add", Inputs: [][]byte{input}}
	if v == workingcopytest.Other {
		work.Args = map[string]string{"other": "process"}
	}
	w.assign(in.Task, work)
	c := w.await(func(m *api.FromWorker) bool { return len(m.Completes) > 0 }).Completes[0]
	if pid, err := strconv.Atoi(string(c.GetOutcome().GetStdout())); err == nil {
		w.pid = pid
	}
	return c
}

func (w *loggingMethods) Kill() {
	if w.pid != 0 {
		_ = syscall.Kill(w.pid, syscall.SIGKILL) // the worker may have ended it
		w.pid = 0
	}
}

func TestGeneratedStoreIntervalsOfMethods(t *testing.T) {
	tier.Gate(t)
	workingcopytest.Run(t, &loggingMethods{machine: startBoxes(t, (*gobuild.Package).Build), remembers: true}, 1, 200)
}

func TestGeneratedStoreIntervalsWithoutStatefulProcesses(t *testing.T) {
	tier.Nightly(t)
	w := &loggingMethods{machine: startBoxes(t, (*gobuild.Package).Build), remembers: true}
	w.executor.SetPlaces(0, 0, 1<<30)
	workingcopytest.Run(t, w, 1, 200)
}

func TestStoreIntervalsOfAnEarlierProgram(t *testing.T) {
	tier.Nightly(t)
	if !tier.IsNightly {
		t.Skip("it compiles the runtime of a release")
	}
	m := startBoxes(t, buildAsStored(t))
	workingcopytest.Run(t, &loggingMethods{machine: m, remembers: true}, 1, 100)
}

// The pool has one place for a stateful process, and room for fewer processes than the loop has
// namespaces.
func TestOnlyAStatefulProcessTakesItsWorkingCopyAlong(t *testing.T) {
	tier.Nightly(t)
	w := &loggingMethods{machine: startBoxes(t, (*gobuild.Package).Build)}
	w.executor.SetPlaces(1, 0, 1<<30)
	run := func(name string, count int) *api.Complete { // the first task is an ordinary one
		a := &api.Assign{Task: fmt.Sprint("t", name, "-", count), Namespace: name, Epoch: 1, Load: &api.Load{}}
		if count > 0 {
			a.Load, a.Step = nil, &api.StepPlace{Stretch: 1, Draft: uint64(count - 1)}
		}
		return w.Run(a, workingcopytest.Usual, strconv.Itoa(count))
	}
	killLast := func() {
		pid := w.pid
		w.Kill()
		w.awaitDeath(pid)
	}
	run("keeper", 0)
	run("keeper", 1)
	process := w.pid
	for i := range program.IdlePerSlot + 2 {
		run(strconv.Itoa(i), 0)
		run(strconv.Itoa(i), 1)
	}
	run("0", 2)
	run("0", 3)
	killLast()
	if c := run("0", 4); string(c.GetOutcome().GetValue()) != `"0123"` {
		t.Errorf("after the end of a process without a place, the report is %v", c)
	}
	if c := run("keeper", 2); w.pid != process {
		t.Errorf("the keeper has left the pool: %v", c)
	}
	killLast()
	if c := run("keeper", 3); c.Ending != api.Ending_DRAFT_LOST {
		t.Errorf("after the end of the keeper, the report is %v", c)
	}
}

// The worker need not have the variables of a store interval that begins in a new process.
func TestNewProcessKeepsItsChangesUnlessItDeclares(t *testing.T) {
	tier.Nightly(t)
	w := &loggingMethods{machine: startBoxes(t, (*gobuild.Package).Build)}
	run := func(name string, count uint64, load *api.Load) *api.Complete {
		place := &api.StepPlace{Stretch: 1, Draft: count}
		return w.Run(&api.Assign{Task: fmt.Sprint(name, count), Namespace: name, Epoch: 1, Load: load, Step: place}, workingcopytest.Usual, "x")
	}
	killLast := func() {
		pid := w.pid
		w.Kill()
		w.awaitDeath(pid)
	}
	declared := w.Run(&api.Assign{Task: "first", Namespace: "first", Epoch: 1, Load: &api.Load{}}, workingcopytest.Usual, "x").Put
	run("declared", 0, &api.Load{Version: 1, Items: declared})
	killLast()
	if c := run("declared", 1, nil); c.Ending != api.Ending_DRAFT_LOST {
		t.Errorf("the process has encoded its changes: %v", c)
	}
	run("empty", 0, &api.Load{})
	killLast()
	if c := run("empty", 1, nil); string(c.GetOutcome().GetValue()) != `"x"` {
		t.Errorf("the items lack the first call: %v", c)
	}
}

// This worker has no limit for working copies, so only the first call of a store interval measures
// its process.
func TestStatefulProcessCollectsOnlyOnRequest(t *testing.T) {
	tier.Nightly(t)
	w := &loggingMethods{machine: startBoxes(t, (*gobuild.Package).Build)}
	w.Run(&api.Assign{Task: "first", Namespace: "a", Epoch: 1, Load: &api.Load{}}, workingcopytest.Usual, "x")
	var collections []string
	for count := range uint64(3) {
		w.adjust = func(a *api.Assign) {
			a.Namespace, a.Epoch, a.Step = "a", 1, &api.StepPlace{Stretch: 1, Draft: count}
		}
		w.assign(fmt.Sprint("t", count), &api.Work{Call: "Diary.Litter"})
		collections = append(collections, string(w.success().Value))
	}
	if collections[1] == collections[0] || collections[2] != collections[1] {
		t.Errorf("the calls have seen %v forced collections", collections)
	}
}
