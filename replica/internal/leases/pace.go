package leases

import (
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The periods in Times suit a farm with few workers. With more workers, Beat and Lease are
// multiplied by a factor (leaderstream.Pace), and workers that must connect at the same time get
// additional time.

const (
	// quickReturns is the number of workers that can connect at once without additional time.
	quickReturns = 64
	// returnTime is the additional time for each further worker. It is several times the cost of a
	// handshake, because nodes have other work too.
	returnTime = 10 * time.Millisecond
)

// queueTime returns the additional time for a number of workers that connect at once.
func queueTime(workers int) time.Duration {
	return time.Duration(max(workers-quickReturns, 0)) * returnTime
}

// farmPace holds the periods that follow from the number of workers. It is zero at the start of a
// leadership.
type farmPace struct {
	factor    int           // see leaderstream.Pace
	firstTime time.Duration // time that workers have to connect with this leader
	grace     time.Duration // Times.Grace, and time for the workers that are away at present
}

// sessionPace holds the periods of one worker.
type sessionPace struct {
	factor    int           // with which the worker was last told its times
	follows   bool          // the worker belongs to no node, so its times can change
	lease     time.Duration // the lease that is in force
	shortenAt time.Time     // when a shorter lease comes into force
	grace     time.Duration // greatest farmPace.grace since the stream broke
}

// followWorkers adapts the factor to the number of workers.
func (r *SessionTable) followWorkers(s *scheduler.State) {
	workers := len(s.Workers())
	// firstTime is computed once for each leadership. A worker needs half of its lease to leave a
	// silent leader.
	if r.pace.firstTime == 0 {
		r.pace.firstTime = r.times.Lease*time.Duration(leaderstream.SlowestPace(workers)) + queueTime(workers)
	}
	r.pace.factor = leaderstream.NextPace(r.pace.factor, workers)
}

func (r *SessionTable) timesWith(factor int) *api.Welcome {
	return &api.Welcome{Lease: int64(r.times.Lease) * int64(factor), Beat: int64(r.times.Beat) * int64(factor)}
}

// welcome chooses the periods of a new session, and tells the worker. The worker of a node always
// keeps the unmultiplied periods, because Times.Dead relies on them.
func (r *SessionTable) welcome(s *scheduler.State, x *Session, h *api.Hello) {
	r.followWorkers(s)
	x.pace = sessionPace{factor: 1}
	if h.Node == "" {
		x.pace = sessionPace{factor: r.pace.factor, follows: true}
	}
	w := r.timesWith(x.pace.factor)
	w.BundleBytes = transfer.CarriedBytes
	w.Drained = s.Worker(h.Worker).Drain
	x.pace.lease = time.Duration(w.Lease)
	x.link.Push(&api.Instruction{Do: &api.Instruction_Welcome{Welcome: w}})
}

// adjustPace updates the periods of the farm and of all sessions.
func (r *SessionTable) adjustPace(s *scheduler.State, now time.Time) {
	r.followWorkers(s)
	away := 0
	for _, x := range r.sessions { // the order does not matter
		if !x.brokenSince.IsZero() {
			away++
		} else if x.pace.follows {
			r.adjustSession(x, now)
		}
	}
	r.pace.grace = r.times.Grace + queueTime(away)
}

// adjustSession tells a worker new times. A longer lease applies at once. A shorter lease applies
// only when the present lease is over, because the worker must first learn of it.
func (r *SessionTable) adjustSession(x *Session, now time.Time) {
	p, lease := &x.pace, r.times.Lease*time.Duration(r.pace.factor)
	switch {
	case p.factor != r.pace.factor:
		p.factor, p.lease, p.shortenAt = r.pace.factor, max(p.lease, lease), now.Add(p.lease)
		x.link.Push(&api.Instruction{Do: &api.Instruction_Pace{Pace: r.timesWith(p.factor)}})
	case p.lease > lease && now.After(p.shortenAt) && now.Sub(x.lastMessage) <= p.lease:
		p.lease, x.lastMessage = lease, now // the shorter lease counts from now
	}
}

// timesOf returns the periods after which a worker is lost. x is its session, or nil.
func (r *SessionTable) timesOf(w *record.Worker, x *Session) Times {
	t := r.times
	switch {
	case x == nil || x.incarnation != w.Incarnation:
		t.Lease = r.pace.firstTime
	case x.brokenSince.IsZero():
		t.Lease = x.pace.lease
	default: // the stream has broken
		x.pace.grace = max(x.pace.grace, r.pace.grace) // the last of many to return has waited longest
		t.Lease, t.Grace = x.pace.lease+x.pace.grace-r.times.Grace, x.pace.grace
	}
	return t
}

// delayed reports whether the leader itself keeps a worker waiting. That time is no silence of the
// worker.
func (r *SessionTable) delayed(worker string, x *Session, now time.Time) bool {
	switch {
	case r.Delays == nil:
		return false
	case x == nil:
		return r.Delays(worker, nil)
	case !r.Delays(worker, x.link):
		return false
	}
	x.lastMessage = now
	return true
}
