package taskindex

import (
	"strconv"
	"strings"
	"unicode"

	"farm/internal/base/text"
	"farm/internal/work/warning"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// A cause is the text with which a task records why an attempt has failed. To group failures, the
// index generalizes causes: 'error: order 17 of "ann" is late' becomes 'error: order # of # is
// late'. The parts that "#" replaces are called details.

// maxGeneralBytes is the greatest length of a result of generalize.
const maxGeneralBytes = 120

// splitCause splits an element of record.Task.Causes into the number of the attempt and the text.
// The scheduler may have cut the text in the middle of a character.
func splitCause(stored string) (attempt uint32, cause string) {
	attempt, cause = warning.SplitCause(stored)
	return attempt, strings.ToValidUTF8(cause, "")
}

// lastCause returns the reason why a task failed, in the form "kind: message".
func lastCause(t *record.Task) string {
	if len(t.Causes) == 0 {
		return ""
	}
	_, cause := splitCause(t.Causes[len(t.Causes)-1])
	if t.LostTooOften() {
		return "lost: " + cause
	}
	if t.State == record.Failed && warning.HasStandardError(cause) {
		// The stored cause has only the beginning of standard error, and the last line usually
		// tells more.
		if _, last := warning.SplitStandardError(apiconv.Task(t).Error.GetMessage()); last != "" {
			return firstLine(cause) + " " + text.Clip(last, record.MaxCauseBytes)
		}
	}
	return cause
}

// generalize removes the details from a cause that usually differ between tasks with the same
// problem. It keeps the beginning of the first line, and writes "#" for quoted text and for each
// word with a digit. Generalizing the result again does not change it.
func generalize(cause string) string {
	cause = firstLine(cause)
	var out []byte
	for cause != "" && len(out) < maxGeneralBytes {
		part, detail := nextToken(cause)
		cause = cause[len(part):]
		if detail {
			part = "#"
		}
		out = append(out, part...)
	}
	return strings.TrimSpace(strings.ToValidUTF8(string(out[:min(len(out), maxGeneralBytes)]), ""))
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return strings.TrimSpace(line)
}

// matchesCause reports whether the first line of a cause equals a pattern, in which "#" stands for
// any detail.
func matchesCause(pattern, cause string) bool {
	for cause = firstLine(cause); pattern != "" && cause != ""; {
		want, _ := nextToken(pattern)
		part, detail := nextToken(cause)
		matches := want == part || (want == "#" && detail)
		if !matches {
			return false
		}
		pattern, cause = pattern[len(want):], cause[len(part):]
	}
	return pattern == cause
}

// nextToken is like nextWord, but joins details that have a dot between them, as in 1.5s or
// 10.0.0.1.
func nextToken(s string) (part string, detail bool) {
	part, detail = nextWord(s)
	for detail && len(part)+1 < len(s) && s[len(part)] == '.' {
		next, nextIsDetail := nextWord(s[len(part)+1:])
		if !nextIsDetail {
			break
		}
		part = s[:len(part)+1+len(next)]
	}
	return part, detail
}

// nextWord returns the quoted text, word or other character with which s begins. detail is true for
// quoted text and for a word with a digit.
func nextWord(s string) (part string, detail bool) {
	if s[0] == '"' {
		if quoted, err := strconv.QuotedPrefix(s); err == nil {
			return quoted, true
		}
		return s, true // the end was cut off
	}
	inWord := true // all runes so far belong to a word
	for i, r := range s {
		isWordRune := unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' || r == '-'
		if i > 0 && !(inWord && isWordRune) {
			return s[:i], detail
		}
		inWord = isWordRune
		detail = detail || unicode.IsDigit(r)
	}
	return s, detail
}
