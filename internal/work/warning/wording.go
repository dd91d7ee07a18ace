package warning

import (
	"strconv"
	"strings"

	"farm/internal/base/text/plainjson"
)

// The files whose names begin with "wording" are the one place that reads the text of farm's own
// errors. All other code decides by codes, fields and types, so that a message can be reworded.
// tools/lint enforces this.
//
// Two kinds of text have no such data, and so their wording is a format that must stay:
//
//   - the causes and problems that the scheduler stores, which are a part of the state's hash;
//   - the messages of failures, which workers of all releases have stored with their tasks.
//
// A new distinction never belongs here. It gets an api.Reason, a field or an error type.
//
// The scheduler writes the texts that this file reads, and its TestStoredText keeps them unchanged.

// SplitCause splits a stored cause of a task, "attempt 2: …", into the number of the attempt and
// the cause.
func SplitCause(stored string) (attempt uint32, cause string) {
	head, cause, _ := strings.Cut(stored, ": ")
	n, _ := strconv.ParseUint(strings.TrimPrefix(head, "attempt "), 10, 32) // the scheduler wrote it
	return uint32(n), cause
}

// LastCause returns the newest stored cause of a task without the number of its attempt, or "".
func LastCause(stored []string) string {
	if len(stored) == 0 {
		return ""
	}
	_, cause := SplitCause(stored[len(stored)-1])
	return cause
}

// KindOfCause returns the kind of a cause in the form "kind: message".
func KindOfCause(cause string) string {
	kind, _, _ := strings.Cut(cause, ":")
	return kind
}

// LostWorker reports whether a cause is the loss of a worker, and returns the name of that worker.
func LostWorker(cause string) (worker string, lost bool) {
	rest, hasPrefix := strings.CutPrefix(cause, "worker ")
	worker, rest, _ = strings.Cut(rest, " ")
	if !hasPrefix || worker == "" || !strings.HasPrefix(rest, "was lost") {
		return "", false
	}
	return worker, true
}

// IsCircling reports whether a cause belongs to a task whose workers keep stopping before it ends.
func IsCircling(cause string) bool { return strings.HasPrefix(cause, "returned: workers keep") }

// UniqueKeyHeld reports whether the problem of a schedule is that another task holds its unique
// key.
func UniqueKeyHeld(problem string) bool { return strings.HasSuffix(problem, " has the unique key") }

// LosesField reports whether an input has failed because the JSON of its result would lack a field.
func LosesField(message string) bool { return strings.Contains(message, plainjson.ExportAdvice) }
