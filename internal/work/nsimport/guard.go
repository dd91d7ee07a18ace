package nsimport

import (
	"go/token"
	"maps"
	"slices"
	"strings"
)

// Many tasks can wait for the same thing, such as a value in an empty channel. If one of them has
// to wait, running the others is useless. This file recognizes such tasks by the first wait in
// their code, the guard. For example, all cells in one namespace that begin with "farm.Wait(ready)"
// have the same guard. The search gives up at any branch or assignment before the wait.

// Condition describes what a task waits for, and how it has used channels. It has the fields of
// api.Condition, which explains them.
type Condition struct {
	Guard                       uint64
	GuardIn                     string
	Channel, Closes, Room, Sent bool
}

// Scope is a namespace as code in it sees it.
type Scope interface {
	// Name is empty for a private namespace.
	Name() string
	// Source returns the source of a function, or "".
	Source(function string) string
	// HasMethod reports whether a type of the namespace has a method with this name.
	HasMethod(name string) bool
	// Import returns the namespace that an alias stands for, or nil.
	Import(alias string) Scope
}

// Guard is a wait that code reaches whatever its variables hold, and whose outcome depends only on
// one namespace. So all tasks with the same Guard have to wait, or none.
type Guard struct {
	Namespace string
	Text      string // the call, and the functions that lead to it
	Library   bool   // the call is a method of the library, and not farm.Wait
}

// maxGuardDepth is the number of nested calls that FirstGuard follows.
const maxGuardDepth = 4

// FirstGuard returns the first wait of a cell, or of the function that is called after it, if that
// wait is a Guard. function can be empty.
func FirstGuard(src, function string, s Scope) (Guard, bool) {
	list := scan(src)
	if function != "" {
		list = append(list, scan(function+"()")...)
	}
	return search{Scope: s, private: map[string]bool{}}.first(list)
}

// search looks for a guard in a cell or a function.
type search struct {
	Scope
	private  map[string]bool // names whose values can differ from task to task
	depth    int             // number of calls that lead here
	imported bool            // the task does not run in the scope
}

// first reads code without branches up to the first call that can wait, and returns its guard.
func (s search) first(list []lexeme) (Guard, bool) {
	var open []int // positions of open parentheses
	statement := 0 // position of the current statement
	for i := 0; i < len(list); i++ {
		switch k := list[i].kind; {
		case i == statement && (k == token.IMPORT || k == token.FUNC && kindAt(list, i+1) == token.IDENT):
			// Skip an import or the declaration of a function.
			i = statementEnd(list, i)
			statement = i + 1
		case k == token.SEMICOLON:
			if !s.pass(list[statement:i]) {
				return Guard{}, false
			}
			statement = i + 1
		case k == token.LPAREN:
			open = append(open, i)
		case k == token.RPAREN && len(open) > 0:
			at := open[len(open)-1]
			open = open[:len(open)-1]
			// A call that may wait.
			if callee, plain := calleeBefore(list, at); !plain || len(callee) > 0 && !harmless(callee, s) {
				return s.guardOf(callee, list[at+1:i])
			}
		case k.IsKeyword() && k != token.VAR && k != token.RETURN, k == token.ARROW:
			// A branch, a loop or the like.
			return Guard{}, false
		case (k == token.LAND || k == token.LOR) && !insideWait(list, open):
			// && and || can skip a call.
			return Guard{}, false
		}
	}
	return Guard{}, false
}

// pass marks the names that a statement defines as private, and reports whether the search can
// continue after the statement.
func (s search) pass(statement []lexeme) bool {
	defines := slices.IndexFunc(statement, func(l lexeme) bool { return l.kind == token.DEFINE })
	if kindAt(statement, 0) == token.VAR {
		defines = len(statement)
	}
	maps.Copy(s.private, identifiers(statement[:max(defines, 0)]))
	return !slices.ContainsFunc(statement, func(l lexeme) bool { return assigns(l.kind) || l.kind == token.RETURN })
}

// statementEnd returns the position of the semicolon that ends the statement at position i.
func statementEnd(list []lexeme, i int) int {
	for depth := 0; i < len(list) && (depth > 0 || list[i].kind != token.SEMICOLON); i++ {
		switch list[i].kind {
		case token.LPAREN, token.LBRACE:
			depth++
		case token.RPAREN, token.RBRACE:
			depth--
		}
	}
	return i
}

