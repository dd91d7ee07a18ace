package scheduler

import (
	"farm/internal/work/source"
	"farm/internal/work/warning/caution"
)

// farm knows the history of a task, but not whether its work is still wanted. So it advises no
// retry, and shows the facts that speak against one. They depend on the time and on other records,
// so they are derived for each read, and no rule of the state machine depends on them. task_sequels.go
// keeps the events that they need.

// Cautions returns the codes of package caution for a failed or cancelled task, and the reason why a
// retry would be refused, or "". now is the log time, which can be later than the last entry.
func (s *State) Cautions(t *TaskRecord, now int64) (codes []string, refusal string) {
	now = max(now, s.Clock)
	refusal = s.refusalOfRetry(t)
	followed := sequelList{s.rec}.of(t)
	add := func(code string, applies bool) {
		if applies {
			codes = append(codes, code)
		}
	}
	add(caution.Seen, t.mayBeSeen())
	add(caution.Unique, t.Options.unique() != nil)
	add(caution.Early, t.Attempt == 0 && t.NotBefore > now && t.startOfRetry(s.moment()) == 0)
	hasPassedDeadline := t.Deadline() > 0 && t.Deadline() <= now
	add(caution.Late, followed&deadlineRemoval != 0 || hasPassedDeadline)
	add(caution.Once, t.lossLimit() == 1 || t.failure().kind == source.Interrupted)
	add(caution.NoNamespace, followed&namespaceRemoval != 0 || s.namespaces.retryCreatesNamespace(t))
	add(caution.Overtaken, followed&laterMessage != 0)
	add(caution.Refused, refusal != "")
	return codes, refusal
}

// mayBeSeen reports whether a client may know that a task has failed or is cancelled. That includes
// the tasks for which farm cannot tell: nothing records who reads the results of a job, and earlier
// levels and clients do not report each wait.
func (t *TaskRecord) mayBeSeen() bool {
	kind := t.failure().kind
	if t.State == Cancelled {
		kind = source.Other
	}
	isAnswered := t.callerIs(callerOnlyCalls) || t.tie().replied
	if isAnswered || t.hearingOf(kind) != source.Unheard {
		return true
	}
	return t.Source() == source.Job || t.mayLackWait()
}

func (d *namespaceStore) retryCreatesNamespace(t *TaskRecord) bool {
	if t.Namespace == "" || t.Kind == Drop {
		return false
	}
	n := d.get(t.Namespace)
	return n == nil || !n.Exists()
}

// refusalOfRetry returns the reason why a retry in bulk would leave a task as it is, or "".
func (s *State) refusalOfRetry(t *TaskRecord) string {
	trial := *t // retryAllowed notes the states of the dependencies in the options
	if t.Options != nil {
		trial.Options = new(*t.Options)
	}
	return firstRefusal(s.retryAllowed(&trial), s.selectionAllowsRetry(t)).Detail
}
