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
	sessions map[string]*Session // shared with the SessionTable
	byNumber map[uint64]*fastPath
	isHeld   bool // the leader is about to hand over, so no run may begin

	now     time.Time // of the newest event
	zero    time.Time // a moment whose log time is logTime
	logTime int64
}

func newFastPathTable(sessions map[string]*Session, now time.Time) *fastPathTable {
	return &fastPathTable{fastPathBudget: fastPathBudget{limit: fastPathMemory}, sessions: sessions, byNumber: map[uint64]*fastPath{}, now: now, zero: now}
}

func (t *fastPathTable) logTimeAt(now time.Time) int64 { return t.logTime + int64(now.Sub(t.zero)) }

// sessionOf returns the session of a home worker whose stream is open, or nil.
func (t *fastPathTable) sessionOf(h *homeWorker) *Session {
	x := t.sessions[h.worker]
	if x == nil || x.incarnation != h.incarnation || !x.brokenSince.IsZero() {
		return nil
	}
	return x
}

// all returns the fast-path runs by their numbers.
func (t *fastPathTable) all() (list []*fastPath) {
	for _, number := range slices.Sorted(maps.Keys(t.byNumber)) {
		list = append(list, t.byNumber[number])
	}
	return list
}

// follow compares the table with the state. It begins new fast-path runs, updates running ones, and
// forgets the rest.
func (t *fastPathTable) follow(s *scheduler.State) {
	inState := map[uint64]bool{}
	for _, info := range s.FastPaths(t.logTimeAt(t.now)) {
		inState[info.Number] = true
		p := t.find(info.Number)
		p.FastPathInfo = info
		if p.stage == awaitingWorkers {
			p.place = superstep.Place{FastPath: info.Number, Round: info.Round}
			// Told is the serial number of the last command of this run that the log has accepted.
			p.news.serial, p.news.round, p.news.toldAt = info.Told, info.Round, t.now
		}
		switch {
		case info.Ended:
			p.stage = ended
		case info.Lost != "":
			p.lose(info.Lost)
		// A run that this leader has begun or ended needs nothing here.
		case p.stage != awaitingWorkers:
		case info.Told > 0: // an earlier leader has run supersteps
			p.lose("the leader has changed")
		case !t.isHeld:
			p.begin(s, t.now)
		}
	}
	for number, p := range t.byNumber { // the order does not matter
		if !inState[number] {
			t.forget(p)
		}
	}
}

// find returns the fast-path run with a number, which it adds if necessary.
func (t *fastPathTable) find(number uint64) *fastPath {
	if t.byNumber[number] == nil {
		t.byNumber[number] = &fastPath{table: t, toldEnd: map[*Session]bool{}}
	}
	return t.byNumber[number]
}

func (t *fastPathTable) forget(p *fastPath) {
	t.release(&p.sentBytes)
	t.release(&p.receivedBytes)
	t.release(&p.news.callOutputBytes)
	delete(t.byNumber, p.Number)
}

// drop tells the workers of a fast-path run that its store interval is lost.
func (t *fastPathTable) drop(number uint64) {
	p := t.byNumber[number]
	if p == nil {
		return
	}
	for _, worker := range slices.Sorted(maps.Keys(t.sessions)) {
		if x := t.sessions[worker]; p.byWorker[worker] != nil || p.toldEnd[x] {
			x.sendBatch(&superstep.Batch{Place: superstep.Place{FastPath: number}, Order: superstep.Abandon})
		}
	}
	t.forget(p)
}

// review is the part of Review for fast-path runs.
func (t *fastPathTable) review(s *scheduler.State, now time.Time, logTime int64) []record.Command {
	t.now, t.zero, t.logTime = now, now, logTime
	t.follow(s)
	return t.advance()
}

// advance checks the superstep of each run, and returns the commands that are due.
func (t *fastPathTable) advance() (out []record.Command) {
	for _, p := range t.all() {
		p.checkSuperstep(t.now)
		if c := p.nextCommand(t.now); c != nil {
			out = append(out, c)
		}
	}
	return out
}

// FastPathCommands returns the commands that fast-path runs need next. Call it when such a command
// has succeeded. It lets a fast-path run with much output go on without waiting for the next
// review.
func (r *SessionTable) FastPathCommands() []record.Command { return r.fastPaths.advance() }

// HoldFastPaths ends each fast-path run after its present superstep, and lets no new fast-path run
// begin. A call with false ends the hold, and so does a change of the leadership.
func (r *SessionTable) HoldFastPaths(hold bool) { r.fastPaths.isHeld = hold }

// RunsFastPaths reports whether the end of this leadership would lose the rounds of a fast-path
// run.
func (r *SessionTable) RunsFastPaths() bool {
	return slices.ContainsFunc(r.fastPaths.all(), func(p *fastPath) bool { return p.isRunning() || p.stage == ending })
}
