package leases

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// sessionOffer is the offer of a worker (its resources and the time at which it will end), which
// the state may lack. A WorkerUp only records it for a new incarnation.
type sessionOffer struct {
	hello    *api.Hello // only the offer and the lifetime
	received time.Time  // when the Hello arrived
	proposed bool       // a WorkerOffers is on its way to the log
}

// endTolerance is the difference between two end times of a worker that is not worth a log entry.
const endTolerance = int64(500 * time.Millisecond)

// newSessionOffer returns nil if neither the Hello nor the state has an offer.
func newSessionOffer(worker *record.Worker, hello *api.Hello, now time.Time) *sessionOffer {
	helloHasOffer := hello.Offers != nil || hello.Lifetime != 0
	stateHasOffer := !worker.Offer.None() || worker.Offer.Ends != 0
	if !helloHasOffer && !stateHasOffer {
		return nil
	}
	return &sessionOffer{hello: &api.Hello{Offers: hello.Offers, Lifetime: hello.Lifetime}, received: now}
}

// drainTimeoutOf returns the value for record.Worker.DrainTimeout. It is 0 for a worker with the
// default timeout, and for a worker with handlers, which never holds working copies. So most
// workers need no log entry for it.
func drainTimeoutOf(hello *api.Hello) int64 {
	if hello.DrainTimeout == record.DefaultDrainTimeout || kinds.HasHandlers(hello.Has) {
		return 0
	}
	return max(hello.DrainTimeout, 0)
}

// proposeOffer proposes the offer of a connected worker if the state has a different offer. It
// compares them only until they agree, because the state can later learn of an earlier end.
func (r *review) proposeOffer(worker *record.Worker, session *Session) {
	if session.pendingOffer == nil || session.pendingOffer.proposed {
		return
	}
	// A lifetime counts from the log time at which the Hello arrived.
	helloLogTime := r.logTime - int64(r.now.Sub(session.pendingOffer.received))
	offer := apiconv.Offer(session.pendingOffer.hello, helloLogTime)
	isInvalid := offer.Check() != nil
	hasSameEnd := max(offer.Ends-worker.Offer.Ends, worker.Offer.Ends-offer.Ends) <= endTolerance
	if isInvalid || (hasSameEnd && offer.Equal(worker.Offer.Amounts)) {
		session.pendingOffer = nil
		return
	}
	session.pendingOffer.proposed = true
	r.commands = append(r.commands, &record.WorkerOffers{Worker: worker.ID, Incarnation: worker.Incarnation, Offer: offer})
}

// offerReviewed receives the outcome of a WorkerOffers. The next review compares the offers again.
func (t *SessionTable) offerReviewed(cmd *record.WorkerOffers) {
	if session := t.sessions[cmd.Worker]; session != nil && session.pendingOffer != nil {
		session.pendingOffer.proposed = false
	}
}
