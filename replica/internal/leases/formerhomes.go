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

// formerCopyTime is the time for which a worker keeps its copy of a large namespace that has moved
// away. A namespace that returns within that time needs only its changes.
const formerCopyTime = 10 * time.Second

// recordHomeWorker records that a worker has got a task of a namespace, and so is its home worker.
// The copies of a large namespace on other workers are then former copies, which expire after
// formerCopyTime.
func (r *SessionTable) recordHomeWorker(homeWorker *Session, n *record.Namespace) {
	if n == nil {
		return
	}
	delete(homeWorker.formerCopies, n.Name)
	if n.Bytes < resources.CostlyMoveBytes {
		return
	}
	for _, x := range r.sessions { // the order does not matter
		_, hasCopy := x.versions[n.Name]
		_, isRecorded := x.formerCopies[n.Name]
		if x != homeWorker && hasCopy && !isRecorded {
			// The time of the worker's last message stands for the present time.
			x.formerCopies[n.Name] = x.lastMessage
		}
	}
}

// forgetFormerCopies tells the worker to drop the copies that have not returned to it in time.
func (x *Session) forgetFormerCopies(now time.Time) {
	if len(x.formerCopies) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(x.formerCopies)) {
		if now.Sub(x.formerCopies[name]) >= formerCopyTime {
			x.forgetCopy(name)
		}
	}
}

// forgetCopy tells the worker to drop its copy of a namespace.
func (x *Session) forgetCopy(name string) {
	delete(x.versions, name)
	delete(x.formerCopies, name)
	x.link.Push(&api.Instruction{Do: &api.Instruction_Forget{Forget: name}})
}

// answerIdleWorkingCopies tells the worker to drop those of its idle working copies that no task
// will continue. The worker has listed them in a message.
func (x *Session) answerIdleWorkingCopies(s *scheduler.State) {
	for _, d := range x.idleWorkingCopies {
		if s.WorkingCopyHomeWorker(d.GetNamespace(), d.GetStretch()) != x.worker {
			x.link.Push(&api.Instruction{Do: &api.Instruction_DroppedDraft{DroppedDraft: d}})
		}
	}
	x.idleWorkingCopies = nil
}
