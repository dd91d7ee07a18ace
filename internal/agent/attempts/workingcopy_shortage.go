package attempts

import (
	"fmt"

	"farm/internal/api"
)

// If the working copies on a worker exceed a limit of workingcopy_memory.go, its reports name that
// shortage. The loop then stores after the present round, so it loses nothing, and goes on with
// ordinary rounds.
//
// An ordinary round shows whether the next store interval would fit. Its namespaces can leave the
// cache at once, so the tracker adds up their sizes as they pass.

// maxMeasuredLoops limits Tracker.roundSizes. Nobody tells a worker about the end of a loop.
const maxMeasuredLoops = 256

// roundSize has the sizes of the namespaces that an ordinary round has used on this worker.
type roundSize struct {
	round        uint64
	byNamespace  map[string]int64
	bytes        int64
	earlierBytes int64 // of the round before
}

// add records the size of a namespace, and returns an estimate for the whole round.
func (s *roundSize) add(round uint64, ns *CachedNamespace) int64 {
	if s.byNamespace == nil || s.round != round {
		next := roundSize{round: round, byNamespace: map[string]int64{}}
		if round == s.round+1 {
			next.earlierBytes = s.bytes
		}
		*s = next
	}
	s.bytes += ns.ItemBytes - s.byNamespace[ns.Name]
	s.byNamespace[ns.Name] = ns.ItemBytes
	return max(s.bytes, s.earlierBytes)
}

// addShortageToReport adds a lack of memory, if there is one, to the report of a task whose loop
// has store intervals. The caller has already applied the task's changes to the namespace.
func (t *Tracker) addShortageToReport(a *Attempt, step *api.StepPlace) {
	switch report, ns := a.report.Complete, a.Namespace; {
	// The working copy is lost, and this worker has recorded why.
	case report.Ending == api.Ending_DRAFT_LOST && a.InStoreInterval() && a.storeInterval == t.workingCopies.lostStoreInterval:
		report.Shortage = t.workingCopies.lostBecause
	case report.Ending != api.Ending_SUCCESS:
		return // other failures say nothing about memory
	case a.stores: // a store reports no shortage, but its size counts in later estimates
		ns.changedBytes = max(ns.changedBytes, a.report.Changes.bytes())
	case a.InStoreInterval():
		report.Shortage = t.shortageOf(t.workingCopies.open)
	default: // a task of an ordinary round
		ns.changedBytes = max(ns.changedBytes, a.report.Changes.bytes())
		variables := t.workingCopies.open + t.measureRound(ns, step)
		largestStore := max(t.workingCopies.mostChanging, ns.changedBytes)
		report.Shortage = t.shortageWith(variables, largestStore)
	}
}

// measureRound returns the size of the namespaces that a loop has on this worker.
func (t *Tracker) measureRound(ns *CachedNamespace, step *api.StepPlace) int64 {
	if len(step.Group) == 0 {
		return ns.ItemBytes
	}
	loop := step.Group[0] // a namespace belongs to one loop at a time
	if t.roundSizes[loop] == nil {
		if t.roundSizes == nil || len(t.roundSizes) >= maxMeasuredLoops {
			t.roundSizes = map[string]*roundSize{}
		}
		t.roundSizes[loop] = &roundSize{}
	}
	return t.roundSizes[loop].add(step.Round, ns)
}

// shortageOf explains why store intervals with so many bytes of variables do not fit, or returns
// "".
func (t *Tracker) shortageOf(bytes int64) string {
	return t.shortageWith(bytes, t.workingCopies.mostChanging)
}

// shortageWith is shortageOf for a given size of the largest store.
func (t *Tracker) shortageWith(bytes, largestStore int64) string {
	maxPinned, _ := t.Limits.pinnedLimit()
	switch {
	case t.Limits.Offered > 0 && bytes > t.variableLimit():
		return t.describeOfferShortage(bytes)
	case maxPinned > 0 && t.workingCopies.pinned > maxPinned:
		return t.describeOwnShortage()
	case t.Limits.IsStated && t.peakOf(bytes, largestStore) > t.Limits.Plan():
		return t.describeStoreShortage(bytes, largestStore)
	case t.Awaited > 0 && t.workingCopies.open > 0:
		return fmt.Sprintf("another namespace waits for %d MiB of its --memory of %d MiB", t.Awaited>>20, t.Limits.Offered>>20)
	}
	return ""
}
