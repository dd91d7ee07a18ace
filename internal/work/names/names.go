// Package names defines which names and IDs farm accepts, and explains why it refuses the others.
// It also forms the IDs of tokens.
//
// The scheduler applies these rules, so a wider rule needs a new feature level.
package names

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"
)

// MaxBytes is the greatest length of a name or ID.
const MaxBytes = 128

// Rule describes a set of valid names. Each begins with an ASCII letter, a digit or '_'.
type Rule struct {
	marks    string // characters that are also valid after the first one
	maxBytes int
}

var (
	// Name is the rule for namespaces, queues, handlers, workers and nodes.
	Name = Rule{marks: ".-", maxBytes: MaxBytes}
	// ID is the rule for the IDs that users give to tasks and jobs. It lacks '/', which marks the
	// IDs that farm derives.
	ID = Rule{marks: ".-:@", maxBytes: MaxBytes}
)

// UpTo returns the rule with another greatest length.
func (r Rule) UpTo(bytes int) Rule { return Rule{marks: r.marks, maxBytes: bytes} }

// Valid reports whether s follows the rule.
func (r Rule) Valid(s string) bool { return s != "" && len(s) <= r.maxBytes && r.firstInvalid(s) < 0 }

// firstInvalid returns the index of the first byte that breaks the rule, or -1.
func (r Rule) firstInvalid(s string) int {
	for i := range len(s) {
		c := s[i]
		mayBegin := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_'
		if !mayBegin && (i == 0 || strings.IndexByte(r.marks, c) < 0) {
			return i
		}
	}
	return -1
}

// Check returns an error with the value, its fault and the rule, unless s is valid. noun is the
// meaning of s, such as "queue name".
func (r Rule) Check(noun, s string) error {
	if r.Valid(s) {
		return nil
	}
	marks := "'_'"
	for i, c := range r.marks {
		separator := ", "
		if i == len(r.marks)-1 {
			separator = " and "
		}
		marks += fmt.Sprintf("%s%q", separator, c)
	}
	return fmt.Errorf("the %s %s %s: use 1 to %d ASCII letters, digits, %s, and begin with a letter, a digit or '_'",
		noun, Quote(s), r.fault(s), r.maxBytes, marks)
}

// fault describes how an invalid name breaks the rule.
func (r Rule) fault(s string) string {
	i := r.firstInvalid(s)
	c, _ := utf8.DecodeRuneInString(s[max(i, 0):])
	switch {
	case s == "":
		return "is empty"
	case i == 0:
		return fmt.Sprintf("begins with %q", c)
	case i > 0:
		return fmt.Sprintf("contains %q", c)
	}
	return fmt.Sprintf("has %d characters", len(s))
}

// maxQuoted is the number of characters that a message shows of a value.
const maxQuoted = 60

// Quote returns a value in quotation marks for a message. It shortens a long value visibly.
func Quote(s string) string {
	if utf8.RuneCountInString(s) > maxQuoted {
		return fmt.Sprintf("%.*q…", maxQuoted, s)
	}
	return fmt.Sprintf("%q", s)
}

// BeginSuffix is the end of each BeginID.
const BeginSuffix = ".begin"

// BeginID returns the ID of the task that prepares the fold of a job, which merges its results: the
// task gives the fold fresh variables.
func BeginID(job string) string { return job + BeginSuffix }

// JobUploader returns the name under which the farm counts the uploads for a job. The ID of a job
// need not be a valid name.
func JobUploader(job string) string { return fmt.Sprintf("job-%x", sha256.Sum256([]byte(job))) }
