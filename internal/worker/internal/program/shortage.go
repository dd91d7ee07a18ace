package program

import (
	"cmp"
	"slices"
	"time"

	"farm/internal/api"
)

// The leader sees free slots where a worker lacks the memory or the files to fill them. So the
// worker reports such a shortage for "farm status". The caller of each function must hold the
// agent's lock.

// shortageTime is the time for which calls must wait before the worker reports a shortage, and also
// the time without a waiting call that ends it. The agent tries to start such a call at each tick.
const shortageTime = 2 * time.Second

// shortage is a period in which the calls of a deployment cannot start in its free slots.
type shortage struct {
	since, last        time.Time
	deployment, method string // of the last call that could not start
	lacksMemory        bool   // false: open files
	logged             bool
}

// record notes that a call cannot start. After a pause, a new shortage begins.
func (s *shortage) record(deployment, method string, lacksMemory bool) {
	now := time.Now()
	if now.Sub(s.last) > shortageTime {
		*s = shortage{since: now}
	}
	s.last = now
	s.deployment, s.method, s.lacksMemory = deployment, method, lacksMemory
}

// isLasting reports whether the shortage goes on, and has lasted long enough for a report.
func (s *shortage) isLasting(now time.Time) bool {
	return now.Sub(s.last) <= shortageTime && s.last.Sub(s.since) >= shortageTime
}

// reportShortages tells the leader of the lasting shortages, and logs the new ones.
func (e *Executor) reportShortages(now time.Time) {
	var list []*api.SlotShortage
	for _, s := range e.deploymentSlots {
		if !s.shortage.isLasting(now) {
			continue
		}
		report, remedy := &api.SlotShortage{Deployment: s.shortage.deployment}, "raise ulimit -n"
		if s.shortage.lacksMemory {
			report.Method, report.CallBytes = s.largestMethod()
			remedy = "give it more memory"
		}
		list = append(list, report)
		if !s.shortage.logged {
			s.shortage.logged = true
			e.Log.Warn("this worker cannot fill the slots of a deployment: "+remedy+", or add workers",
				"deployment", report.Deployment, "calls", len(s.calls), "method", report.Method, "call_bytes", report.CallBytes)
		}
	}
	slices.SortFunc(list, func(a, b *api.SlotShortage) int { return cmp.Compare(a.Deployment, b.Deployment) })
	e.Agent.SetShortages(list)
}

// largestMethod returns the method with the most memory, among the running calls and the waiting
// one.
func (s *deploymentSlots) largestMethod() (method string, callBytes int64) {
	method = s.shortage.method
	callBytes = s.peaks[method].callBytes()
	for _, x := range s.calls {
		if bytes := x.slot.peak.callBytes(); bytes > callBytes {
			method, callBytes = x.request.Call, bytes
		}
	}
	return method, callBytes
}
