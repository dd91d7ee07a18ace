package leases

import (
	"maps"
	"slices"
	"time"

	"farm/internal/work/superstep"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Only the leader knows the present superstep of a fast-path run, so a new leader cannot continue
// it. A leader that hands over therefore first ends its active fast-path runs. Their loops open new
// runs, but this leader sends them no superstep. The next leader finds these runs in the state,
// sees no progress, and starts them.
//
// After a crash, the state can also show no progress although some supersteps have run. The workers
// then refuse the first superstep of the new leader, and the store interval is lost.

// fastPathTable has the fast-path runs of one leadership.
type fastPathTable struct {
	fastPathBudget
	sessions      map[string]*Session // shared with the SessionTable
	byNumber      map[uint64]*fastPath
	isHandingOver bool // the leader is about to hand over, so no run may begin

	now           time.Time // time of the newest review or answer
	logTime       int64     // log time of the newest review
	logTimeReadAt time.Time // time of that review
}

func newFastPathTable(sessions map[string]*Session, now time.Time) *fastPathTable {
	return &fastPathTable{fastPathBudget: fastPathBudget{limit: fastPathMemory}, sessions: sessions,
		byNumber: map[uint64]*fastPath{}, now: now, logTimeReadAt: now}
}

// logTimeAt returns the log time at a moment after the newest review.
func (t *fastPathTable) logTimeAt(now time.Time) int64 {
	return t.logTime + int64(now.Sub(t.logTimeReadAt))
}

// sessionOf returns the session of a home worker whose stream is open, or nil.
func (t *fastPathTable) sessionOf(home *homeWorker) *Session {
	session := t.sessions[home.worker]
	if session == nil || session.incarnation != home.incarnation || !session.brokenSince.IsZero() {
		return nil
	}
	return session
}

// all returns the fast-path runs in the order of their numbers.
func (t *fastPathTable) all() (runs []*fastPath) {
	for _, number := range slices.Sorted(maps.Keys(t.byNumber)) {
		runs = append(runs, t.byNumber[number])
	}
	return runs
}

// syncWithState compares the table with the state. It begins new fast-path runs, updates running
// ones, and forgets the rest.
func (t *fastPathTable) syncWithState(state *scheduler.State) {
	inState := map[uint64]bool{}
	for _, info := range state.FastPaths(t.logTimeAt(t.now)) {
		inState[info.Number] = true
		run := t.getOrAdd(info.Number)
		run.FastPathInfo = info
		hasBegunHere := run.stage != awaitingWorkers
		if !hasBegunHere {
			run.place = superstep.Place{FastPath: info.Number, Round: info.Round}
			// Told is the serial number of the last command of this run that the log has accepted.
			run.unlogged.serial = info.Told
			run.unlogged.round = info.Round
			run.unlogged.builtAt = t.now
		}
		switch {
		case info.Ended:
			run.stage = ended
		case info.Lost != "":
			run.loseStoreInterval(info.Lost)
		case hasBegunHere:
			continue // the answers of its workers drive the run
		case info.Told > 0: // an earlier leader has run supersteps
			run.loseStoreInterval("the leader has changed")
		case !t.isHandingOver:
			run.begin(state, t.now)
		}
	}
	for number, run := range t.byNumber { // the order does not matter
		if !inState[number] {
			t.forget(run)
		}
	}
}

// getOrAdd returns the fast-path run with a number, which it adds if necessary.
func (t *fastPathTable) getOrAdd(number uint64) *fastPath {
	if t.byNumber[number] == nil {
		t.byNumber[number] = &fastPath{table: t, endSentTo: map[*Session]bool{}}
	}
	return t.byNumber[number]
}

// forget removes a fast-path run, and releases its memory.
func (t *fastPathTable) forget(run *fastPath) {
	t.release(&run.sentBytes)
	t.release(&run.receivedBytes)
	t.release(&run.unlogged.callOutputBytes)
	delete(t.byNumber, run.Number)
}

// drop tells the workers of a fast-path run that its store interval is lost.
func (t *fastPathTable) drop(number uint64) {
	run := t.byNumber[number]
	if run == nil {
		return
	}
	for _, worker := range slices.Sorted(maps.Keys(t.sessions)) {
		if session := t.sessions[worker]; run.byWorker[worker] != nil || run.endSentTo[session] {
			session.sendBatch(&superstep.Batch{Place: superstep.Place{FastPath: number}, Order: superstep.Abandon})
		}
	}
	t.forget(run)
}

// review is the part of Review for fast-path runs.
func (t *fastPathTable) review(state *scheduler.State, now time.Time, logTime int64) []record.Command {
	t.now = now
	t.logTime, t.logTimeReadAt = logTime, now
	t.syncWithState(state)
	return t.advance()
}

// advance checks the superstep of each run, and returns the commands that are due.
func (t *fastPathTable) advance() (cmds []record.Command) {
	for _, run := range t.all() {
		run.checkSuperstep(t.now)
		if cmd := run.nextCommand(t.now); cmd != nil {
			cmds = append(cmds, cmd)
		}
	}
	return cmds
}

// FastPathCommands returns the commands that fast-path runs need next. Call it when such a command
// has succeeded. It lets a fast-path run with much output go on without waiting for the next
// review.
func (t *SessionTable) FastPathCommands() []record.Command { return t.fastPaths.advance() }

// HoldFastPaths prepares a hand-over of the leadership. It ends each fast-path run after its
// present superstep, and lets no new fast-path run begin. A call with false ends the hold, and so
// does a change of the leadership.
func (t *SessionTable) HoldFastPaths(hold bool) { t.fastPaths.isHandingOver = hold }

// RunsFastPaths reports whether the end of this leadership would lose the rounds of a fast-path
// run.
func (t *SessionTable) RunsFastPaths() bool {
	return slices.ContainsFunc(t.fastPaths.all(), func(run *fastPath) bool { return run.isRunning() || run.stage == ending })
}
