// Package caution has the codes and the texts of the facts that speak against the retry of a failed
// or cancelled task. The nodes derive them from the state. The retry of a selection leaves such
// tasks out, see tasks.Client.RetryAll.
package caution

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The codes of cautions, which the map "texts" explains. Scripts read them, so they never change.
const (
	Seen        = "seen"
	Unique      = "unique"
	Early       = "early"
	Late        = "late"
	Once        = "once"
	NoNamespace = "no-namespace"
	Overtaken   = "overtaken"
	NoRetry     = "no-retry"
	Refused     = "refused"
)

var texts = map[string]string{
	Seen:        "its client may have seen the failure and repeated the work",
	Unique:      "it has a unique key, so the work may have been submitted again",
	Early:       "a retry starts it at once, before its start time",
	Late:        "a retry starts it after its deadline",
	Once:        "it was meant to run at most once",
	NoNamespace: "its namespace does not exist, and a retry creates it, or it was removed after the failure",
	Overtaken:   "a later message of the same sender has already succeeded, and may have changed the receiver",
	NoRetry:     "its handler has failed through tasks.DoNotRetry",
	Refused:     "farm refuses to retry it",
}

// Acceptable returns the codes that a user can accept, sorted. The retry of a selection includes a
// task whose cautions are all accepted.
func Acceptable() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(texts)), func(code string) bool { return code == Refused })
}

// CheckAccepted returns an error unless each code is Acceptable.
func CheckAccepted(codes []string) error {
	for _, code := range codes {
		if !slices.Contains(Acceptable(), code) {
			return fmt.Errorf("a retry cannot accept the caution %.40q: use one of %s", code, strings.Join(Acceptable(), ", "))
		}
	}
	return nil
}

// Details has the facts that belong to some codes. Each can be empty.
type Details struct {
	Refusal  string // the reason for Refused
	KeySince string // KeyUnused, KeySucceeded or KeyHeld, for Unique
}

// These clauses say what has become of the unique key of a failed task. Clients compare them, so
// they never change.
const (
	KeyUnused    = "no task with that key has succeeded since"
	KeySucceeded = "a task with that key has succeeded since"
	KeyHeld      = "another task holds that key"
)

// Text returns the clause about one task for a code. An unknown code of a later release is its own
// text.
func Text(code string, d Details) string {
	text, known := texts[code]
	switch {
	case !known:
		return code
	case code == Refused && d.Refusal != "":
		return text + ": " + d.Refusal
	case code == Unique && d.KeySince != "":
		return text + "; " + d.KeySince
	}
	return text
}

// Tally counts tasks and their cautions. The zero value is empty.
type Tally struct {
	Tasks  int // with at least one caution
	byCode map[string]int
}

// Add counts the cautions of one task.
func (t *Tally) Add(codes []string) {
	if len(codes) == 0 {
		return
	}
	if t.byCode == nil {
		t.byCode = map[string]int{}
	}
	t.Tasks++
	for _, code := range codes {
		t.byCode[code]++
	}
}

// Codes returns the codes that have occurred, sorted.
func (t *Tally) Codes() []string { return slices.Sorted(maps.Keys(t.byCode)) }

// String returns a text such as "2 tasks with cautions", and below it a line for each code.
func (t *Tally) String() string {
	lines := []string{fmt.Sprintf("%d tasks with cautions:", t.Tasks)}
	if t.Tasks == 1 {
		lines[0] = "1 task with cautions:"
	}
	for _, code := range t.Codes() {
		lines = append(lines, fmt.Sprintf("  %d %s: %s", t.byCode[code], code, Text(code, Details{})))
	}
	return strings.Join(lines, "\n")
}
