package scheduler

import (
	"fmt"
	"math"
	"slices"

	"farm/internal/testutil/seeds"
	"farm/scheduler/internal/placement"
)

// ScaleRetention divides the greatest numbers of finished tasks. A state that is loaded has the usual limits again.
func (s *State) ScaleRetention(divisor uint64) {
	s.retention.limits = usualRetentionLimits()
	s.retention.limits.class.count /= divisor
	s.retention.limits.failures.count = s.retention.limits.class.count * (MaxFailed / MaxFinished)
	s.retention.limits.keep.count = s.retention.limits.class.count * (MaxWithKeep / MaxFinished)
	s.retention.limits.lasting.count = max(MaxKeptFailures/divisor, 2)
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

	DescribeEffect = Effect.describe
	UseUpPortions  = (*State).useUpPortions
)

// StepOf returns the ID of the step or loop to which a task belongs, or "".
func StepOf(t *TaskRecord) string {
	if t.link() == nil {
		return ""
	}
	return t.link().id
}

// MemoryForSmallPortions is the greatest limit with which each portion has one task.
const MemoryForSmallPortions = portionPart * (taskMemory - 1)

// CheckInvariants compares all redundant data of a state.
func CheckInvariants(s *State) error {
	checks := []func(*State) error{checkLive, checkLines, checkSchedules, checkJobs, checkParkedCounts,
		checkBodies, checkHistories, checkAccount, checkBacklogs, checkDoomed, checkShares, checkSeats}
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

// checkSeats compares the slots that the placement keeps with the footholds of the loops.
func checkSeats(s *State) error {
	for _, w := range s.workers.list {
		var seated []placement.Loop
		for _, x := range s.steps.loops {
			if x.foothold.seatOn(w.ID).slots > 0 {
				seated = append(seated, x.asTenant())
			}
		}
		if keeping := w.place.LoopsKeepingFrom(math.MinInt32); !slices.Equal(keeping, seated) {
			return fmt.Errorf("worker %s keeps slots for the loops %v, but %v have seats there", w.ID, keeping, seated)
		}
	}
	return nil
}

// KeptSlots returns the number of slots that a loop keeps from lower priorities.
func KeptSlots(s *State, loop string) (slots int) {
	if x := s.steps.open[loop]; x != nil {
		for _, k := range x.foothold.seats {
			slots += k.slots
		}
	}
	return slots
}

// HoldsAnchors reports whether a loop has a stretch for which it keeps slots however long it waits.
func HoldsAnchors(s *State, loop string) bool {
	x := s.steps.open[loop]
	return x != nil && x.holdsAnchors(s.Level)
}

// WaitsForItsHolder reports whether an assigned task continues a draft, or begins one where its loop has laid it out.
func WaitsForItsHolder(s *State, t *TaskRecord) bool {
	x := s.steps.stretchOf(t)
	isLaidOut := x != nil && x.foothold.seatOn(t.Worker).usable > 0 && t.Attempt <= maxStays
	return s.DraftOf(t).Count > 0 || isLaidOut
}

// IsQueuePaused reports whether the queue of a submission is paused.
func IsQueuePaused(s *State, c *Submit) bool {
	q := s.placement.Queue(c.Options.queue())
	return q != nil && q.IsPaused()
}

// KeepInLog follows a command. If that has begun a loop with stretches, no round of the loop opens a sprint.
func KeepInLog(s *State, command Command) {
	c, opens := WithoutToken(command).(*OpenStep)
	if !opens {
		return
	}
	if x := s.steps.open[c.ID]; x != nil && x.stretch.isUsed() {
		x.stretch.rest.skip(maxRounds)
	}
}
