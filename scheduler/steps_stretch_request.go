package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// Some commands would stop or refuse the next task of a loop, or take its worker away: a deployment, the
// pause of a queue, the revocation of a token. A loop without a stretch survives each of them with all its
// rounds. So from the level RequestedStores on, the leader prepares such a command in three steps:
//
//  1. StoresBefore names the loops that the command concerns.
//  2. StoreLoops lets them store after the present round, and keeps their rounds ordinary for a moment.
//  3. The leader proposes the command when none of them has drafts any more.
//
// The command itself keeps its rules. A node that stops asks in the same way for all loops.
//
// A round can hang, and a revocation must not. So the leader waits only for a while, and the tasks
// that store pass whatever has come meanwhile (see runsNoCode).

// StoreHold is the time for which a StoreLoops keeps the rounds of its loops ordinary. A longer wait
// needs further commands.
const StoreHold = 3 * second

// StoreLoops asks loops for a store. It needs the level RequestedStores.
type StoreLoops struct{ Loops []string }

func (c *StoreLoops) row() row { return nodeRules.of(c) }

// AppendTo implements Command.
func (c *StoreLoops) AppendTo(b []byte) []byte {
	return appendStrings(append(b, cmdStoreLoops), c.Loops)
}

func (l *stepStore) storeLoops(c *StoreLoops, at moment) Result {
	if at.level < RequestedStores {
		return refuse(Invalid, "a store can be requested only from feature level %d on", RequestedStores)
	}
	for _, id := range c.Loops {
		if x := l.open[id]; x != nil && x.mayDraft() {
			l.requestStore(x, at.now)
		}
	}
	return Result{Code: OK}
}

func (l *stepStore) requestStore(x *stepRecord, now int64) {
	x.exit.ordinaryUntil = now + StoreHold
	l.touch(x)
}

// mayDraft reports whether a loop has drafts, or can begin some without a further command.
func (x *stepRecord) mayDraft() bool {
	return x.stretch.canBeLost() || (x.stretch.every != 0 && x.needsItsToken() && !x.hasFailed())
}

// NeededStores describes the stores that must precede a command.
type NeededStores struct {
	Loops []string // for StoreLoops; empty if the command concerns no loop with stretches

	// Awaited names one of them that has drafts which it can still store, or is empty.
	Awaited   string
	HasRounds bool // these drafts include a finished round
	Storing   bool // their store has begun
}

// StoresBefore returns the stores that must precede a command. nil stands for the stop of a node.
func (s *State) StoresBefore(c Command) (n NeededStores) {
	concerns := s.holders.concernOf(c, &s.access.tokens)
	if s.Level < RequestedStores || concerns == nil {
		return n
	}
	for _, x := range s.steps.loops {
		if !x.mayDraft() || !concerns(x) {
			continue
		}
		n.Loops = append(n.Loops, x.id)
		if !n.HasRounds && s.holders.canStillStore(x) {
			n.Awaited, n.Storing = x.id, x.stretch.phase == storing
			n.HasRounds = x.hasUnstoredRounds() || x.stretch.isIn(sprinting) // the log lags behind a sprint
		}
	}
	return n
}

// concernOf returns a function that reports whether a command could cost a loop its stretch. It
// returns nil for most commands.
func (d *draftHolders) concernOf(command Command, tokens *tokenList) func(*stepRecord) bool {
	usesWorkerOf := func(x *stepRecord, token string) bool {
		return d.hasHolder(x, func(w *Worker) bool { return w.By == token })
	}
	switch c := command.(type) {
	case nil:
		return func(*stepRecord) bool { return true }
	case *Deploy:
		return func(x *stepRecord) bool { return slices.ContainsFunc(x.group, c.takesOver) }
	case *OpenStep: // only the leader knows the round of a sprint, and no draft can go back
		return func(x *stepRecord) bool { return x.id == c.ID && x.round <= c.Rounds && c.Rounds < x.rounds }
	case *SetQueue:
		return func(x *stepRecord) bool { return c.restricts() && x.usesQueue(c.Name) }
	case *RemoveToken:
		return func(x *stepRecord) bool { return tokens.ownerOf(x.by) == c.ID || usesWorkerOf(x, c.ID) }
	case *HandOverToken:
		return func(x *stepRecord) bool { return usesWorkerOf(x, c.From) }
	case *OrderWorker:
		isStopped := func(w *Worker) bool { return c.Order == OrderStop && w.ID == c.Worker && !w.Silent() }
		return func(x *stepRecord) bool { return d.hasHolder(x, isStopped) }
	}
	return nil
}

// takesOver reports whether one of the command's patterns matches a namespace.
func (c *Deploy) takesOver(name string) bool {
	matchesName := func(part Deploy) bool { return matches(part.Deployment.Pattern, name) }
	return matchesName(*c) || slices.ContainsFunc(c.Others, matchesName)
}

