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
// A round can hang, and a revocation must not. So the leader waits only for a while, and the tasks
// that store pass whatever has come meanwhile (see RunsNoCode).

// exitPlan has the facts with which a loop stores in time. It is zero below the level
// RequestedStores.
type exitPlan struct {
	ordinaryUntil int64 // log time before which no round runs on working copies
	lastStore     int64 // duration of the last store; unlike pace.store, never with the code of a round
}

// StoresBefore returns the stores that must precede a command. A nil command stands for the stop of
// a node.
func (d *WorkingCopyHomes) StoresBefore(c record.Command, tokens *access.TokenList, level uint64) (n record.NeededStores) {
	concerns := d.concernOf(c, tokens)
	if level < since.RequestedStores || concerns == nil {
		return n
	}
	for _, x := range d.steps.loops {
		if !x.mayHaveWorkingCopies() || !concerns(x) {
			continue
		}
		n.Loops = append(n.Loops, x.ID)
		if !n.HasRounds && d.canStillStore(x) {
			n.Awaited, n.Storing = x.ID, x.StoreInterval.Phase == Storing
			n.HasRounds = x.hasUnstoredRounds() || x.StoreInterval.IsIn(OnFastPath) // the log lags behind a fast-path run
		}
	}
	return n
}

// concernOf returns a function that reports whether a command could cost a loop its store interval.
// It returns nil for most commands.
func (d *WorkingCopyHomes) concernOf(command record.Command, tokens *access.TokenList) func(*Step) bool {
	usesWorkerOf := func(x *Step, token string) bool {
		return d.hasHomeWorker(x, func(w *record.Worker) bool { return w.By == token })
	}
	switch c := command.(type) {
	case nil:
		return func(*Step) bool { return true }
	case *record.Deploy:
		return func(x *Step) bool { return slices.ContainsFunc(x.Group, c.TakesOver) }
	case *record.OpenStep: // only the leader knows the round of a fast-path run, and no working copy can go back
		return func(x *Step) bool { return x.ID == c.ID && x.Round <= c.Rounds && c.Rounds < x.Rounds }
	case *record.SetQueue:
		return func(x *Step) bool { return c.Restricts() && x.usesQueue(c.Name) }
	case *record.RemoveToken:
		return func(x *Step) bool { return tokens.OwnerOf(x.By) == c.ID || usesWorkerOf(x, c.ID) }
	case *record.HandOverToken:
		return func(x *Step) bool { return usesWorkerOf(x, c.From) }
	case *record.OrderWorker:
		isStopped := func(w *record.Worker) bool { return c.Order == record.OrderStop && w.ID == c.Worker && !w.Silent() }
		return func(x *Step) bool { return d.hasHomeWorker(x, isStopped) }
	}
	return nil
}

// usesQueue reports whether the parts of a loop, or their messages without options, belong to a
// queue.
func (x *Step) usesQueue(name string) bool {
	return name == record.DefaultQueue || name == x.Task.Options.QueueName()
}

// mayHaveWorkingCopies reports whether a loop has working copies, or can begin some without a
// further command.
func (x *Step) mayHaveWorkingCopies() bool {
	return x.StoreInterval.CanBeLost() || (x.StoreInterval.every != 0 && x.NeedsItsToken() && !x.HasFailed())
}

// canStillStore reports whether a loop has working copies, and has lost none of their workers.
func (d *WorkingCopyHomes) canStillStore(x *Step) bool {
	hasWorkingCopies := slices.ContainsFunc(x.StoreInterval.workingCopies, func(tasks uint64) bool { return tasks > 0 })
	// With nil, workingCopiesOn counts the working copies whose worker is gone.
	return x.StoreInterval.CanBeLost() && hasWorkingCopies && d.workingCopiesOn(x, nil) == 0
}

// StoreLoops lets loops store after their present round, and keeps their rounds ordinary for
// record.StoreHold.
func (l *Store) StoreLoops(c *record.StoreLoops, at record.Moment) record.Result {
	if at.Level < since.RequestedStores {
		return record.Refuse(record.Invalid, "a store can be requested only from feature level %d on", since.RequestedStores)
	}
	for _, id := range c.Loops {
		if x := l.open[id]; x != nil && x.mayHaveWorkingCopies() {
			l.requestStore(x, at.Now)
		}
	}
	return record.Result{Code: record.OK}
}

func (l *Store) requestStore(x *Step, now int64) {
	x.exit.ordinaryUntil = now + record.StoreHold
	l.Touch(x)
}

// ThreatTo returns the reason why a loop's next round or its store could be held up, or NoCause.
func (d *WorkingCopyHomes) ThreatTo(x *Step, access *access.Control, at record.Moment) StoreCause {
	if at.Level < since.RequestedStores {
		return NoCause
	}
	isRevoked := false
	if x.By != "" {
		_, r := access.TokenOfWork(x.By, at.Now, at.Level)
		isRevoked = r.Code != record.OK
	}
	tokenEndsSoon := func(w *record.Worker) bool { // the farm then dismisses the worker
		token := access.Tokens.Get(w.By)
		return token != nil && token.Expired(at.Now+EndMargin+x.timeToStore())
	}
	switch {
	// d.full is not empty while the disks are full.
	case at.Now < x.exit.ordinaryUntil, isRevoked, *d.full != "", d.isPaused(x):
		return byRequest
	case access.Tokens.NextExpiry() != 0 && d.hasHomeWorker(x, tokenEndsSoon):
		return ByEndingWorker
	case x.StoreInterval.cadence.isDefault && d.restricts(x.Task.Options): // other tasks could use up the limit for hours
		return byLimit
	}
	return NoCause
}

// StoreBeforePausedMessage asks for a store before the superstep of a new message whose queue is
// paused.
func (d *WorkingCopyHomes) StoreBeforePausedMessage(x *Step, t *record.Task, level uint64) {
	if level >= since.RequestedStores && x.StoreInterval.Phase == Computing && d.isQueuePaused(t.Options.QueueName()) {
		x.StoreInterval.Wanted = byMessage
	}
}

// overdraft is the multiple of its limit up to which the memory budget takes the messages of
// working copies.
const overdraft = 2

// TakesDespiteMemory reports whether a report counts although its messages should wait for memory.
// A working copy cannot take its task back, so the loop stores before their superstep instead.
func (l *Store) TakesDespiteMemory(t *record.Task, used, limit, level uint64) bool {
	if level < since.RequestedStores || !l.HasWorkingCopy(t) || used >= overdraft*limit {
		return false
	}
	l.StoreIntervalOf(t).StoreInterval.Wanted = byMessage
	return true
}
