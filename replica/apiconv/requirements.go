package apiconv

import (
	"farm/internal/api"
	"farm/internal/work/resources"
	"farm/scheduler/record"
)

// requirementsOf returns the requirements of a submission, or nil if it has none.
func requirementsOf(s *api.Submit) *record.Requirements {
	asked := resources.Amounts{CPUs: s.Cpus, Memory: s.Memory, Counted: s.Resources}
	if asked.None() && s.Duration == 0 {
		return nil
	}
	r := &record.Requirements{Amounts: asked.Clone(), Duration: s.Duration}
	return r.ForInputs(uint64(len(s.Work.Inputs)))
}

// showRequirements is the inverse of requirementsOf. r can be nil.
func showRequirements(s *api.Submit, r *record.Requirements) {
	if r != nil {
		s.Cpus, s.Memory, s.Resources, s.Duration = r.CPUs, r.Memory, r.Counted, r.Duration
	}
}

// Required returns Assign.Resources and Assign.Duration for a task with these requirements, which
// can be nil.
func Required(r *record.Requirements) (*api.Resources, int64) {
	if r == nil {
		return nil, 0
	}
	return amounts(r.Amounts), r.TotalDuration()
}

// amounts returns the message for amounts, or nil if there are none.
func amounts(a resources.Amounts) *api.Resources {
	if a.None() {
		return nil
	}
	return &api.Resources{Cpus: a.CPUs, Memory: a.Memory, Counted: a.Counted}
}

// maxLifetime is the longest lifetime that the state records, in nanoseconds. It exceeds every
// duration.
const maxLifetime = 10 * record.MaxAhead

// Offer returns the offer in a Hello that has arrived at logTime.
func Offer(h *api.Hello, logTime int64) (o record.Offer) {
	o.Amounts = resources.Of(h.Offers)
	if h.Lifetime != 0 {
		// A worker whose time is over gets at least 1, because 0 means that it never ends.
		o.Ends = max(logTime+min(max(h.Lifetime, 0), maxLifetime), 1)
	}
	return o
}
