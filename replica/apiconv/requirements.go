package apiconv

import (
	"farm/internal/api"
	"farm/internal/work/mapjob"
	"farm/internal/work/resources"
	"farm/scheduler/record"
)

// A task can require amounts of CPUs, memory and counted resources such as GPUs, and can state how
// long one input takes. A worker offers such amounts, and can state how long it will live.

// requirementsOf returns the requirements of a submission, or nil if it has none.
func requirementsOf(req *api.Submit) *record.Requirements {
	asked := resources.Amounts{CPUs: req.Cpus, Memory: req.Memory, Counted: req.Resources}
	if asked.None() && req.Duration == 0 {
		return nil
	}
	r := &record.Requirements{Amounts: asked.Clone(), Duration: req.Duration}
	return r.ForInputs(uint64(mapjob.InputCount(req.Work)))
}

// addRequirements is the inverse of requirementsOf: it adds requirements, which can be nil, to a
// submission.
func addRequirements(req *api.Submit, r *record.Requirements) {
	if r != nil {
		req.Cpus, req.Memory, req.Resources, req.Duration = r.CPUs, r.Memory, r.Counted, r.Duration
	}
}

// Required returns Assign.Resources and Assign.Duration for a task with these requirements, which
// can be nil.
func Required(r *record.Requirements) (amounts *api.Resources, duration int64) {
	if r == nil {
		return nil, 0
	}
	return describeAmounts(r.Amounts), r.TotalDuration()
}

// describeAmounts returns the message for amounts, or nil if there are none.
func describeAmounts(a resources.Amounts) *api.Resources {
	if a.None() {
		return nil
	}
	return &api.Resources{Cpus: a.CPUs, Memory: a.Memory, Counted: a.Counted}
}

// maxLifetime is the longest lifetime of a worker that the state records, in nanoseconds. It
// exceeds every duration that a task can state.
const maxLifetime = 10 * record.MaxAhead

// Offer returns what a worker offers in its Hello, the first message of its session, which has
// arrived at logTime.
func Offer(hello *api.Hello, logTime int64) (offer record.Offer) {
	offer.Amounts = resources.Of(hello.Offers)
	if hello.Lifetime != 0 { // 0 means no limit, and a negative lifetime is over already
		lifetime := min(max(hello.Lifetime, 0), maxLifetime)
		offer.Ends = max(logTime+lifetime, 1) // at least 1, because 0 means that the worker never ends
	}
	return offer
}
