package taskindex

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/group"
	"farm/internal/work/source"
	"farm/internal/work/warning"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A filter is checked in up to three stages, each more expensive than the one before: against the
// traits that a class of tasks shares, against the time and the hashed properties in the row of a
// task, and against the errors in its record.

// MaxFilterBytes is the greatest size of the cause, the text, and the labels of a search together.
const MaxFilterBytes = 32 << 10

// filter has the conditions of a search. A zero field is no condition. The exception is until,
// which is then math.MaxInt64.
type filter struct {
	token         *record.Token
	scope         record.Scope // without a namespace
	namespaces    *group.Filter
	state         record.TaskState
	retrying      bool
	hearing       source.Hearing
	caveat        caveat
	matchesSource func(source.Source) bool
	skipsTimers   bool             // leave out the timers of namespaces
	hasJob        bool             // the hashes include a job
	onlyUnhandled bool             // leave out tasks that have been dealt with, for example replaced by a retry
	otherThan     record.TaskState // a state to leave out
	cause         string           // a kind, or the cause of a group
	details       string           // pattern for matchesCause, if the request asks for only a part of the group
	waiting       string           // the text of a reason for waiting
	text          string           // in lower case
	hashes        []propertyHash
	since, until  int64 // log times
}

// newFilter returns the filter of a request. An error describes a mistake in the request.
func (r *reader) newFilter(request *api.SearchTasks) (*filter, error) {
	list := request.GetList()
	if n := len(request.Cause) + len(request.Text) + len(strings.Join(list.GetNeeds(), ",")); n > MaxFilterBytes {
		return nil, fmt.Errorf("the filter has %d bytes, the limit is %d", n, MaxFilterBytes)
	}
	namespaces, err := group.NewFilter(list.GetNamespace())
	if err != nil {
		return nil, err
	}
	needs := slices.Compact(slices.Sorted(slices.Values(list.GetNeeds())))
	f := &filter{
		token:         r.token,
		scope:         record.Scope{By: list.GetBy(), Queue: list.GetQueue(), Needs: needs},
		namespaces:    namespaces,
		hasJob:        list.GetJob() != "",
		onlyUnhandled: request.WithoutReplaced,
		cause:         cmp.Or(generalize(request.Cause), request.Cause),
		waiting:       request.Waiting,
		text:          strings.ToLower(request.Text),
		until:         math.MaxInt64,
	}
	if line := firstLine(request.Cause); line != f.cause {
		f.details = line
	}
	if err := source.CheckFilter(request.Source); err != nil {
		return nil, err
	}
	if request.Source != "" {
		f.matchesSource = func(s source.Source) bool { return s.String() == request.Source }
	}
	if err := f.setState(list.GetState()); err != nil {
		return nil, err
	}
	properties := [...]string{
		jobProperty: list.GetJob(), keyProperty: list.GetKey(), parentProperty: list.GetParent(),
		workerProperty: request.Worker, methodProperty: request.Method,
	}
	for property, value := range properties {
		f.hashes = appendHash(f.hashes, propertyHash(property), value)
	}
	if !f.retrying { // only finished tasks have a hash of their cause
		f.hashes = appendHash(f.hashes, causeProperty, f.cause)
	}
	if request.Since != 0 {
		f.since = r.logTime(request.Since)
	}
	if request.Until != 0 {
		f.until = r.logTime(request.Until)
	}
	return f, nil
}

// anyState is the value of filter.state that matches all states. Its name is empty.
const anyState record.TaskState = 0

// setState sets the conditions for the state that a request names. Besides the states of tasks, a
// request can name "retrying" and the keys of hearings.
func (f *filter) setState(name string) error {
	if name == "retrying" {
		f.retrying = true
		return nil
	}
	if hearing := hearings[name]; hearing != 0 {
		f.state, f.hearing = record.Failed, hearing
		return nil
	}
	for state := anyState; state <= record.Cancelled; state++ {
		if state.String() == name {
			f.state = state
			return nil
		}
	}
	return fmt.Errorf("unknown state %.40q: use queued, running, retrying, succeeded, failed, unheard, unconfirmed or cancelled", name)
}

