package scheduler

import (
	"fmt"
	"strings"

	"farm/internal/work/source"
)

// addCause records why the current or last attempt failed.
func (t *TaskRecord) addCause(cause string) { t.addCauseOf(t.Attempt, cause) }

// addCauseOf records why an attempt ended. It keeps the newest MaxCauses causes.
func (t *TaskRecord) addCauseOf(attempt uint32, cause string) {
	cause = fmt.Sprintf("attempt %d: %s", attempt, cause)
	if len(cause) > MaxCauseBytes {
		cause = strings.Clone(cause[:MaxCauseBytes]) // or the task would hold the whole text
	}
	if len(t.Causes) == MaxCauses {
		t.Causes = t.Causes[1:]
	}
	t.Causes = append(t.Causes[:len(t.Causes):len(t.Causes)], cause)
	t.facts.failure = failure{}
}

// addFailure is addCause for a cause whose kind matters to the rules.
func (t *TaskRecord) addFailure(f failure, cause string) {
	t.addCause(cause)
	if t.facts.source != 0 {
		t.facts.failure = f
	}
}

// fail ends a task with a Verdict.
func (s *State) fail(t *TaskRecord, kind source.Failure, detail string) {
	t.addFailure(failure{kind: kind}, failureWords[kind]+kindMark+detail)
	s.finish(t, Failed, nil)
}

// newestCause returns the newest cause without its "attempt N", or "".
func (t *TaskRecord) newestCause() string {
	if len(t.Causes) == 0 {
		return ""
	}
	return withoutLabel(t.Causes[len(t.Causes)-1])
}

func withoutLabel(text string) string {
	_, rest, _ := strings.Cut(text, kindMark)
	return rest
}

// verdict returns the kind of a failure that no worker has reported, and source.Other for all others.
func (t *TaskRecord) verdict() source.Failure {
	kind := t.failure().kind
	if t.State != Failed || len(t.Outcome) > 0 || kind == source.Returned || kind == source.Refused {
		return source.Other
	}
	return kind
}

// Verdict returns the reason why Step failed a task without a report of a worker. kind is
// "expired", "dependency", "skipped" or "interrupted", and detail is for people. For other tasks, kind is empty.
func (t *TaskRecord) Verdict() (kind, detail string) {
	verdict := t.verdict()
	if verdict == source.Other {
		return "", ""
	}
	return failureWords[verdict], withoutLabel(t.newestCause())
}

// Refusal returns the reason why Step refused to execute a task that needs no worker, or to
// accept the tasks that it submitted. detail is for people. The result has no meaning for a
// task whose outcome has the reason of its failure. A client can plan a patch again that was
// refused with Conflict.
func (t *TaskRecord) Refusal() (Code, string) {
	if t.State != Failed {
		return 0, ""
	}
	return t.failure().code, withoutLabel(t.newestCause())
}

// Outdated reports whether the task is a change that was planned for an older version of its
// namespace. Its client has planned the change again as another task.
func (t *TaskRecord) Outdated() bool {
	code, _ := t.Refusal()
	isPlanned := t.Kind == Patch || t.Kind == PatchChunks || t.Kind == Commit
	return code == Conflict && isPlanned
}
