package agent

import (
	"maps"
	"slices"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/work/resources"
	"farm/internal/work/resources/offer"
)

// ResourceWait is the time that an attempt waits for resources before the agent returns it. The
// leader assigns only what fits, so the attempt waits for a revoked one to end. Returning it sooner
// would only bring it back.
const ResourceWait = 10 * time.Second

// Grant is a running attempt's share of the worker's offer: its processors, memory and counted
// resources, such as GPUs. It is empty if the task asks for nothing.
type Grant struct {
	resources.Amounts
	Units map[string][]string // units of counted resources; no other attempt has them at the same time
}

// CloneUnits returns a copy of Units that its receiver may change.
func (g Grant) CloneUnits() map[string][]string {
	units := maps.Clone(g.Units)
	for name := range units {
		units[name] = slices.Clone(units[name])
	}
	return units
}

// bookings records which attempts hold the resources of a worker.
type bookings struct {
	offer  resources.Amounts
	slots  int
	units  map[string][]string         // the offered units of each counted resource, such as the IDs of GPUs
	taken  map[string][]bool           // for each element of units: whether an attempt has it
	sum    resources.Sum               // of the booked requirements
	grants map[*attempts.Attempt]Grant // only those that are not empty
}

func newBookings(offered offer.Offer, slots int) *bookings {
	b := &bookings{offer: offered.Amounts(), slots: slots, units: map[string][]string{}, taken: map[string][]bool{}, grants: map[*attempts.Attempt]Grant{}}
	for name, units := range offered.Units {
		b.units[name], b.taken[name] = slices.Clone(units), make([]bool, len(units))
	}
	return b
}

// offerMessage returns the offer for a Hello.
func (b *bookings) offerMessage() *api.Resources {
	if b.offer.None() {
		return nil
	}
	return &api.Resources{Cpus: b.offer.CPUs, Memory: b.offer.Memory, Counted: b.offer.Counted}
}

func requirementOf(attempt *attempts.Attempt) resources.Amounts {
	return resources.Of(attempt.Assign.GetResources())
}

func (b *bookings) fits(attempt *attempts.Attempt) bool {
	return b.sum.Fits(b.offer, b.slots, requirementOf(attempt))
}

// book grants an attempt its resources, and chooses the first free units. The attempt must fit.
func (b *bookings) book(attempt *attempts.Attempt) {
	grant := Grant{Amounts: requirementOf(attempt)}
	b.sum.Add(grant.Amounts)
	if grant.None() {
		return
	}
	if len(grant.Counted) > 0 {
		grant.Units = make(map[string][]string, len(grant.Counted))
	}
	for name, n := range grant.Counted {
		for i, taken := range b.taken[name] {
			if !taken && len(grant.Units[name]) < int(n) {
				b.taken[name][i] = true
				grant.Units[name] = append(grant.Units[name], b.units[name][i])
			}
		}
	}
	b.grants[attempt] = grant
}

// release is the opposite of book.
func (b *bookings) release(attempt *attempts.Attempt) {
	grant := b.grants[attempt]
	delete(b.grants, attempt)
	b.free(grant)
}

func (b *bookings) free(grant Grant) {
	b.sum.Remove(grant.Amounts)
	// The granted units have the order of the offer, so one pass finds them all.
	for name, granted := range grant.Units {
		for i, unit := range b.units[name] {
			if len(granted) > 0 && granted[0] == unit {
				b.taken[name][i] = false
				granted = granted[1:]
			}
		}
	}
}

// Granted returns the grant of an attempt from Execution.Start until its end. The caller must hold
// the lock, and must not change the grant.
func (a *Agent) Granted(attempt *attempts.Attempt) Grant { return a.bookings.grants[attempt] }

// FreeMemory returns the bytes of the offer that no running attempt has booked. The caller must
// hold the lock.
func (a *Agent) FreeMemory() int64 { return a.bookings.sum.Free(a.bookings.offer, a.cfg.Slots).Memory }

// Retain keeps the resources of an attempt booked beyond its end, because something still uses
// them. The caller must hold the lock. It must also hold the lock when it calls release, and call
// Dispatch after release.
func (a *Agent) Retain(attempt *attempts.Attempt) (release func()) {
	b, grant := a.bookings, a.Granted(attempt)
	delete(b.grants, attempt)
	// The sum also counts the attempts that ask for nothing. At its end this attempt has no grant,
	// so bookings.release will remove it as such an attempt. The empty amounts balance that.
	b.sum.Add(resources.Amounts{})
	return func() { b.free(grant) }
}
