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
	received time.Time
	proposed bool
}

// endTolerance is the difference between two end times of a worker that is not worth a log entry.
const endTolerance = int64(500 * time.Millisecond)

// newSessionOffer returns nil if neither the Hello nor the state has an offer.
func newSessionOffer(w *record.Worker, h *api.Hello, now time.Time) *sessionOffer {
	if h.Offers == nil && h.Lifetime == 0 && w.Offer.None() && w.Offer.Ends == 0 {
		return nil
	}
	return &sessionOffer{hello: &api.Hello{Offers: h.Offers, Lifetime: h.Lifetime}, received: now}
}

// drainTimeoutOf returns record.Worker.DrainTimeout. Most workers need no log entry for it, because
// they have the default or never hold working copies.
func drainTimeoutOf(h *api.Hello) int64 {
	if h.DrainTimeout == record.DefaultDrainTimeout || kinds.Hosted(h.Has) {
		return 0
	}
	return max(h.DrainTimeout, 0)
}

// stateOffer proposes the offer of a connected worker if the state has a different offer. It
// compares them only until they agree, because the state can later learn of an earlier end.
func (v *review) stateOffer(w *record.Worker, x *Session) {
	if x.offer == nil || x.offer.proposed {
		return
	}
	// A lifetime counts from the log time at which the Hello arrived.
	o := apiconv.Offer(x.offer.hello, v.logTime-int64(v.now.Sub(x.offer.received)))
	if o.Check() != nil || o.Equal(w.Offer.Amounts) && max(o.Ends-w.Offer.Ends, w.Offer.Ends-o.Ends) <= endTolerance {
		x.offer = nil
		return
	}
	x.offer.proposed = true
	v.out = append(v.out, &record.WorkerOffers{Worker: w.ID, Incarnation: w.Incarnation, Offer: o})
}

// offerReviewed receives the outcome of a WorkerOffers. The next review compares the offers again.
func (r *SessionTable) offerReviewed(c *record.WorkerOffers) {
	if x := r.sessions[c.Worker]; x != nil && x.offer != nil {
		x.offer.proposed = false
	}
}
