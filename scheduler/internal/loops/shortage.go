package loops

import (
	"fmt"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Only a worker knows whether working copies fit into its memory. If they do not, its reports name
// a shortage. The loop then stores after the present round, and runs some ordinary rounds. The
// worker measures those too, so the loop stays ordinary for as long as its variables are too large.
//
// Some shortages show only in a store interval, and can cost that interval. So each loss in a row
// doubles the number of ordinary rounds before the next try.

// shortage is the reason why a loop runs no store intervals at present. It is zero if there is
// none.
type shortage struct {
	reason     string // for the user
	roundsLeft uint64 // ordinary rounds that are left
}

const (
	// RoundsAfterShortage is the number of ordinary rounds that follow a shortage.
	RoundsAfterShortage = 10
	// maxShortageDoublings limits the doublings of that number.
	maxShortageDoublings = 6
)

// RecordShortage is called for the report of any task. It begins a shortage if the worker of a
// loop's task has named one.
func (s *Store) RecordShortage(task *record.Task, report *record.Complete, at record.Moment) {
	if report.Shortage == "" || at.Level < since.HeededShortages {
		return
	}
	step := s.StepOf(task)
	if step == nil || !step.StoreInterval.isEnabled() {
		return
	}
	step.StoreInterval.beginShortage(fmt.Sprintf("worker %s lacks memory: %.*s", task.Worker, maxLossCause, report.Shortage))
	s.Changed(step, at.Now)
}

// beginShortage makes the next rounds ordinary ones. The user sees the reason.
func (si *storeIntervals) beginShortage(reason string) {
	si.shortage = shortage{reason: reason, roundsLeft: RoundsAfterShortage << min(si.lossesInRow, maxShortageDoublings)}
}

// LacksMemory reports whether the working copies of a loop have recently not fitted into a worker.
func (s *Step) LacksMemory() bool { return s.StoreInterval.shortage.isActive() }

func (s *shortage) isActive() bool { return s.roundsLeft > 0 }

// countRound counts an ordinary round that has ended. The last round ends the shortage.
func (s *shortage) countRound() {
	if s.roundsLeft <= 1 {
		*s = shortage{}
		return
	}
	s.roundsLeft--
}
