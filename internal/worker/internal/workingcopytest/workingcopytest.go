// Package workingcopytest leads a real worker through generated store intervals of a loop. It plays
// the leader, and is only for tests. A store interval is the rounds between two commits, and a
// working copy is the uncommitted state of a namespace. Protobuf fields call them Stretch and
// Draft.
//
// Each task appends a word that no other attempt has to a log in its namespace, and returns the log
// that it has found. So a process that runs on a dropped working copy, or on a part of one, is
// noticed at once.
package workingcopytest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"farm/internal/api"
)

// Variant is a way in which a task appends its word.
type Variant int

// The variants.
const (
	Usual Variant = iota
	Other         // it cannot run in the process that keeps the changes of Usual
	Fails         // it fails after the change
)

// Worker is the worker under test.
type Worker interface {
	// Run adds the work to an assignment, sends it, and returns its report. The value of the
	// task is the log before its word, as a JSON string.
	Run(a *api.Assign, v Variant, word string) *api.Complete
	Say(*api.Instruction)
	// Kill ends the process of the last task.
	Kill()
}

// leader has the state of the farm for one namespace.
type leader struct {
	testing.TB
	worker Worker
	rnd    *rand.Rand
	name   string

	items                  map[string][]byte
	committed, uncommitted string // logs
	version, epoch         uint64
	storeInterval, count   uint64 // its number, 0 outside; the tasks that have succeeded in it
	serial                 uint64
	needsLoad              bool
	mayLose                bool // a fault explains a loss in this store interval
	losses, stores         int
}

// Run generates so many events in a new namespace, and checks each report.
func Run(t testing.TB, w Worker, seed uint64, events int) {
	t.Helper()
	l := &leader{TB: t, worker: w, rnd: rand.New(rand.NewPCG(seed, 0)), name: fmt.Sprint("n", seed), items: map[string][]byte{}}
	l.drop()
	for range events {
		l.step()
	}
	if l.losses == 0 || l.stores == 0 {
		t.Errorf("seed %d has %d losses and %d stores", seed, l.losses, l.stores)
	}
}

func (l *leader) step() {
	switch n := l.rnd.IntN(40); {
	case l.storeInterval == 0:
		l.runOrdinary()
		l.beginStoreInterval()
	case n == 0:
		l.drop()
	case n == 1:
		l.runOnWorkingCopy(Fails)
	case n < 4:
		l.worker.Kill()
		l.mayLose = true
	case n < 6: // the leader refuses the report
		c := l.run(Usual, &api.StepPlace{Stretch: l.storeInterval, Draft: l.count})
		l.answer(c, true)
		l.mayLose = true
	case n < 8:
		l.runOnWorkingCopy(Other)
	case n < 14:
		l.store()
	default:
		l.runOnWorkingCopy(Usual)
	}
}

func (l *leader) beginStoreInterval() {
	l.serial++
	l.storeInterval, l.count = l.serial, 0
}

// drop gives up the store interval, and begins a new epoch with the committed log.
func (l *leader) drop() {
	l.epoch++
	l.storeInterval, l.uncommitted, l.needsLoad, l.mayLose = 0, l.committed, true, false
}

func (l *leader) word() string { return fmt.Sprint(l.serial, " ") }

func (l *leader) run(v Variant, place *api.StepPlace) *api.Complete {
	l.serial++
	a := &api.Assign{Task: fmt.Sprint(l.name, "-", l.serial), Attempt: 1, Namespace: l.name, Epoch: l.epoch, Step: place, Order: l.serial}
	if l.needsLoad {
		a.Load = &api.Load{Version: l.version}
		for key, value := range l.items {
			a.Load.Items = append(a.Load.Items, &api.Item{Key: key, Value: value})
		}
	}
	l.needsLoad = false
	return l.worker.Run(a, v, l.word())
}

func (l *leader) answer(c *api.Complete, voids bool) {
	ref := &api.AttemptRef{Task: c.Task, Attempt: c.Attempt}
	if voids {
		l.worker.Say(&api.Instruction{Do: &api.Instruction_Voided{Voided: ref}})
	} else {
		l.worker.Say(&api.Instruction{Do: &api.Instruction_Settled{Settled: ref}})
	}
}

// accept checks the log on which a task has run.
func (l *leader) accept(c *api.Complete) {
	var seen string
	if err := json.Unmarshal(c.GetOutcome().GetValue(), &seen); err != nil || seen != l.uncommitted {
		l.Fatalf("%s has run on %q, want %q; its report is %v", c.Task, seen, l.uncommitted, c)
	}
	l.uncommitted += l.word()
}

func (l *leader) commit(c *api.Complete) {
	for _, it := range c.Put {
		l.items[it.Key] = it.Value
	}
	for _, key := range c.Delete {
		delete(l.items, key)
	}
	if len(c.Put)+len(c.Delete) > 0 {
		l.version++
	}
	l.committed = l.uncommitted
}

func (l *leader) runOrdinary() {
	c := l.run(Usual, nil)
	l.answer(c, false)
	l.accept(c)
	l.commit(c)
}

// isLost drops the store interval after a loss, and checks the place of each other report.
func (l *leader) isLost(c *api.Complete) bool {
	if c.Ending == api.Ending_DRAFT_LOST && l.mayLose {
		l.losses++
		l.drop()
		return true
	}
	namesWorkingCopy := c.Base == l.version && c.Stretch == l.storeInterval && c.Draft == l.count
	if c.Ending == api.Ending_DRAFT_LOST || !namesWorkingCopy {
		l.Fatalf("the report is %v, want version %d, stretch %d and draft %d", c, l.version, l.storeInterval, l.count)
	}
	return false
}

func (l *leader) runOnWorkingCopy(v Variant) {
	c := l.run(v, &api.StepPlace{Stretch: l.storeInterval, Draft: l.count})
	l.needsLoad = l.rnd.IntN(8) == 0 // a new leader voids a report that its predecessor has accepted
	l.answer(c, l.needsLoad)
	switch {
	case l.isLost(c): // the loss was expected
	case v == Fails && c.Ending != api.Ending_SUCCESS:
		l.drop()
	case v == Fails || len(c.Put) > 0:
		l.Fatalf("the report is %v", c)
	default:
		l.accept(c)
		l.count++
	}
}

// store ends the store interval. The tasks after a new epoch show whether the items are right.
func (l *leader) store() {
	c := l.run(Usual, &api.StepPlace{Stretch: l.storeInterval, Draft: l.count, Stores: true})
	l.answer(c, false)
	if l.isLost(c) {
		return
	}
	if c.Ending != api.Ending_SUCCESS {
		l.Fatalf("the store is %v", c)
	}
	if l.rnd.IntN(4) == 0 { // another member has failed
		l.drop()
		return
	}
	l.stores++
	l.commit(c)
	if l.rnd.IntN(3) == 0 {
		l.drop()
		return
	}
	l.beginStoreInterval()
}
