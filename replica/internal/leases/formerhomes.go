package leases

import (
	"maps"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/resources"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A worker still has its copy of a namespace after the namespace has moved to another worker, and
// can still have working copies of a store interval that has ended. The functions in this file tell
// the worker when to drop these copies.

// formerCopyTime is the time for which a worker keeps its copy of a large namespace that has moved
// away. A namespace that returns within that time needs only its changes.
const formerCopyTime = 10 * time.Second

// recordHomeWorker records that a worker has got a task of a namespace, and so is its home worker.
// The copies of a large namespace on other workers are then former copies, which expire after
// formerCopyTime.
func (t *SessionTable) recordHomeWorker(homeWorker *Session, ns *record.Namespace) {
	if ns == nil {
		return
	}
	delete(homeWorker.formerCopies, ns.Name)
	if ns.Bytes < resources.CostlyMoveBytes {
		return
	}
	for _, session := range t.sessions { // the order does not matter
		_, hasCopy := session.copyVersions[ns.Name]
		_, isRecorded := session.formerCopies[ns.Name]
		if session != homeWorker && hasCopy && !isRecorded {
			// The time of the worker's last message stands for the present time.
			session.formerCopies[ns.Name] = session.lastMessage
		}
	}
}

// forgetFormerCopies tells the worker to drop its copies of the namespaces that have not returned
// to it in time.
func (s *Session) forgetFormerCopies(now time.Time) {
	if len(s.formerCopies) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.formerCopies)) {
		if now.Sub(s.formerCopies[name]) >= formerCopyTime {
			s.forgetCopy(name)
		}
	}
}

// forgetCopy tells the worker to drop its copy of a namespace.
func (s *Session) forgetCopy(name string) {
	delete(s.copyVersions, name)
	delete(s.formerCopies, name)
	s.link.Push(&api.Instruction{Do: &api.Instruction_Forget{Forget: name}})
}

// answerIdleWorkingCopies tells the worker to drop those of its idle working copies that no task
// will continue. The worker has listed them in a message.
func (s *Session) answerIdleWorkingCopies(state *scheduler.State) {
	for _, workingCopy := range s.idleWorkingCopies {
		storeInterval := workingCopy.GetStretch()
		if state.WorkingCopyHomeWorker(workingCopy.GetNamespace(), storeInterval) != s.worker {
			s.link.Push(&api.Instruction{Do: &api.Instruction_DroppedDraft{DroppedDraft: workingCopy}})
		}
	}
	s.idleWorkingCopies = nil
}
