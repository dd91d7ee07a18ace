package scheduler

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// The timers of a namespace are its live tasks with a delay or a start time, whoever has submitted them. They are no items, so
// a restore of a version leaves them, and a fork lacks them. The task of such a change names them in a remark.
//
// A timer that outlasts its namespace creates it again. So each removal ends the timers and messages that the namespace has
// sent to itself. The timers of others may still be wanted, such as a delayed payment. A Drop is refused because of them,
// unless it has a Body, with which it cancels them too. A method or a transaction cannot ask, and only names them.

// otherTimers has the timers and own messages that messageList lacks, by their namespaces: cells, and the calls of clients. The
// order differs between replicas, and a task can stay after it has ceased to be a timer.
type otherTimers map[string][]*TaskRecord

func (l otherTimers) add(t *TaskRecord) {
	isMessage := t.Parent != "" && t.callsMethod()
	if t.endsWithTimers() && !isMessage {
		l[t.Namespace] = append(l[t.Namespace], t)
		t.timerPlace = int32(len(l[t.Namespace]))
	}
}

func (l otherTimers) remove(t *TaskRecord) {
	if t.timerPlace == 0 {
		return
	}
	list := l[t.Namespace]
	last := len(list) - 1
	list[t.timerPlace-1] = list[last]
	list[last].timerPlace = t.timerPlace
	list[last], t.timerPlace = nil, 0
	l[t.Namespace] = list[:last]
	if last == 0 {
		delete(l, t.Namespace)
	}
}

// IsTimerOfNamespace reports whether a live task is a timer of its namespace. The tasks of jobs are not, because they end with their job.
func (t *TaskRecord) IsTimerOfNamespace() bool {
	return t.Namespace != "" && t.Job == "" && t.Kind == Run && t.startsLate()
}

func (t *TaskRecord) isOwnMessage() bool { return t.Options != nil && t.Options.ownMessage }

// endsWithTimers reports whether a Drop that cancels the timers of a task's namespace cancels the task. A message of an object to
// itself could set the next timer.
func (t *TaskRecord) endsWithTimers() bool { return t.IsTimerOfNamespace() || t.isOwnMessage() }

// Timers returns the timers of a namespace, the next one first.
func (s *State) Timers(namespace string) []*TaskRecord {
	return s.pendingIn(namespace, (*TaskRecord).IsTimerOfNamespace)
}

// pendingIn returns the wanted messages and timers of a namespace, without those that are being cancelled.
func (s *State) pendingIn(namespace string, isWanted func(*TaskRecord) bool) []*TaskRecord {
	list := slices.DeleteFunc(slices.Concat(s.messages[namespace], s.otherTimers[namespace]), func(t *TaskRecord) bool {
		return !isWanted(t) || t.Cancelling || s.pending.cancellationOf(t) != nil
	})
	slices.SortFunc(list, func(a, b *TaskRecord) int {
		return cmp.Or(cmp.Compare(a.NotBefore, b.NotBefore), cmp.Compare(a.Order, b.Order))
	})
	return list
}

// TimerRemark returns what a task that has removed, restored or forked a namespace says about timers and open requests, or "".
func (t *TaskRecord) TimerRemark() string {
	if t.Options == nil || t.Options.remarks.get().timers == nil {
		return ""
	}
	return *t.Options.remarks.timers
}

// maxRemarkBytes is the size from which a remark names no further namespace.
const maxRemarkBytes = 2 << 10

func (t *TaskRecord) addRemark(format string, args ...any) {
	before, text := t.TimerRemark(), fmt.Sprintf(format, args...)
	if len(before) >= maxRemarkBytes {
		return
	}
	if before != "" {
		text = before + "; " + text
	}
	if len(text) >= maxRemarkBytes {
		text += "; further namespaces can have timers too"
	}
	o := t.options()
	o.remarks = o.remarks.withTimers(text)
}

// reaches reports whether the token of a task applies to another task.
func (a *accessControl) reaches(t, other *TaskRecord, at moment) bool {
	if t.By == "" {
		return true
	}
	token, r := a.tokenOfWork(t.By, at.now, at.level)
	return r.Code == OK && token.CoversTask(other).Code == OK
}

// timerList counts timers, and names the first ones to which the token of a task applies.
func (a *accessControl) timerList(t *TaskRecord, timers []*TaskRecord, at moment) string {
	var titles []string
	for _, x := range timers[:min(len(timers), kinds.NamedTimers)] {
		if a.reaches(t, x, at) {
			titles = append(titles, kinds.TimerTitle(x.ID, x.Method()))
		}
	}
	return kinds.TimerList(len(timers), titles)
}

