// Package caution has the codes and the texts of the facts that speak against the retry of a failed
// or cancelled task. scheduler.State.Cautions derives them. None of them changes what a retry does.
package caution

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The codes. Scripts read them, so they never change.
const (
	Seen        = "seen"
	Unique      = "unique"
	Early       = "early"
	Late        = "late"
	Once        = "once"
	NoNamespace = "no-namespace"
	Refused     = "refused"
)

var texts = map[string]string{
	Seen:        "its client may have seen the failure and repeated the work",
	Unique:      "it has a unique key, so the work may have been submitted again",
	Early:       "a retry starts it at once, before its start time",
	Late:        "a retry starts it after its deadline",
	Once:        "it was meant to run at most once",
	NoNamespace: "its namespace does not exist, and a retry creates it",
	Refused:     "farm refuses to retry it",
}

// Text returns the clause about one task for a code. An unknown code of a later release is its own
// text. refusal is the reason for the code Refused, or empty.
func Text(code, refusal string) string {
	text, known := texts[code]
	switch {
	case !known:
		return code
	case code == Refused && refusal != "":
		return text + ": " + refusal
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

// String returns a text such as "2 tasks with cautions", and below it a line for each code.
func (t *Tally) String() string {
	lines := []string{fmt.Sprintf("%d tasks with cautions:", t.Tasks)}
	if t.Tasks == 1 {
		lines[0] = "1 task with cautions:"
	}
	for _, code := range slices.Sorted(maps.Keys(t.byCode)) {
		lines = append(lines, fmt.Sprintf("  %d %s: %s", t.byCode[code], code, Text(code, "")))
	}
	return strings.Join(lines, "\n")
}
