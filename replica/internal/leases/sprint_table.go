package leases

import (
	"maps"
	"slices"
	"time"

	"farm/internal/work/superstep"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Only the leader knows the present superstep of a sprint, so a new leader cannot continue it. A
// leader that hands over therefore first ends its running sprints. Their loops open new sprints,
// but this leader sends them no superstep. The next leader finds these sprints in the state, sees
// no progress, and starts them.
//
// After a crash, the state can also show no progress although some supersteps have run. The workers
// then refuse the first superstep of the new leader, and the stretch is lost.

// sprintTable has the sprints of one leadership.
type sprintTable struct {
	sprintAccount
	sessions map[string]*Session // shared with the Roster
	byNumber map[uint64]*sprint
	isHeld   bool

	now     time.Time // of the newest event
	zero    time.Time // a moment whose log time is logTime
	logTime int64
}

func newSprintTable(sessions map[string]*Session, now time.Time) *sprintTable {
	return &sprintTable{sprintAccount: sprintAccount{limit: sprintMemory}, sessions: sessions, byNumber: map[uint64]*sprint{}, now: now, zero: now}
}

func (t *sprintTable) logTimeAt(now time.Time) int64 { return t.logTime + int64(now.Sub(t.zero)) }

// sessionOf returns the session of a holder whose stream is open, or nil.
func (t *sprintTable) sessionOf(h *holder) *Session {
	x := t.sessions[h.worker]
	if x == nil || x.incarnation != h.incarnation || !x.brokenSince.IsZero() {
		return nil
	}
	return x
}

// all returns the sprints by their numbers.
func (t *sprintTable) all() (list []*sprint) {
	for _, number := range slices.Sorted(maps.Keys(t.byNumber)) {
		list = append(list, t.byNumber[number])
	}
	return list
}

// follow compares the table with the state. It begins new sprints, updates running ones, and forgets the rest.
func (t *sprintTable) follow(s *scheduler.State) {
	inState := map[uint64]bool{}
	for _, info := range s.Sprints(t.logTimeAt(t.now)) {
		inState[info.Number] = true
		p := t.find(info.Number)
		p.SprintInfo = info
		if p.stage == awaitingWorkers {
			p.place = superstep.Place{Sprint: info.Number, Round: info.Round}
			p.news.serial, p.news.round, p.news.toldAt = info.Told, info.Round, t.now
		}
		switch {
		case info.Ended:
			p.stage = ended
		case info.Lost != "":
			p.lose(info.Lost)
		case p.stage != awaitingWorkers:
		case info.Told > 0:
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

// find returns the sprint with a number, which it adds if necessary.
func (t *sprintTable) find(number uint64) *sprint {
	if t.byNumber[number] == nil {
		t.byNumber[number] = &sprint{table: t, toldEnd: map[*Session]bool{}}
	}
	return t.byNumber[number]
}

func (t *sprintTable) forget(p *sprint) {
	t.release(&p.sentBytes)
	t.release(&p.receivedBytes)
	t.release(&p.news.noteBytes)
	delete(t.byNumber, p.Number)
}

// drop tells the workers of a sprint that its stretch is lost.
func (t *sprintTable) drop(number uint64) {
	p := t.byNumber[number]
	if p == nil {
		return
	}
	for _, worker := range slices.Sorted(maps.Keys(t.sessions)) {
		if x := t.sessions[worker]; p.byWorker[worker] != nil || p.toldEnd[x] {
			x.sendBatch(&superstep.Batch{Place: superstep.Place{Sprint: number}, Order: superstep.Abandon})
		}
	}
	t.forget(p)
}

// review is the part of Review for sprints.
func (t *sprintTable) review(s *scheduler.State, now time.Time, logTime int64) []record.Command {
	t.now, t.zero, t.logTime = now, now, logTime
	t.follow(s)
	return t.advance()
}

func (t *sprintTable) advance() (out []record.Command) {
	for _, p := range t.all() {
		p.checkSuperstep(t.now)
		if c := p.nextCommand(t.now); c != nil {
			out = append(out, c)
		}
	}
	return out
}

// SprintCommands is the part of Review that can follow the success of a sprint's command at once. It lets a
// sprint with much output go on without waiting for the next review.
func (r *Roster) SprintCommands() []record.Command { return r.sprints.advance() }

// HoldSprints ends each sprint after its present superstep, and lets no new sprint begin. A call
// with false ends the hold, and so does a change of the leadership.
func (r *Roster) HoldSprints(hold bool) { r.sprints.isHeld = hold }

// RunsSprints reports whether the end of this leadership would lose the rounds of a sprint.
func (r *Roster) RunsSprints() bool {
	return slices.ContainsFunc(r.sprints.all(), func(p *sprint) bool { return p.isRunning() || p.stage == ending })
}
