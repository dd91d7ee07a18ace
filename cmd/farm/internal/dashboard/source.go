package dashboard

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"farm/tasks"
)

// sourceLine is a line of a cell. Marked is the word at which its first error is.
type sourceLine struct {
	Before, Marked, After string
	Errors                []string
	Offset                int // position of Marked in the cell, in the UTF-16 units of a browser
}

// markSource splits a cell into lines, and attaches the messages that begin with LINE:COLUMN,
// or a panic whose stack has such a position.
func markSource(source string, failure *tasks.TaskError) (lines []sourceLine) {
	offset := 0
	for text := range strings.Lines(source) {
		lines = append(lines, sourceLine{Before: strings.TrimRight(text, "\r\n"), Offset: offset})
		offset += utf16Length(text)
	}
	if failure == nil || len(lines) == 0 {
		return lines
	}
	messages := clip(failure.Message, maxMessage)
	if i := slices.IndexFunc(failure.Stack, func(frame string) bool { return strings.HasPrefix(frame, "cell:") }); i >= 0 {
		messages = failure.Stack[i] + ": " + firstLine(failure.Error())
	}
	for message := range strings.Lines(messages) {
		var line, column int
		if _, err := fmt.Sscanf(strings.TrimPrefix(message, "cell:"), "%d:%d:", &line, &column); err != nil || line < 1 || column < 1 {
			continue
		}
		if line > len(lines) { // something is missing at the end
			line, column = len(lines), len(source)+1 // mark limits the column to the line
		}
		_, text, _ := strings.Cut(message, ": ")
		lines[line-1].mark(column-1, strings.TrimSpace(text))
	}
	return lines
}

// mark adds an error at a byte offset of the line. The first error splits the line, which is all in
// Before until then, around the word or character at that offset.
func (l *sourceLine) mark(at int, message string) {
	l.Errors = append(l.Errors, message)
	if len(l.Errors) > 1 {
		return
	}
	at = min(at, len(l.Before))
	rest := l.Before[at:]
	isWordRune := func(r rune) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }
	wordLen := len(rest) - len(strings.TrimLeftFunc(rest, isWordRune))
	if wordLen == 0 {
		_, wordLen = utf8.DecodeRuneInString(rest)
	}
	l.Before, l.Marked, l.After = l.Before[:at], rest[:wordLen], rest[wordLen:]
	l.Offset += utf16Length(l.Before)
}

func utf16Length(text string) int { return len(utf16.Encode([]rune(text))) }
