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
	hasSource     func(source.Source) bool
	skipsTimers   bool
	hasJob        bool             // the names include a job
	onlyUnhandled bool             // leave out tasks that have been dealt with, for example replaced by a retry
	otherThan     record.TaskState // a state to leave out
	cause         string           // a kind, or the cause of a group
	details       string           // pattern for matchesCause, if the request asks for only a part of the group
	waiting       string
	text          string // in lower case
	names         []name
	since, until  int64 // log times
}

// newFilter returns the filter of a request. An error describes a mistake in the request.
func (r *reader) newFilter(q *api.SearchTasks) (*filter, error) {
	l := q.GetList()
	if n := len(q.Cause) + len(q.Text) + len(strings.Join(l.GetNeeds(), ",")); n > MaxFilterBytes {
		return nil, fmt.Errorf("the filter has %d bytes, the limit is %d", n, MaxFilterBytes)
	}
	namespaces, err := group.NewFilter(l.GetNamespace())
	if err != nil {
		return nil, err
	}
	f := &filter{token: r.token, namespaces: namespaces, cause: cmp.Or(generalize(q.Cause), q.Cause), waiting: q.Waiting, text: strings.ToLower(q.Text), until: math.MaxInt64,
		scope: record.Scope{By: l.GetBy(), Queue: l.GetQueue(), Needs: slices.Compact(slices.Sorted(slices.Values(l.GetNeeds())))}}
	if line := firstLine(q.Cause); line != f.cause {
		f.details = line
	}
	if err := source.CheckFilter(q.Source); err != nil {
		return nil, err
	}
	if q.Source != "" {
		f.hasSource = func(s source.Source) bool { return s.String() == q.Source }
	}
	f.hasJob, f.onlyUnhandled = l.GetJob() != "", q.WithoutReplaced
	f.retrying = l.GetState() == "retrying"
	f.hearing = hearings[l.GetState()]
	if f.hearing != 0 {
		f.state = record.Failed
	}
	// Search the state with the requested name. The state 0 has the empty name.
	for !f.retrying && f.hearing == 0 && f.state.String() != l.GetState() {
		f.state++
		if f.state > record.Cancelled {
			return nil, fmt.Errorf("unknown state %.40q: use queued, running, retrying, succeeded, failed, unheard, unconfirmed or cancelled", l.GetState())
		}
	}
	for property, value := range [...]string{jobName: l.GetJob(), keyName: l.GetKey(), parentName: l.GetParent(), workerName: q.Worker, methodName: q.Method} {
		f.names = appendName(f.names, name(property), value)
	}
	if !f.retrying { // only finished tasks have their cause as a name
		f.names = appendName(f.names, causeName, f.cause)
	}
	if q.Since != 0 {
		f.since = r.logTime(q.Since)
	}
	if q.Until != 0 {
		f.until = r.logTime(q.Until)
	}
	return f, nil
}

// logTime converts a calendar time without overflow.
func (r *reader) logTime(date int64) int64 {
	return min(max(date, 0), math.MaxInt64+min(r.shift, 0)) - r.shift
}

// accepts reports whether a value satisfies a condition, which can be empty.
func accepts(condition, value string) bool { return condition == "" || condition == value }

// hasTraits reports whether tasks with these traits can match.
func (f *filter) hasTraits(x *traits) bool {
	return f.hasAllButNamespaces(x) && f.hasNamespaces(x.scope)
}

// hasNamespaces reports whether a scope has a wanted namespace, and whether the token sees it.
func (f *filter) hasNamespaces(scope record.Scope) bool {
	return f.namespaces.Accepts(scope.Namespace) && (f.token == nil || f.token.Sees(scope))
}

func (f *filter) hasAllButNamespaces(x *traits) bool {
	switch {
	case f.state != 0 && f.state != x.state, f.text != "" && !x.troubled, !accepts(f.waiting, x.wait.Text), f.retrying && !x.retrying:
		return false
	case f.hearing != 0 && f.hearing != x.hearing, f.otherThan != 0 && f.otherThan == x.state, f.hasSource != nil && !f.hasSource(x.source):
		return false
	case !x.handling.ListedFor(f.hasJob, f.state != 0), f.onlyUnhandled && x.handling != record.Unhandled:
		return false
	// An earlier job has the failure, and a list of failures has each bad input once.
	case x.skipped && f.state != 0 && !f.hasJob:
		return false
	case f.caveat != noCaveat && f.caveat != x.caveat:
		return false
	// A cause matches as a whole or by its kind. A class without a cause can still match, because
	// the rows have the causes as names.
	case f.cause != "" && ((x.state != record.Failed && !f.retrying) || (x.cause != "" && f.cause != x.cause && f.cause != warning.KindOfCause(x.cause))):
		return false
	}
	return accepts(f.scope.Queue, x.scope.Queue) && accepts(f.scope.By, x.scope.By) && containsAll(x.scope.Needs, f.scope.Needs)
}

func (f *filter) hasTime(at int64) bool { return f.since <= at && at < f.until }

// hasLive reports whether an unfinished task matches all conditions but the text.
func (f *filter) hasLive(t *record.Task, reasons scheduler.WaitReasons) bool {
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
	var buffer [maxNames]name
	traits := traitsOf(t, wait)
	return f.hasTime(t.Submitted) && containsAll(appendNames(buffer[:0], t, ""), f.names) && f.hasTraits(&traits)
}

// readsErrors reports whether the filter has conditions that only hasError can check.
func (f *filter) readsErrors() bool { return f.text != "" || f.details != "" }

// hasError reports whether a task has the text and the details of the cause.
func (f *filter) hasError(t *record.Task) bool {
	return (f.details == "" || matchesCause(f.details, lastCause(t))) && (f.text == "" || f.hasText(t))
}

// hasText reports whether the text is in a cause of the task or in its error.
func (f *filter) hasText(t *record.Task) bool {
	has := func(s string) bool { return strings.Contains(strings.ToLower(s), f.text) }
	for _, stored := range t.ReadCauses() {
		if _, cause := splitCause(stored); has(cause) {
			return true
		}
	}
	return t.State == record.Failed && has(apiconv.Task(t).GetError().GetMessage())
}
