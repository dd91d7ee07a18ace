package argv

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Shell is the program that runs scripts.
const Shell = "/bin/sh"

// shellArgs returns the arguments that run a script. The values are further arguments, which the
// script reads through variables, so the shell never parses one.
func shellArgs(words []word) []string {
	var values []string
	var script strings.Builder
	body := render(words, func(value string, at place) string {
		values = append(values, value)
		n := strconv.Itoa(len(values))
		script.WriteString("farm_" + n + "=${" + n + "}; ")
		switch variable := "${farm_" + n + "}"; at {
		case bare:
			return `"` + variable + `"`
		case inSingle:
			return `'"` + variable + `"'`
		default:
			return variable
		}
	})
	if len(values) == 0 {
		return []string{Shell, "-c", body}
	}
	return append([]string{Shell, "-c", script.String() + "set --; " + body, "sh"}, values...)
}

// scriptWithValues returns the script for people to read, with each value quoted in its place.
func scriptWithValues(words []word) string {
	return render(words, func(value string, at place) string {
		switch at {
		case bare:
			return singleQuoted(value)
		case inSingle:
			return strings.ReplaceAll(value, "'", `'\''`)
		case inDouble:
			return `"` + singleQuoted(value) + `"`
		default:
			return value
		}
	})
}

func render(words []word, write func(value string, at place) string) string {
	var b strings.Builder
	for _, w := range words {
		if !w.isValue {
			b.WriteString(w.text)
		}
		for i, value := range w.values {
			if i > 0 {
				b.WriteByte(' ')
			}
			b.WriteString(write(value, w.place))
		}
	}
	return b.String()
}

// place is a construct of the shell's language in which a value can stand.
type place uint8

const (
	bare place = iota
	inSingle
	inDouble
	inArithmetic // $((…))
	inParameter  // ${…}
	inBackquotes
	inComment
)

// locate sets the place of each value in a script. It returns an error for a value that might not stay
// text in its place.
func locate(words []word) error {
	var script strings.Builder
	var values []*word
	for i := range words {
		if w := &words[i]; w.isValue {
			values = append(values, w)
			script.WriteByte(valueMark)
		} else {
			script.WriteString(w.text)
		}
	}
	s := scanner{rest: script.String(), open: []construct{{}}, wordStart: true}
	for _, w := range values {
		for s.rest[0] != valueMark {
			s.step()
		}
		if where := s.refusal(w); where != "" {
			return fmt.Errorf("the shell cannot keep %s as text %s; assign it to a variable at the start, as in v=%s; and use \"$v\"", w.text, where, w.text)
		}
		w.place = s.top().place
		s.rest, s.wordStart = s.rest[1:], false
	}
	return nil
}

// valueMark stands for a value in a script. No argument contains this byte.
const valueMark = 0

// construct is a part of a script that has begun and not ended.
type construct struct {
	place  place
	parens int // open parentheses in it
}

// scanner follows the quotes and substitutions of a script.
type scanner struct {
	rest      string
	open      []construct // the first is the script itself; a later one with the place bare is $(…)
	wordStart bool        // the next byte would begin a word
	document  bool        // a here-document begins on the next line
	lost      string      // why the places of the remaining values are uncertain
}

func (s *scanner) top() *construct { return &s.open[len(s.open)-1] }
func (s *scanner) push(p place)    { s.open = append(s.open, construct{place: p}) }
func (s *scanner) pop()            { s.open = s.open[:len(s.open)-1] }

func (s *scanner) within(p place) bool {
	return slices.ContainsFunc(s.open, func(c construct) bool { return c.place == p })
}

// take skips a prefix, and reports whether it was there.
func (s *scanner) take(prefix string) (ok bool) {
	s.rest, ok = strings.CutPrefix(s.rest, prefix)
	return ok
}

