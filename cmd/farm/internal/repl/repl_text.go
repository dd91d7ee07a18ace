package repl

import (
	"fmt"
	"go/scanner"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"farm/namespace"
)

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

// replCompletions returns the proposals for the last word of head, and the position at which
// the word begins. They are commands, members of the value before a dot, or names: of Go,
// of the namespace, and from before, the earlier lines of the cell.
func replCompletions(head, before string, names *namespace.Names) (start int, found []string) {
	start = strings.LastIndexFunc(head, func(r rune) bool {
		return r != '_' && r != '.' && !unicode.IsLetter(r) && !unicode.IsDigit(r)
	}) + 1
	if strings.HasPrefix(head, ":") && before == "" && start <= 1 {
		var all []string
		for _, c := range replCommands {
			name := c.name
			if c.arg != "" {
				name += " "
			}
			all = append(all, name)
		}
		return 0, withPrefix(append(all, ":help"), head)
	}
	word := head[start:]
	if dot := strings.LastIndexByte(word, '.'); dot >= 0 {
		if names == nil {
			return start, nil
		}
		return start + dot + 1, withPrefix(names.Members(word[:dot]), word[dot+1:])
	}
	if word == "" {
		return start, nil
	}
	all := map[string]bool{}
	for _, name := range slices.Concat(types.Universe.Names(), keywords(), identifiers(before)) {
		all[name] = true
	}
	if names != nil {
		for _, name := range names.Top() {
			all[name] = true
		}
	}
	return start, withPrefix(slices.Collect(maps.Keys(all)), word)
}

// withPrefix returns the elements of list with this prefix, sorted.
func withPrefix(list []string, prefix string) []string {
	var out []string
	for _, s := range list {
		if strings.HasPrefix(s, prefix) {
			out = append(out, s)
		}
	}
	slices.Sort(out)
	return out
}

func keywords() []string {
	var out []string
	for t := token.BREAK; t <= token.VAR; t++ {
		out = append(out, t.String())
	}
	return out
}

// identifiers returns the identifiers in Go source.
func identifiers(src string) []string {
	var out []string
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(src)), []byte(src), func(token.Position, string) {}, 0)
	for {
		_, tok, lit := s.Scan()
		switch tok {
		case token.EOF:
			return out
		case token.IDENT:
			out = append(out, lit)
		}
	}
}