// insideWait reports whether the outermost of the open parentheses belongs to farm.Wait.
func insideWait(list []lexeme, open []int) bool {
	if len(open) == 0 {
		return false
	}
	callee, _ := calleeBefore(list, open[0])
	return slices.Equal(callee, waitCall)
}

const farmPackage, waitFunction = "farm", "Wait"

var waitCall = []string{farmPackage, waitFunction}

// maxSelectors is the greatest number of names in the callee of a guard.
const maxSelectors = 8

// calleeBefore returns the names in "a.b.c(" for the parenthesis at a position, and none if it only
// groups. plain is false if the callee is not such a list of names, as in "f()(" or "a[i](".
func calleeBefore(list []lexeme, at int) (names []string, plain bool) {
	if k := kindAt(list, at-1); k != token.IDENT {
		return nil, k != token.RPAREN && k != token.RBRACK && k != token.RBRACE
	}
	for ; kindAt(list, at-1) == token.IDENT && len(names) < maxSelectors; at -= 2 {
		names = slices.Insert(names, 0, list[at-1].text)
		if kindAt(list, at-2) != token.PERIOD {
			return names, true
		}
	}
	return nil, false
}

// Calls that neither wait nor change a variable: functions, and packages.
var (
	harmlessCalls    = []string{"len", "cap", "append", "make", "min", "max", "int", "int64", "float64", "string", "print", "println", "farm.Arg", "farm.TaskID", "farm.Logf", "fmt.Print", "fmt.Printf", "fmt.Println", "fmt.Sprint", "fmt.Sprintf"}
	harmlessPackages = []string{"time", "strconv", "strings", "math"}
)

// harmless reports whether a call neither waits nor changes a variable. A name that the namespace
// declares or imports is never harmless.
func harmless(callee []string, s Scope) bool {
	if s.Import(callee[0]) != nil || s.Source(callee[0]) != "" {
		return false
	}
	return slices.Contains(harmlessCalls, strings.Join(callee, ".")) || len(callee) == 2 && slices.Contains(harmlessPackages, callee[0])
}

// guardOf returns the guard for the first call that can wait.
func (s search) guardOf(callee []string, arguments []lexeme) (Guard, bool) {
	if len(callee) == 0 || s.private[callee[0]] {
		return Guard{}, false
	}
	text, shared := s.sharedText(arguments)
	if slices.Equal(callee, waitCall) {
		return Guard{Namespace: s.Name(), Text: text}, shared && !s.imported && s.Name() != "" // the task may only read an import
	}
	if imported := s.Import(callee[0]); imported != nil && len(callee) > 1 {
		s.Scope, s.imported, callee = imported, true, callee[1:]
		// Variables in the arguments belong to the caller's namespace, not to the imported one.
		shared = shared && len(identifiers(arguments)) == 0
	}
	if len(callee) == 1 {
		return s.inFunction(s.Source(callee[0]))
	}
	switch method := callee[len(callee)-1]; {
	case s.Name() == "" || s.HasMethod(method):
		// A private namespace shares nothing, and the user's own method is not the library's.
	case method == "Take", method == "Receive", method == "Send":
		// Whether these wait does not depend on their arguments.
		return Guard{s.Name(), strings.Join(callee, "."), true}, true
	case method == "Acquire":
		return Guard{s.Name(), strings.Join(callee, ".") + text, true}, shared
	}
	return Guard{}, false
}

// inFunction continues the search in the source of a called function, whose parameters are private.
func (s search) inFunction(src string) (Guard, bool) {
	list := scan(src)
	body := slices.IndexFunc(list, func(l lexeme) bool { return l.kind == token.LBRACE })
	if body < 0 || s.depth == maxGuardDepth {
		return Guard{}, false
	}
	s.private, s.depth = identifiers(list[:body]), s.depth+1
	g, ok := s.first(list[body+1:])
	g.Text = src + g.Text
	return g, ok
}

// sharedText returns the text of an expression, and whether its value depends only on the
// namespace.
func (s search) sharedText(list []lexeme) (string, bool) {
	var text strings.Builder
	for i, l := range list {
		text.WriteString(" " + l.kind.String() + l.text)
		call := kindAt(list, i+1) == token.LPAREN && l.text != "len" && l.text != "cap"
		if l.kind == token.IDENT && (call || s.private[l.text] || s.Import(l.text) != nil) {
			return "", false
		}
	}
	return text.String(), true
}