// refusal describes the present place if w cannot stand there.
func (s *scanner) refusal(w *word) string {
	switch {
	case s.lost != "":
		return s.lost
	case s.within(inParameter):
		return "inside ${…}"
	case s.within(inBackquotes):
		return "between backquotes, unlike in $(…)"
	case s.within(inComment):
		return "in a comment"
	case s.within(inArithmetic):
		for _, v := range w.values {
			if !isNumber(strings.TrimPrefix(v, "-")) {
				return fmt.Sprintf("in arithmetic, because %.64q is not a whole number", v)
			}
		}
	}
	return ""
}

// step skips at least one byte, and never a valueMark.
func (s *scanner) step() {
	at, start := s.top().place, s.wordStart
	s.wordStart = false
	switch {
	case at == inSingle:
		if s.rest[0] == '\'' {
			s.pop()
		}
	case at == inComment:
		if s.rest[0] == '\n' {
			s.pop()
			return
		}
	case s.take("\\\n"):
		s.wordStart = start
		if !start {
			s.lost = "after a word that continues on the next line"
		}
		return
	case s.take(`\`):
		if s.rest[0] == valueMark {
			s.lost = "after a backslash"
			return
		}
	case at == inBackquotes:
		if s.rest[0] == '`' {
			s.pop()
		}
	case s.substitution(at):
		return
	case at == inDouble:
		if s.rest[0] == '"' {
			s.pop()
		}
	case at == bare:
		s.command(start)
		return
	default:
		s.expression(at)
	}
	s.rest = s.rest[1:]
}

// substitution skips the start of a substitution, and reports whether there was one.
func (s *scanner) substitution(at place) bool {
	switch {
	case s.take("`"):
		s.push(inBackquotes)
	case !s.take("$"):
		return false
	case s.take("(("):
		s.push(inArithmetic)
		s.top().parens = 1
	case s.take("("):
		s.push(bare)
		s.wordStart = true
	case s.take("{"):
		s.push(inParameter)
	case s.take("$"):
	case s.rest[0] == valueMark:
		s.lost = `after $ (write \$ for a dollar sign)`
	case s.rest[0] == '[' || s.rest[0] == '\'' && at != inDouble: // shells differ in these
		s.lost = "after $" + s.rest[:1]
	}
	return true
}

// expression looks at the next byte of ${…} or $((…)).
func (s *scanner) expression(at place) {
	switch c := s.rest[0]; {
	case c == '\'' || c == '"' && at == inArithmetic:
		s.lost = "after quotes inside ${…} or $((…))"
	case c == '"':
		s.push(inDouble)
	case at == inParameter && c == '}', at == inArithmetic && c == ')' && s.top().parens == 0:
		s.pop()
	case at == inArithmetic && c == '(':
		s.top().parens++
	case at == inArithmetic && c == ')':
		s.top().parens--
	}
}

// command skips at least one byte outside quotes. start is true if that byte begins a word.
func (s *scanner) command(start bool) {
	nested := len(s.open) > 1
	switch c := s.rest[0]; {
	case c == '\'':
		s.push(inSingle)
	case c == '"':
		s.push(inDouble)
	case c == '#' && start:
		s.push(inComment)
	case s.take("<<<"):
		s.wordStart = true
		return
	case strings.HasPrefix(s.rest, "<<"):
		s.document = true
	case c == '\n' && s.document:
		s.lost = "in or after a here-document"
	case s.take("(("): // arithmetic in bash
		s.push(inArithmetic)
		s.top().parens = 1
		return
	case c == '(':
		s.top().parens++
	case c == ')' && s.top().parens > 0:
		s.top().parens--
	case c == ')' && nested:
		s.pop()
		s.rest = s.rest[1:]
		return
	case start && nested && (strings.HasPrefix(s.rest, "case ") || strings.HasPrefix(s.rest, "case\t")): // its patterns end with ")"
		s.lost = "after case inside $(…)"
	}
	s.wordStart = strings.IndexByte(" \t\n;&|()<>", s.rest[0]) >= 0
	s.rest = s.rest[1:]
}
