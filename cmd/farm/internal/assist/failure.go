package assist

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"farm/internal/work/warning"
	"farm/tasks"
)

// Failure describes the failure of a cell, with a mark below its position in the source.
func (a *Assistant) Failure(ctx context.Context, taskErr *tasks.TaskError, code string) string {
	if !isCompileFailure(taskErr) {
		return withStack(warning.SinglePanic(taskErr.Error()), taskErr.Stack)
	}
	return annotate(taskErr.Message, func(name string) string {
		if name == "" || name == "cell" {
			return code
		}
		return a.declaration(ctx, name)
	})
}

// declaration returns the source of a declaration, or "" if it is unknown.
func (a *Assistant) declaration(ctx context.Context, name string) string {
	info, err := a.store.show(ctx, a.namespace)
	if err != nil {
		return ""
	}
	for _, d := range info.Declarations {
		if d.Name == name && d.Kind != "import" {
			return d.Source
		}
	}
	return ""
}

// gutter stands at the left of the lines below a line of source.
const gutter = "     | "

// maxShownLine is the largest number of columns that a message shows of a line of source.
const maxShownLine = 160

var (
	// positionedMessage matches "2:5: message" and "in f 2:5: message" from the compiler.
	positionedMessage = regexp.MustCompile(`^(?:in (\S+) )?(\d+):(\d+): (.*)`)
	// namedFrame matches a frame of a stack, such as "cell:2" or "T.M:5", and captures its name.
	namedFrame = regexp.MustCompile(`^([^\s:\d][^\s:]*):\d+`)
)

// annotate puts each message of the compiler below its position in the source. sourceOf returns
// the source of a declaration, or of the cell for "".
func annotate(msg string, sourceOf func(name string) string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(msg, "\n") {
		m := positionedMessage.FindStringSubmatch(line)
		switch {
		case m != nil:
			declaration, lineText, colText, text := m[1], m[2], m[3], m[4]
			b.WriteString(underline(declaration, sourceOf(declaration), lineText, colText, text))
		case strings.HasPrefix(line, "\t"): // continues the previous message
			b.WriteString(gutter + "  " + strings.TrimSpace(line) + "\n")
		default:
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

// withStack adds the functions that a panic has left, innermost first. It omits their line
// numbers, which belong to the prepared code and not to the source.
func withStack(msg string, stack []string) string {
	var b strings.Builder
	b.WriteString(msg + "\n")
	function := ""
	for _, frame := range stack {
		m := namedFrame.FindStringSubmatch(frame)
		if m == nil || m[1] == function {
			continue
		}
		function = m[1]
		fmt.Fprintf(&b, "\tin %s\n", frameText(function))
	}
	return b.String()
}

func frameText(frame string) string {
	if frame == "cell" {
		return "the cell"
	}
	return frame
}

// underline shows a line of src, and below it msg at a column. name is the declaration whose source
// is src, or "" for the cell. Columns count bytes from 1. If the line does not exist, underline
// returns only msg, after its position if it is in a declaration.
func underline(name, src, lineText, colText, msg string) string {
	line, err1 := strconv.Atoi(lineText)
	col, err2 := strconv.Atoi(colText)
	lines := strings.Split(src, "\n")
	if err1 != nil || err2 != nil || line < 1 || col < 1 || line > len(lines) || src == "" {
		if name != "" {
			msg = "in " + name + " " + lineText + ":" + colText + ": " + msg
		}
		return msg + "\n"
	}
	text := strings.TrimRight(lines[line-1], " \t\r")
	beforeMark := text[:min(col-1, len(text))]
	shift := ""
	if col-1 > len(text) { // the mark stands at most one column further than the end of the line
		shift = " "
	}
	// Shorten a long line at both ends, so that the mark stays visible.
	if utf8.RuneCountInString(beforeMark) > maxShownLine/2 {
		runes := []rune(beforeMark)
		cut := string(runes[:len(runes)-maxShownLine/2])
		beforeMark = "…" + beforeMark[len(cut):]
		text = "…" + text[len(cut):]
	}
	if runes := []rune(text); len(runes) > maxShownLine {
		text = string(runes[:maxShownLine]) + "…"
	}
	// The indentation keeps the tabs of the line, so that the mark lines up.
	indent := strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, beforeMark)
	heading := ""
	if name != "" {
		heading = "in " + name + ":\n"
	}
	return fmt.Sprintf("%s%4d | %s\n%s%s%s^ %s\n", heading, line, text, gutter, indent, shift, msg)
}
