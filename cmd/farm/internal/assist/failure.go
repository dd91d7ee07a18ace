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
func (a *Assistant) Failure(ctx context.Context, e *tasks.TaskError, code string) string {
	if e.Kind != "compile" && e.Kind != "not-allowed" {
		return withStack(warning.SinglePanic(e.Error()), e.Stack)
	}
	return annotate(e.Message, func(name string) string {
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
	// 2:5: message, in f 2:5: message
	placedMessage = regexp.MustCompile(`^(?:in (\S+) )?(\d+):(\d+): (.*)`)
	// cell:2, T.M:5
	namedFrame = regexp.MustCompile(`^([^\s:\d][^\s:]*):\d+`)
)

// annotate puts each message of the compiler below its position in the source. find returns
// the source of a declaration, or of the cell for "".
func annotate(msg string, find func(name string) string) string {
	var b strings.Builder
	for line := range strings.SplitSeq(msg, "\n") {
		m := placedMessage.FindStringSubmatch(line)
		switch {
		case m != nil:
			b.WriteString(underline(m[1], find(m[1]), m[2], m[3], m[4]))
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
	last := ""
	for _, frame := range stack {
		m := namedFrame.FindStringSubmatch(frame)
		if m == nil || m[1] == last {
			continue
		}
		last = m[1]
		fmt.Fprintf(&b, "\tin %s\n", frameText(last))
	}
	return b.String()
}

func frameText(frame string) string {
	if frame == "cell" {
		return "the cell"
	}
	return frame
}

// underline shows a line of source, and below it msg at a column. Columns count bytes from
// 1. If the line does not exist, underline returns only the position and msg.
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
	head := text[:min(col-1, len(text))]
	shift := strings.Repeat(" ", min(max(0, col-1-len(text)), 1)) // a position at the end of a line is one column after it
	if utf8.RuneCountInString(head) > maxShownLine/2 {
		runes := []rune(head)
		cut := string(runes[:len(runes)-maxShownLine/2])
		head, text = "…"+head[len(cut):], "…"+text[len(cut):]
	}
	if runes := []rune(text); len(runes) > maxShownLine {
		text = string(runes[:maxShownLine]) + "…"
	}
	under := strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, head)
	where := ""
	if name != "" {
		where = "in " + name + ":\n"
	}
	return fmt.Sprintf("%s%4d | %s\n%s%s%s^ %s\n", where, line, text, gutter, under, shift, msg)
}
