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
	units  map[string][]string
	taken  map[string][]bool // for each element of units
	sum    resources.Sum
	grants map[*attempts.Attempt]Grant // only those that are not empty
}

func newBookings(o offer.Offer, slots int) *bookings {
	b := &bookings{offer: o.Amounts(), slots: slots, units: map[string][]string{}, taken: map[string][]bool{}, grants: map[*attempts.Attempt]Grant{}}
	for name, units := range o.Units {
		b.units[name], b.taken[name] = slices.Clone(units), make([]bool, len(units))
	}
	return b
}

// message returns the offer for a Hello.
func (b *bookings) message() *api.Resources {
	if b.offer.None() {
		return nil
	}
	return &api.Resources{Cpus: b.offer.CPUs, Memory: b.offer.Memory, Counted: b.offer.Counted}
}

func requirementOf(a *attempts.Attempt) resources.Amounts {
	return resources.Of(a.Assign.GetResources())
}

func (b *bookings) fits(a *attempts.Attempt) bool {
	return b.sum.Fits(b.offer, b.slots, requirementOf(a))
}

// book grants an attempt its resources, and chooses the first free units. The attempt must fit.
func (b *bookings) book(a *attempts.Attempt) {
	g := Grant{Amounts: requirementOf(a)}
	b.sum.Add(g.Amounts)
	if g.None() {
		return
	}
	if len(g.Counted) > 0 {
		g.Units = make(map[string][]string, len(g.Counted))
	}
	for name, n := range g.Counted {
		for i, taken := range b.taken[name] {
			if !taken && len(g.Units[name]) < int(n) {
				b.taken[name][i], g.Units[name] = true, append(g.Units[name], b.units[name][i])
			}
		}
	}
	b.grants[a] = g
}

// release is the opposite of book.
func (b *bookings) release(a *attempts.Attempt) {
	g := b.grants[a]
	delete(b.grants, a)
	b.free(g)
}

func (b *bookings) free(g Grant) {
	b.sum.Remove(g.Amounts)
	// The granted units have the order of the offer, so one pass finds them all.
	for name, own := range g.Units {
		for i, unit := range b.units[name] {
			if len(own) > 0 && own[0] == unit {
				b.taken[name][i], own = false, own[1:]
			}
		}
	}
}

// Granted returns the grant of an attempt from Execution.Start until its end. The caller must hold
// the lock, and must not change the grant.
func (g *Agent) Granted(a *attempts.Attempt) Grant { return g.bookings.grants[a] }

// FreeMemory returns the bytes of the offer that no running attempt has booked. The caller must
// hold the lock.
func (g *Agent) FreeMemory() int64 { return g.bookings.sum.Free(g.bookings.offer, g.cfg.Slots).Memory }

// Retain keeps the resources of an attempt booked beyond its end, because something still uses
// them. The caller must hold the lock. It must also hold the lock when it calls release, and call
// Dispatch after release.
func (g *Agent) Retain(a *attempts.Attempt) (release func()) {
	b, grant := g.bookings, g.Granted(a)
	delete(b.grants, a)
	// The end of the attempt calls release, which finds no grant and removes an empty request from
	// the sum. This empty request balances that removal.
	b.sum.Add(resources.Amounts{})
	return func() { b.free(grant) }
}