// remarkOnRemoval names the timers that outlast a namespace which a task removes. The task is about to succeed.
func (s *State) remarkOnRemoval(t *TaskRecord, namespace string) {
	if s.Level < reportedTimers {
		return
	}
	left := s.pendingIn(namespace, func(x *TaskRecord) bool {
		isCancelledNext := t.callsMethod() && x.isOwnMessage() // see removeOwnNamespace
		return x != t && x.IsTimerOfNamespace() && !isCancelledNext
	})
	if len(left) > 0 {
		t.addRemark(`the removal of %s leaves %s; a timer can create the namespace again, unless "farm task cancel" ends it`, namespace, s.access.timerList(t, left, s.moment()))
	}
}

// remarkOnContent names the timers that do not belong to the content which a Restore or a Fork has just written.
func (s *State) remarkOnContent(t *TaskRecord) {
	replacesContent := t.Kind == Restore || t.Kind == Fork
	if s.Level < reportedTimers || !replacesContent {
		return
	}
	if t.Kind == Fork {
		original := wire.NewReader(t.Body).String()
		if lacked := s.Timers(original); len(lacked) > 0 {
			t.addRemark("the copy %s lacks the timers of %s, which has %s", t.Namespace, original, s.access.timerList(t, lacked, s.moment()))
		}
	}
	switch own := s.Timers(t.Namespace); {
	case len(own) > 0:
		t.addRemark("%s has other content now, but keeps its %s", t.Namespace, s.access.timerList(t, own, s.moment()))
	case t.Kind == Restore && s.DeploymentOf(t.Namespace) != nil:
		t.addRemark("%s has no timer, and a restore brings none back", t.Namespace)
	}
}

// removalAllowed refuses a new Drop that would leave timers.
func (b *batch) removalAllowed(c *Submit, by string) Result {
	s := b.s
	if len(c.Body) > 0 || s.Level < endedTimers {
		return Result{Code: OK}
	}
	left := s.pendingIn(c.Namespace, func(t *TaskRecord) bool { return t.IsTimerOfNamespace() && !t.isOwnMessage() })
	if len(left) == 0 {
		return Result{Code: OK}
	}
	return refuse(Conflict, `namespace %s would return because of %s; to cancel its timers too, run "farm ns remove --cancel %[1]s", or use DropWithTimers in Go`,
		c.Namespace, s.access.timerList(&TaskRecord{By: by}, left, s.moment()))
}

// endOwnWork ends the messages that a namespace has sent to itself, because another task removes the namespace.
func (s *State) endOwnWork(namespace string, remover *TaskRecord) {
	s.remarkOnEndedRequests(remover, namespace)
	hadTies := s.retention.ties().clear(namespace)
	removal := pendingEvent{name: namespace, remover: remover.ID, state: onlyOwn}
	if s.Level < endedTimers {
		if !hadTies {
			return
		}
		removal.state = onlyTied
	}
	s.cancelCalls(removal, removal.tasksIn(s.messages, s.otherTimers))
}

// tasksIn returns the tasks that the removal of a namespace is about to cancel, by their Order.
func (n pendingEvent) tasksIn(messages messageList, others otherTimers) []*TaskRecord {
	n.upTo = math.MaxUint64
	list := slices.DeleteFunc(slices.Concat(messages[n.name], others[n.name]), func(t *TaskRecord) bool { return !n.cancels(t) })
	slices.SortFunc(list, func(a, b *TaskRecord) int { return cmp.Compare(a.Order, b.Order) })
	return list
}

// drop carries out a task of the kind Drop.
func (s *State) drop(n *NamespaceRecord, t *TaskRecord) Result {
	if s.Level < reportedTimers || len(t.Body) == 0 {
		s.endOwnWork(n.Name, t)
		s.clearNamespace(n, t)
		s.remarkOnRemoval(t, n.Name)
		return Result{Code: OK}
	}
	ending := s.pendingIn(n.Name, (*TaskRecord).endsWithTimers)
	if slices.ContainsFunc(ending, func(x *TaskRecord) bool { return !s.access.reaches(t, x, s.moment()) }) {
		return refuse(Denied, "token %s does not apply to all timers of %s: use a token for their queues", t.By, n.Name)
	}
	if timers := s.Timers(n.Name); len(timers) > 0 {
		t.addRemark("the removal of %s has cancelled %s", n.Name, s.access.timerList(t, timers, s.moment()))
	}
	s.remarkOnEndedRequests(t, n.Name)
	s.retention.ties().clear(n.Name)                                                    // their live tasks are among its own messages
	s.cancelCalls(pendingEvent{name: n.Name, remover: t.ID, state: withTimers}, ending) // the Drop is first in the line, so none of them starts
	s.clearNamespace(n, t)
	return Result{Code: OK}
}