// logTime converts a calendar time to log time, without overflow.
func (r *reader) logTime(date int64) int64 {
	return min(max(date, 0), math.MaxInt64+min(r.shift, 0)) - r.shift
}

// accepts reports whether a value satisfies a condition, which can be empty.
func accepts(condition, value string) bool { return condition == "" || condition == value }

// matchesTraits reports whether tasks with these traits can match.
func (f *filter) matchesTraits(tr *traits) bool {
	return f.matchesExceptNamespaces(tr) && f.matchesNamespaces(tr.scope)
}

// matchesNamespaces reports whether a scope has a wanted namespace, and whether the token sees it.
func (f *filter) matchesNamespaces(scope record.Scope) bool {
	return f.namespaces.Accepts(scope.Namespace) && (f.token == nil || f.token.Sees(scope))
}

// matchesExceptNamespaces is matchesTraits without the check of the namespaces and the token.
func (f *filter) matchesExceptNamespaces(tr *traits) bool {
	hasState := f.state != anyState
	switch {
	case hasState && f.state != tr.state,
		f.text != "" && !tr.hasErrorText,
		!accepts(f.waiting, tr.wait.Text),
		f.retrying && !tr.retrying,
		f.hearing != 0 && f.hearing != tr.hearing,
		f.otherThan != 0 && f.otherThan == tr.state,
		f.matchesSource != nil && !f.matchesSource(tr.source),
		!tr.handling.ListedFor(f.hasJob, hasState),
		f.onlyUnhandled && tr.handling != record.Unhandled,
		f.caveat != noCaveat && f.caveat != tr.caveat,
		f.cause != "" && !f.matchesCauseOf(tr):
		return false
	// The failure of a skipped task is that of an earlier job. A list of all failures leaves the
	// task out, so that it has each bad input once.
	case tr.skipped && hasState && !f.hasJob:
		return false
	}
	return accepts(f.scope.Queue, tr.scope.Queue) && accepts(f.scope.By, tr.scope.By) && containsAll(tr.scope.Needs, f.scope.Needs)
}

// matchesCauseOf reports whether tasks with these traits can have the filter's cause, as a whole or
// as their kind of cause. A class without a cause can match, because its rows have the hashes of
// their causes.
func (f *filter) matchesCauseOf(tr *traits) bool {
	if tr.state != record.Failed && !f.retrying {
		return false
	}
	return tr.cause == "" || f.cause == tr.cause || f.cause == warning.KindOfCause(tr.cause)
}

func (f *filter) matchesTime(at int64) bool { return f.since <= at && at < f.until }

// matchesLive reports whether an unfinished task matches all conditions but the text.
func (f *filter) matchesLive(t *record.Task, reasons scheduler.WaitReasons) bool {
	if f.skipsTimers && t.IsTimerOfNamespace() {
		return false
	}
	wait := reasons.Of(t)
	// These cheap conditions come first, because they can change and so the census cannot rule out
	// a task by them.
	needsCause := f.text != "" || f.retrying
	if !accepts(f.waiting, wait.Text) || (needsCause && len(t.Causes) == 0) {
		return false
	}
	var buffer [maxHashes]propertyHash
	traits := traitsOf(t, wait)
	return f.matchesTime(t.Submitted) && containsAll(appendHashes(buffer[:0], t, ""), f.hashes) && f.matchesTraits(&traits)
}

// readsErrors reports whether the filter has conditions that only matchesError can check.
func (f *filter) readsErrors() bool { return f.text != "" || f.details != "" }

// matchesError reports whether a task has the text and the details of the cause.
func (f *filter) matchesError(t *record.Task) bool {
	return (f.details == "" || matchesCause(f.details, lastCause(t))) && (f.text == "" || f.matchesText(t))
}

// matchesText reports whether the text is in a cause of the task or in its error.
func (f *filter) matchesText(t *record.Task) bool {
	containsText := func(s string) bool { return strings.Contains(strings.ToLower(s), f.text) }
	for _, stored := range t.ReadCauses() {
		if _, cause := splitCause(stored); containsText(cause) {
			return true
		}
	}
	return t.State == record.Failed && containsText(apiconv.Task(t).GetError().GetMessage())
}