// restricts reports whether the command pauses its queue, or changes a limit.
func (c *SetQueue) restricts() bool {
	changesLimit := c.Concurrency != nil || c.Rate != nil || c.KeyConcurrency != nil || c.KeyRate != nil
	return changesLimit || (c.Paused != nil && *c.Paused)
}

// usesQueue reports whether the parts of a loop, or their messages without options, belong to a queue.
func (x *stepRecord) usesQueue(name string) bool {
	return name == DefaultQueue || name == x.task.Options.queue()
}

// hasHolder reports whether a worker with a member of a loop matches.
func (d *draftHolders) hasHolder(x *stepRecord, matches func(*Worker) bool) bool {
	return slices.ContainsFunc(x.group, func(name string) bool {
		w := d.of(name)
		return w != nil && matches(w)
	})
}

// canStillStore reports whether a loop has drafts, and has lost none of their workers.
func (d *draftHolders) canStillStore(x *stepRecord) bool {
	hasDrafts := slices.ContainsFunc(x.stretch.drafts, func(tasks uint64) bool { return tasks > 0 })
	return x.stretch.canBeLost() && hasDrafts && d.draftsOn(x, nil) == 0
}

// threatTo returns the reason why a loop's next round or its store could be held up, or noCause.
func (d *draftHolders) threatTo(x *stepRecord, access *accessControl, at moment) storeCause {
	if at.level < RequestedStores {
		return noCause
	}
	isRevoked := false
	if x.by != "" {
		_, r := access.tokenOfWork(x.by, at.now, at.level)
		isRevoked = r.Code != OK
	}
	tokenEndsSoon := func(w *Worker) bool { // the farm then dismisses the worker
		token := access.tokens.byID[w.By]
		return token != nil && token.Expired(at.now+endMargin+x.timeToStore())
	}
	switch {
	case at.now < x.exit.ordinaryUntil, isRevoked, *d.full != "", d.isPaused(x):
		return byRequest
	case access.tokens.nextExpiry != 0 && d.hasHolder(x, tokenEndsSoon):
		return byEndingWorker
	case x.stretch.cadence.isDefault && d.restricts(x.task.Options): // other tasks could use up the limit for hours
		return byLimit
	}
	return noCause
}

// runsNoCode reports whether the parts of a loop now only report what its members have done. They need
// neither its token nor the consent of its queue.
func (x *stepRecord) runsNoCode(level uint64) bool {
	return level >= RequestedStores && (x.stretch.phase == storing || x.stretch.isIn(reportingSprint))
}

// passesQueue reports whether a task with a draft starts despite the pause or the limits of its queue.
func (d *draftHolders) passesQueue(t *TaskRecord, level uint64) bool {
	return t.isPart() && d.steps.of(t).runsNoCode(level) && d.restricts(t.Options)
}

// restricts reports whether a pause or a limit applies to the tasks with some options.
func (d *draftHolders) restricts(o *TaskOptions) bool {
	return d.workers.placement.Queue(o.queue()).Restricts(o.Key)
}

// passesFullDisks reports whether the tasks with drafts start although the disks are full. Full disks
// cannot wait for a store, so the rest of the round and the store count as running attempts.
func (d *draftHolders) passesFullDisks(level uint64) bool {
	return level >= RequestedStores && *d.full != ""
}

// storeBeforePausedMessage asks for a store before the wave of a new message whose queue is paused.
func (d *draftHolders) storeBeforePausedMessage(x *stepRecord, t *TaskRecord, level uint64) {
	if level >= RequestedStores && x.stretch.phase == drafting && d.isQueuePaused(t.Options.queue()) {
		x.stretch.wanted = byMessage
	}
}

// overdraft is the multiple of its limit up to which the account of memory takes the messages of drafts.
const overdraft = 2

// takesDespiteMemory reports whether a report counts although its messages should wait for memory. A
// draft cannot take its task back, so the loop stores before their wave instead.
func (l *stepStore) takesDespiteMemory(t *TaskRecord, used, limit, level uint64) bool {
	if level < RequestedStores || !l.hasDraft(t) || used >= overdraft*limit {
		return false
	}
	l.stretchOf(t).stretch.wanted = byMessage
	return true
}

// exitPlan has the facts with which a loop stores in time. It is zero below the level RequestedStores.
type exitPlan struct {
	ordinaryUntil int64 // log time before which no round runs on drafts
	lastStore     int64 // its duration; unlike loopPace.store, it never includes the code of a round
}

func (e *exitPlan) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(b, e.ordinaryUntil), e.lastStore)
}

func readExitPlan(r *wire.Reader) exitPlan {
	return exitPlan{ordinaryUntil: r.Int(), lastStore: r.Int()}
}

// measureStore follows the end of a store, before its clock stops.
func (x *stepRecord) measureStore(at moment) {
	if at.level >= RequestedStores {
		x.exit.lastStore = x.stretch.pace.elapsed(at.now)
	}
}
