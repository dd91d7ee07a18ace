package wording

import (
	"strconv"
	"strings"
)

// The scheduler writes the texts that this file reads, and its TestStoredText keeps them unchanged.

// SplitCause splits an element of TaskRecord.Causes into the number of the attempt and the cause.
func SplitCause(stored string) (attempt uint32, cause string) {
	head, cause, _ := strings.Cut(stored, ": ")
	n, _ := strconv.ParseUint(strings.TrimPrefix(head, "attempt "), 10, 32) // the scheduler wrote it
	return uint32(n), cause
}

// LastCause returns the newest cause in TaskRecord.Causes without the number of its attempt, or "".
func LastCause(stored []string) string {
	if len(stored) == 0 {
		return ""
	}
	_, cause := SplitCause(stored[len(stored)-1])
	return cause
}

// KindOf returns the kind of a cause in the form "kind: message".
func KindOf(cause string) string {
	kind, _, _ := strings.Cut(cause, ":")
	return kind
}

// LostWorker reports whether a cause is the loss of a worker, and returns the name of that worker.
func LostWorker(cause string) (worker string, lost bool) {
	rest, named := strings.CutPrefix(cause, "worker ")
	worker, rest, _ = strings.Cut(rest, " ")
	if !named || worker == "" || !strings.HasPrefix(rest, "was lost") {
		return "", false
	}
	return worker, true
}

// Circling reports whether a cause belongs to a task whose workers keep stopping before it ends.
func Circling(cause string) bool { return strings.HasPrefix(cause, "returned: workers keep") }

// UniqueKeyHeld reports whether the problem of a schedule is that another task holds its unique key.
func UniqueKeyHeld(problem string) bool { return strings.HasSuffix(problem, " has the unique key") }
