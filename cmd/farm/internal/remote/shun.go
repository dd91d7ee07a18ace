package remote

import (
	"errors"
	"slices"
	"time"
)

// The scheduler forgets the failures of a worker that has left, so a new worker on a broken machine
// would use up the retries of a job. To exclude the machine with Slurm's --exclude is not enough,
// because that affects only later submissions. For example, an allocation that already waits in the
// queue gets the machine as soon as farm releases it. So farm also shuns the machine: as long as
// the exclusion lasts, no further worker starts or connects there.

// errShunned is the error for an allocation on a shunned machine.
var errShunned = errors.New("the job has only failed on this machine")

// shun excludes a machine, and keeps new workers from it. The options must permit exclusions, or
// Slurm would grant the same machine again and again.
func (al *allocator) shun(node string) {
	al.policy.Avoid(node, time.Now())
	al.shunned.Store(node, true)
}

// forgetPardoned stops shunning the machines that the policy no longer excludes, and no longer
// counts them as broken.
func (al *allocator) forgetPardoned() {
	avoided := al.policy.Avoided(time.Now())
	al.broken = slices.DeleteFunc(al.broken, func(node string) bool { return !slices.Contains(avoided, node) })
	for key := range al.shunned.Range {
		if node, _ := key.(string); !slices.Contains(avoided, node) {
			al.shunned.Delete(node)
		}
	}
}

func (f *Fleet) isShunned(node string) bool {
	_, ok := f.shunned.Load(node)
	return ok
}
