package scheduler

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"farm/scheduler/internal/placement"
)

// ScaleRetention divides the greatest numbers of finished tasks. A state that is loaded has the usual limits again.
func (s *State) ScaleRetention(divisor uint64) {
	s.retention.limits = usualRetentionLimits()
	s.retention.limits.class.count /= divisor
	s.retention.limits.failures.count = s.retention.limits.class.count * (MaxFailed / MaxFinished)
	s.retention.limits.keep.count = s.retention.limits.class.count * (MaxWithKeep / MaxFinished)
}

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

	DescribeEffect    = Effect.describe
	HasPendingChanges = (*State).hasPendingChanges
	IsWithheld        = (*TaskRecord).isWithheld
	UseUpPortions     = (*State).useUpPortions
)

// RenewPortionOfRetries lets the present entry choose workers for retries, also after UseUpPortions.
func RenewPortionOfRetries(s *State) { s.entry.spent[avoiding] = 0 }

// StepOf returns the ID of the step or loop to which a task belongs, or "".
func StepOf(t *TaskRecord) string {
	if t.link() == nil {
		return ""
	}
	return t.link().id
}

// IsLimited reports whether the queue, key or job of a live task has a limit, even if it is not reached.
func IsLimited(t *TaskRecord) bool { return t.placing.Joined() && t.placing.Limited() }

// IsPlacedBefore reports whether a task waits ahead of another one with its priority.
func IsPlacedBefore(t, other *TaskRecord) bool { return t.place().Before(other.place()) }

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

// NextDeadlineWithoutReviews is like State.NextDeadline, but ignores the reviews of footholds.
func NextDeadlineWithoutReviews(s *State) int64 {
	holders := s.footholds.draftHolders
	defer func() { s.footholds.draftHolders = holders }()
	s.footholds.draftHolders = &draftHolders{steps: &stepStore{}}
	return s.NextDeadline()
}

// Seat is the part of a worker that a loop keeps.
type Seat struct {
	Priority     int32
	Slots, Share int
}

// From returns the number of slots that are kept from a priority.
func (s Seat) From(priority int32) int {
	return map[int]int{-1: s.Slots, 0: s.Share}[cmp.Compare(priority, s.Priority)]
}

// SeatsOf returns the seats of a loop by their workers.
func SeatsOf(s *State, loop string) map[string]Seat {
	seats := map[string]Seat{}
	if x := s.steps.open[loop]; x != nil {
		for _, k := range x.foothold.seats {
			seats[k.worker] = Seat{x.foothold.priority, k.slots, k.share}
		}
	}
	return seats
}

// IsShutOutByShares reports whether a candidate has workers, but loops with its priority have all their slots as shares.
func IsShutOutByShares(s *State, t *TaskRecord) (isShutOut bool) {
	for _, w := range s.workers.list {
		if !t.placing.IsCandidate() || !w.place.Suits(&t.placing) {
			continue
		}
		shares := 0
		for _, x := range s.steps.loops {
			if x.foothold.priority == t.Priority {
				shares += x.foothold.seatOn(w.ID).share
			}
		}
		if shares < int(w.Slots) {
			return false
		}
		isShutOut = true
	}
	return isShutOut
}

// WaitsForItsHolder reports whether an assigned task continues a draft, or begins one where its loop has laid it out.
func WaitsForItsHolder(s *State, t *TaskRecord) bool {
	x := s.steps.stretchOf(t)
	isLaidOut := x != nil && x.foothold.seatOn(t.Worker).usable > 0 && t.Attempt <= maxStays
	return s.DraftOf(t).Count > 0 || isLaidOut
}

// IsOfLostStretch reports whether a live task only waits for the portion that removes it with its stretch.
func IsOfLostStretch(s *State, t *TaskRecord) bool { return s.steps.isDropped(t) }

// IsQueuePaused reports whether the queue of a submission is paused.
func IsQueuePaused(s *State, c *Submit) bool {
	q := s.placement.Queue(c.Options.queue())
	return q != nil && q.IsPaused()
}

// CapacityOf returns the number of tasks that an empty worker would get, including those in advance.
func CapacityOf(w *Worker) int { return int(w.Slots) * (1 + w.ahead()) }

// WantSpread lets a loop store its stretch after the present round, at any level.
func WantSpread(s *State, loop string) {
	if h := &s.steps.open[loop].stretch; h.phase == drafting {
		h.wanted = bySpareWorker
	}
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

// RecordSenders lets each live message know its sender, at any level.
func RecordSenders(s *State) {
	for _, t := range s.live.where(func(t *TaskRecord) bool { return t.Parent != "" }) {
		if parent := s.Task(t.Parent); parent != nil {
			t.recordSender(parent, recordedSequels)
			s.memory.count(t)
		}
	}
}

// ForgetMarks removes the marks of a loop, so that no change of its variables refuses it.
func ForgetMarks(s *State, loop string) { s.steps.removeMarks(s.steps.find(loop)) }

// OverlapsOtherEnd reports whether a command would remove a loop whose undo goes on, or the other way round.
func OverlapsOtherEnd(s *State, c *ChangeStep) bool {
	x := s.steps.open[c.ID]
	return x != nil && x.isLoop() && x.otherEndAllowed(c, separateEnds).Code != OK
}
