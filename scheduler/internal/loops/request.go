package loops

import (
	"slices"

	"farm/scheduler/internal/access"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Some commands would stop or refuse the next task of a loop, or take its worker away: a
// deployment, the pause of a queue, the revocation of a token. A loop without a store interval
// survives each of them with all its rounds. So from the level RequestedStores on, the leader
// prepares such a command in three steps:
//
//  1. StoresBefore names the loops that the command concerns.
//  2. StoreLoops lets them store after the present round, and keeps their rounds ordinary for a
//     moment.
//  3. The leader proposes the command when none of them has working copies any more.
//
// The command itself keeps its rules. A node that stops asks in the same way for all loops.
//
// A round can hang, and a revocation must not. So the leader waits only for a while, and then
// proposes the command anyway. The tasks of a store still run after it, because they need neither
// the token nor the consent of the queue (see RunsNoCode).

// earlyStorePlan has the facts with which a loop stores before a command or a stop could cost its
// rounds. It is zero below the level RequestedStores.
type earlyStorePlan struct {
	ordinaryUntil     int64 // log time before which no round runs on working copies
	lastStoreDuration int64 // unlike pace.store, it never includes the time of a round
}

// StoresBefore returns the stores that must precede a command. A nil command stands for the stop of
// a node.
func (h *WorkingCopyHomes) StoresBefore(cmd record.Command, tokens *access.TokenList, level uint64) (needed record.NeededStores) {
	isThreatened := h.threatenedBy(cmd, tokens)
	if level < since.RequestedStores || isThreatened == nil {
		return needed
	}
	for _, step := range h.steps.loops {
		if !step.mayHaveWorkingCopies() || !isThreatened(step) {
			continue
		}
		needed.Loops = append(needed.Loops, step.ID)
		// The result names one loop to wait for, if possible one with complete rounds to lose.
		if !needed.HasRounds && h.canStillStore(step) {
			needed.Awaited = step.ID
			needed.Storing = step.StoreInterval.Phase == Storing
			// The log lags behind a fast-path run, so the state may not know its rounds yet.
			needed.HasRounds = step.hasUnstoredRounds() || step.StoreInterval.IsIn(OnFastPath)
		}
	}
	return needed
}

// threatenedBy returns a function that reports whether a command could cost a loop its store
// interval. It returns nil for most commands.
func (h *WorkingCopyHomes) threatenedBy(command record.Command, tokens *access.TokenList) func(*Step) bool {
	usesWorkerOf := func(step *Step, token string) bool {
		return h.hasHomeWorker(step, func(worker *record.Worker) bool { return worker.By == token })
	}
	switch cmd := command.(type) {
	case nil:
		return func(*Step) bool { return true }
	case *record.Deploy:
		return func(step *Step) bool { return slices.ContainsFunc(step.Group, cmd.TakesOver) }
	case *record.OpenStep:
		// The command lowers the number of rounds. A fast-path run may be beyond the new last round
		// already, and no working copy can go back.
		return func(step *Step) bool {
			return step.ID == cmd.ID && step.Round <= cmd.Rounds && cmd.Rounds < step.Rounds
		}
	case *record.SetQueue:
		return func(step *Step) bool { return cmd.Restricts() && step.usesQueue(cmd.Name) }
	case *record.RemoveToken:
		return func(step *Step) bool { return tokens.OwnerOf(step.By) == cmd.ID || usesWorkerOf(step, cmd.ID) }
	case *record.HandOverToken:
		return func(step *Step) bool { return usesWorkerOf(step, cmd.From) }
	case *record.OrderWorker:
		isStopped := func(worker *record.Worker) bool {
			return cmd.Order == record.OrderStop && worker.ID == cmd.Worker && !worker.Silent()
		}
		return func(step *Step) bool { return h.hasHomeWorker(step, isStopped) }
	}
	return nil
}

// usesQueue reports whether a loop may have tasks in a queue. Its parts are in the queue of its
// task, and its messages without options are in the default queue.
func (s *Step) usesQueue(name string) bool {
	return name == record.DefaultQueue || name == s.Task.Options.QueueName()
}

// mayHaveWorkingCopies reports whether a loop has working copies, or can begin some without a
// further command.
func (s *Step) mayHaveWorkingCopies() bool {
	return s.StoreInterval.CanBeLost() || (s.StoreInterval.isEnabled() && s.NeedsItsToken() && !s.HasFailed())
}

// canStillStore reports whether a loop has working copies, and has lost none of their workers.
func (h *WorkingCopyHomes) canStillStore(step *Step) bool {
	hasWorkingCopies := slices.ContainsFunc(step.StoreInterval.acceptedTasks, func(accepted uint64) bool { return accepted > 0 })
	return step.StoreInterval.CanBeLost() && hasWorkingCopies && !h.hasOrphanedWorkingCopy(step)
}

// StoreLoops lets loops store after their present round, and keeps their rounds ordinary for
// record.StoreHold.
func (s *Store) StoreLoops(cmd *record.StoreLoops, at record.Moment) record.Result {
	if at.Level < since.RequestedStores {
		return record.Refuse(record.Invalid, "a store can be requested only from feature level %d on", since.RequestedStores)
	}
	for _, id := range cmd.Loops {
		if step := s.open[id]; step != nil && step.mayHaveWorkingCopies() {
			s.requestStore(step, at.Now)
		}
	}
	return record.Result{Code: record.OK}
}

// requestStore lets a loop store after its present round: EarlyStoreCause returns byRequest from
// now on, for record.StoreHold.
func (s *Store) requestStore(step *Step, now int64) {
	step.earlyStore.ordinaryUntil = now + record.StoreHold
	s.Touch(step)
}

// EarlyStoreCause returns the reason why a loop must store now, or NoCause. A loop must store if a
// store was requested, or if its next round or a later store could be held up. The cause byRequest
// also stands for an invalid token, full disks and a paused queue.
func (h *WorkingCopyHomes) EarlyStoreCause(step *Step, control *access.Control, at record.Moment) StoreCause {
	if at.Level < since.RequestedStores {
		return NoCause
	}
	isRevoked := false
	if step.By != "" {
		_, result := control.TokenOfWork(step.By, at.Now, at.Level)
		isRevoked = result.Code != record.OK
	}
	tokenEndsSoon := func(worker *record.Worker) bool { // the farm then dismisses the worker
		token := control.Tokens.Get(worker.By)
		return token != nil && token.Expired(at.Now+EndMargin+step.timeForRoundAndStore())
	}
	isRequested := at.Now < step.earlyStore.ordinaryUntil
	areDisksFull := *h.diskFullReason != ""
	someTokenExpires := control.Tokens.NextExpiry() != 0
	switch {
	case isRequested, isRevoked, areDisksFull, h.isPaused(step):
		return byRequest
	case someTokenExpires && h.hasHomeWorker(step, tokenEndsSoon):
		return ByEndingWorker
	case step.StoreInterval.cadence.isDefault && h.queueRestricts(step.Task.Options):
		// Other tasks could use up the limit of the queue for hours.
		return byLimit
	}
	return NoCause
}

// StoreBeforePausedMessage asks for a store before the superstep of a new message whose queue is
// paused.
func (h *WorkingCopyHomes) StoreBeforePausedMessage(step *Step, task *record.Task, level uint64) {
	if level >= since.RequestedStores && step.StoreInterval.Phase == Computing && h.isQueuePaused(task.Options.QueueName()) {
		step.StoreInterval.Wanted = byMessage
	}
}

// memoryOverdraftFactor is the multiple of its limit up to which the memory budget takes the
// messages of working copies.
const memoryOverdraftFactor = 2

// TakesDespiteMemory reports whether the farm accepts a report although the memory budget has no
// room for its messages. A working copy cannot take its task back, so the loop stores before the
// superstep of these messages instead. used and limit are those of the memory budget.
func (s *Store) TakesDespiteMemory(task *record.Task, used, limit, level uint64) bool {
	if level < since.RequestedStores || !s.HasWorkingCopy(task) || used >= memoryOverdraftFactor*limit {
		return false
	}
	s.StoreIntervalOf(task).StoreInterval.Wanted = byMessage
	return true
}
