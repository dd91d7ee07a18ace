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
	// Say sends an instruction of the leader.
	Say(*api.Instruction)
	// Kill ends the process of the last task.
	Kill()
}

// leader has the state of the farm for one namespace.
type leader struct {
	testing.TB
	worker    Worker
	rnd       *rand.Rand
	namespace string

	items                  map[string][]byte
	committed, uncommitted string // the log at the last commit, and in the working copy
	version, epoch         uint64
	storeInterval          uint64 // the number of the present one; 0 outside
	succeeded              uint64 // tasks that have succeeded in the store interval
	serial                 uint64 // the last number for a task or a store interval
	needsLoad              bool   // the next assignment must carry the committed items
	mayLose                bool   // a fault explains a loss in this store interval
	losses, stores         int
}

// Run generates the given number of events in a new namespace, and checks each report.
func Run(t testing.TB, w Worker, seed uint64, events int) {
	t.Helper()
	l := &leader{TB: t, worker: w, rnd: rand.New(rand.NewPCG(seed, 0)), namespace: fmt.Sprint("n", seed), items: map[string][]byte{}}
	l.dropInterval()
	for range events {
		l.randomEvent()
	}
	if l.losses == 0 || l.stores == 0 {
		t.Errorf("seed %d has %d losses and %d stores", seed, l.losses, l.stores)
	}
}

func (l *leader) randomEvent() {
	switch n := l.rnd.IntN(40); {
	case l.storeInterval == 0:
		l.runOrdinary()
		l.beginStoreInterval()
	case n == 0:
		l.dropInterval()
	case n == 1:
		l.runOnWorkingCopy(Fails)
	case n < 4:
		l.worker.Kill()
		l.mayLose = true
	case n < 6: // the leader refuses the report
		report := l.run(Usual, &api.StepPlace{Stretch: l.storeInterval, Draft: l.succeeded})
		l.void(report)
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
	l.storeInterval, l.succeeded = l.serial, 0
}

// dropInterval gives up the store interval, and begins a new epoch with the committed log.
func (l *leader) dropInterval() {
	l.epoch++
	l.storeInterval = 0
	l.uncommitted = l.committed
	l.needsLoad = true
	l.mayLose = false
}

// word returns the word of the last task.
func (l *leader) word() string { return fmt.Sprint(l.serial, " ") }

// run assigns a task, and returns its report. The place is nil outside a store interval.
func (l *leader) run(v Variant, place *api.StepPlace) *api.Complete {
	l.serial++
	a := &api.Assign{Task: fmt.Sprint(l.namespace, "-", l.serial), Attempt: 1, Namespace: l.namespace, Epoch: l.epoch, Step: place, Order: l.serial}
	if l.needsLoad {
		a.Load = &api.Load{Version: l.version}
		for key, value := range l.items {
			a.Load.Items = append(a.Load.Items, &api.Item{Key: key, Value: value})
		}
	}
	l.needsLoad = false
	return l.worker.Run(a, v, l.word())
}

// settle tells the worker that the farm has accepted a report.
func (l *leader) settle(report *api.Complete) {
	l.worker.Say(&api.Instruction{Do: &api.Instruction_Settled{Settled: refOf(report)}})
}

// void tells the worker that a report does not count.
func (l *leader) void(report *api.Complete) {
	l.worker.Say(&api.Instruction{Do: &api.Instruction_Voided{Voided: refOf(report)}})
}

func refOf(report *api.Complete) *api.AttemptRef {
	return &api.AttemptRef{Task: report.Task, Attempt: report.Attempt}
}

// checkSeenLog checks the log on which a task has run, and appends the word of that task.
func (l *leader) checkSeenLog(report *api.Complete) {
	var seen string
	if err := json.Unmarshal(report.GetOutcome().GetValue(), &seen); err != nil || seen != l.uncommitted {
		l.Fatalf("%s has run on %q, want %q; its report is %v", report.Task, seen, l.uncommitted, report)
	}
	l.uncommitted += l.word()
}

func (l *leader) commit(report *api.Complete) {
	for _, it := range report.Put {
		l.items[it.Key] = it.Value
	}
	for _, key := range report.Delete {
		delete(l.items, key)
	}
	if len(report.Put)+len(report.Delete) > 0 {
		l.version++
	}
	l.committed = l.uncommitted
}

func (l *leader) runOrdinary() {
	report := l.run(Usual, nil)
	l.settle(report)
	l.checkSeenLog(report)
	l.commit(report)
}

// handleLoss reports whether the worker has lost its working copy after a fault, and then drops the
// store interval. Any other report must name the present working copy.
func (l *leader) handleLoss(report *api.Complete) bool {
	if report.Ending == api.Ending_DRAFT_LOST && l.mayLose {
		l.losses++
		l.dropInterval()
		return true
	}
	namesWorkingCopy := report.Base == l.version && report.Stretch == l.storeInterval && report.Draft == l.succeeded
	if report.Ending == api.Ending_DRAFT_LOST || !namesWorkingCopy {
		l.Fatalf("the report is %v, want version %d, stretch %d and draft %d", report, l.version, l.storeInterval, l.succeeded)
	}
	return false
}

func (l *leader) runOnWorkingCopy(v Variant) {
	report := l.run(v, &api.StepPlace{Stretch: l.storeInterval, Draft: l.succeeded})
	l.needsLoad = l.rnd.IntN(8) == 0 // a new leader voids a report that its predecessor has accepted
	if l.needsLoad {
		l.void(report)
	} else {
		l.settle(report)
	}
	if l.handleLoss(report) {
		return
	}
	switch {
	case v == Fails && report.Ending != api.Ending_SUCCESS:
		l.dropInterval()
	case v == Fails || len(report.Put) > 0:
		l.Fatalf("the report is %v", report)
	default:
		l.checkSeenLog(report)
		l.succeeded++
	}
}

// store ends the store interval. The tasks after a new epoch show whether the items are right.
func (l *leader) store() {
	report := l.run(Usual, &api.StepPlace{Stretch: l.storeInterval, Draft: l.succeeded, Stores: true})
	l.settle(report)
	if l.handleLoss(report) {
		return
	}
	if report.Ending != api.Ending_SUCCESS {
		l.Fatalf("the store is %v", report)
	}
	if l.rnd.IntN(4) == 0 { // another member has failed
		l.dropInterval()
		return
	}
	l.stores++
	l.commit(report)
	if l.rnd.IntN(3) == 0 { // begin a new epoch, in which the worker loads the committed items
		l.dropInterval()
		return
	}
	l.beginStoreInterval()
}
