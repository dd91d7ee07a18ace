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
	// quickConnects is the number of workers that can connect at once without additional time.
	quickConnects = 64
	// timePerConnect is the additional time for each further worker. It is several times the cost
	// of a handshake, because nodes have other work too.
	timePerConnect = 10 * time.Millisecond
)

// extraConnectTime returns the additional time for a number of workers that connect at once.
func extraConnectTime(workers int) time.Duration {
	return time.Duration(max(workers-quickConnects, 0)) * timePerConnect
}

// farmPace holds the periods that follow from the number of workers. It is zero at the start of a
// leadership.
type farmPace struct {
	factor      int           // see leaderstream.Pace
	connectTime time.Duration // time that workers have to connect with this leader
	grace       time.Duration // Times.Grace, and time for the workers that are away at present
}

// sessionPace holds the periods of one worker.
type sessionPace struct {
	factor       int           // factor of the times that the worker was last told
	isAdjustable bool          // the worker belongs to no node, so its times can change
	lease        time.Duration // the lease that is in force
	shortenAt    time.Time     // when a shorter lease comes into force
	grace        time.Duration // greatest farmPace.grace since the stream broke
}

// updatePaceFactor adapts the factor to the number of workers. Its first call in a leadership also
// sets connectTime.
func (t *SessionTable) updatePaceFactor(state *scheduler.State) {
	workers := len(state.Workers())
	// connectTime is computed once for each leadership. It covers the longest lease that the
	// earlier leader can have given, because a worker needs half of its lease to leave a silent
	// leader.
	if t.pace.connectTime == 0 {
		t.pace.connectTime = t.times.Lease*time.Duration(leaderstream.SlowestPace(workers)) + extraConnectTime(workers)
	}
	t.pace.factor = leaderstream.NextPace(t.pace.factor, workers)
}

// scaledTimes returns the lease and the time between heartbeats, multiplied by a factor.
func (t *SessionTable) scaledTimes(factor int) *api.Welcome {
	return &api.Welcome{Lease: int64(t.times.Lease) * int64(factor), Beat: int64(t.times.Beat) * int64(factor)}
}

// welcome chooses the periods of a new session, and tells the worker. The worker of a node always
// keeps the unmultiplied periods, because Times.Dead relies on them.
func (t *SessionTable) welcome(state *scheduler.State, session *Session, hello *api.Hello) {
	t.updatePaceFactor(state)
	session.pace = sessionPace{factor: 1}
	if hello.Node == "" {
		session.pace = sessionPace{factor: t.pace.factor, isAdjustable: true}
	}
	welcome := t.scaledTimes(session.pace.factor)
	welcome.BundleBytes = transfer.CarriedBytes
	welcome.Drained = state.Worker(hello.Worker).Drain
	session.pace.lease = time.Duration(welcome.Lease)
	session.link.Push(&api.Instruction{Do: &api.Instruction_Welcome{Welcome: welcome}})
}

// adjustPace updates the periods of the farm and of all sessions.
func (t *SessionTable) adjustPace(state *scheduler.State, now time.Time) {
	t.updatePaceFactor(state)
	away := 0
	for _, session := range t.sessions { // the order does not matter
		if !session.brokenSince.IsZero() {
			away++
		} else if session.pace.isAdjustable {
			t.adjustSession(session, now)
		}
	}
	t.pace.grace = t.times.Grace + extraConnectTime(away)
}

// adjustSession tells a worker new times. A longer lease applies at once. A shorter lease applies
// only when the present lease is over, because the worker must first learn of it.
func (t *SessionTable) adjustSession(session *Session, now time.Time) {
	pace := &session.pace
	newLease := t.times.Lease * time.Duration(t.pace.factor)
	switch {
	case pace.factor != t.pace.factor:
		pace.factor = t.pace.factor
		pace.shortenAt = now.Add(pace.lease)
		pace.lease = max(pace.lease, newLease)
		session.link.Push(&api.Instruction{Do: &api.Instruction_Pace{Pace: t.scaledTimes(pace.factor)}})
	case pace.lease > newLease && now.After(pace.shortenAt):
		if isAlive := now.Sub(session.lastMessage) <= pace.lease; isAlive {
			pace.lease = newLease
			session.lastMessage = now // the shorter lease counts from now
		}
	}
}

// timesOf returns the periods after which a worker is lost. The session can be nil.
func (t *SessionTable) timesOf(worker *record.Worker, session *Session) Times {
	times := t.times
	switch {
	case session == nil || session.incarnation != worker.Incarnation:
		times.Lease = t.pace.connectTime
	case session.brokenSince.IsZero():
		times.Lease = session.pace.lease
	default: // the stream has broken
		// The grace must not shrink while other workers return, because the last one waits longest.
		session.pace.grace = max(session.pace.grace, t.pace.grace)
		extraTime := session.pace.grace - t.times.Grace
		times.Lease = session.pace.lease + extraTime
		times.Grace = session.pace.grace
	}
	return times
}

// excuseDelay reports whether the leader itself keeps a worker waiting. If so, it renews the
// worker's lease, because that time is no silence of the worker. The session can be nil.
func (t *SessionTable) excuseDelay(worker string, session *Session, now time.Time) bool {
	if t.Delays == nil {
		return false
	}
	if session == nil {
		return t.Delays(worker, nil)
	}
	isDelayed := t.Delays(worker, session.link)
	if isDelayed {
		session.lastMessage = now
	}
	return isDelayed
}
