package slurm

import "slices"

// failuresWithoutRetry is the number of inputs that must fail in a row on a machine before it
// counts as broken without a retry.
const failuresWithoutRetry = 3

// Machines judges the machines of a job whose workers each run one attempt. The scheduler cannot do
// that, because it forgets the failures of a worker that has left.
type Machines struct {
	failed    map[string][]string // the newest tasks that have failed on each machine since its last success
	succeeded map[string]bool
}

// Succeeded records a success.
func (m *Machines) Succeeded(node string) {
	if m.succeeded == nil {
		m.succeeded = map[string]bool{}
	}
	m.succeeded[node] = true
	delete(m.failed, node)
}

// Failed records a failure of a task on a machine. leave reports whether the job should stop using
// the machine. hasRetry means that the task gets or has got another attempt.
//
// If the task has also failed on another machine, the task is at fault, and neither failure counts.
// That other machine is returned as acquitted if no other task has failed there.
func (m *Machines) Failed(node, task string, hasRetry bool) (leave bool, acquitted string) {
	for other, list := range m.failed {
		if other != node && slices.Contains(list, task) {
			m.failed[other] = slices.DeleteFunc(list, func(id string) bool { return id == task })
			if len(m.failed[other]) == 0 {
				acquitted = other
			}
			return false, acquitted
		}
	}
	if m.failed == nil {
		m.failed = map[string][]string{}
	}
	m.failed[node] = appendBounded(m.failed[node], task, MaxAllocations)
	// A retry should not be spent on a machine that has never succeeded. Other failures count
	// against the machine only if they repeat, and the job has succeeded somewhere.
	isUnproven := hasRetry && !m.succeeded[node]
	keepsFailing := len(m.failed[node]) >= failuresWithoutRetry && len(m.succeeded) > 0
	return isUnproven || keepsFailing, ""
}
