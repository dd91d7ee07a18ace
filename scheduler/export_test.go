package scheduler

import (
	"fmt"
	"math"
	"slices"

	"farm/internal/testutil/seeds"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
)

// ScaleRetention divides the greatest numbers of finished tasks. A state that is loaded has the
// usual limits again.
func (s *State) ScaleRetention(divisor uint64) {
	s.retention.Limits = retention.DefaultLimits()
	s.retention.Limits.Class.Count /= divisor
	s.retention.Limits.Failures.Count = s.retention.Limits.Class.Count * (retention.MaxFailed / record.MaxFinished)
	s.retention.Limits.Keep.Count = s.retention.Limits.Class.Count * (retention.MaxWithKeep / record.MaxFinished)
	s.retention.Limits.Lasting.Count = max(retention.MaxKeptFailures/divisor, 2)
}

// HasUsualSeed reports whether the generated cases are those of the gate. Only these must meet each
// rare situation, because other seeds can miss one by chance.
func HasUsualSeed() bool { return seeds.Chosen() == 1 }

// These helpers serve the generated histories.
var (
	DeployCommand = deployCommand
	KeyOf         = testKey
	ManifestOf    = manifestOf
	MethodCall    = methodCall
	ProgramOf     = programOf
	SecureAtOnce  = secureAtOnce
	UploadOf      = uploadOf
	WorkOptions   = workOptions

	DescribeEffect   = describe
	UseUpWorkBudgets = (*State).useUpWorkBudgets
)

// StepOf returns the ID of the step or loop to which a task belongs, or "".
func StepOf(t *record.Task) string {
	if t.Link() == nil {
		return ""
	}
	return t.Link().ID
}

// MemoryForSmallWorkBudgets is the greatest limit with which each work budget has one task.
const MemoryForSmallWorkBudgets = active.WorkBudgetPart * (record.TaskMemory - 1)

// CheckInvariants compares all redundant data of a state.
func CheckInvariants(s *State) error {
	checks := []func(*State) error{checkLive, checkLines, checkSchedules, checkJobs, checkParkedCounts,
		checkBodies, checkHistories, checkMemoryBudget, checkBacklogs, checkDoomed, checkShares, checkAllocations}
	if !s.hasPendingChanges() {
		checks = append(checks, checkTasks, checkClaims, checkBlocked, checkReady, checkDue, checkOrdered)
	}
	for _, check := range checks {
		if err := check(s); err != nil {
			return err
		}
	}
	return s.CheckRecords(neverStop)
}

// checkAllocations compares the slots that the placement keeps with the slot reservations of the
// loops.
func checkAllocations(s *State) error {
	for _, w := range s.workers.All() {
		var allocated []placement.Loop
		for _, x := range s.steps.OpenLoops() {
			if x.SlotReservation.AllocationOn(w.ID).Slots > 0 {
				allocated = append(allocated, x.AsTenant())
			}
		}
		if keeping := w.Place.LoopsKeepingFrom(math.MinInt32); !slices.Equal(keeping, allocated) {
			return fmt.Errorf("worker %s keeps slots for the loops %v, but %v have seats there", w.ID, keeping, allocated)
		}
	}
	return nil
}

// KeptSlots returns the number of slots that a loop keeps from lower priorities.
func KeptSlots(s *State, loop string) (slots int) {
	if x := s.steps.Get(loop); x != nil {
		for _, k := range x.SlotReservation.Allocations {
			slots += k.Slots
		}
	}
	return slots
}

// HoldsAnchors reports whether a loop has a store interval for which it keeps slots however long it
// waits.
func HoldsAnchors(s *State, loop string) bool {
	x := s.steps.Get(loop)
	return x != nil && x.HoldsAnchors(s.Level)
}

// WaitsForItsHomeWorker reports whether an assigned task continues a working copy, or begins one
// where its loop has laid it out.
func WaitsForItsHomeWorker(s *State, t *record.Task) bool {
	x := s.steps.StoreIntervalOf(t)
	isLaidOut := x != nil && x.SlotReservation.AllocationOn(t.Worker).Usable > 0 && t.Attempt <= namespaces.MaxStays
	return s.WorkingCopyOf(t).Count > 0 || isLaidOut
}

// IsQueuePaused reports whether the queue of a submission is paused.
func IsQueuePaused(s *State, c *record.Submit) bool {
	q := s.placement.Queue(c.Options.QueueName())
	return q != nil && q.IsPaused()
}

// KeepInLog follows a command. If that has begun a loop with store intervals, no round of the loop
// opens a fast-path run.
func KeepInLog(s *State, command record.Command) {
	c, opens := record.WithoutToken(command).(*record.OpenStep)
	if !opens {
		return
	}
	if x := s.steps.Get(c.ID); x != nil && x.StoreInterval.IsUsed() {
		x.StoreInterval.Backoff.Skip(record.MaxRounds)
	}
}
