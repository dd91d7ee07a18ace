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
// api.Condition.
type Condition struct {
	Guard   uint64 // equal for attempts that wait under the same circumstances; 0 if unknown
	GuardIn string // the only namespace on which Guard depends; empty for all of the task
	Channel bool   // the attempt has sent to a channel or closed one
	Closes  bool   // it has closed a full channel
	Room    bool   // it waits for room in a channel
	Sent    bool   // it has sent a message before it waited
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
	Library   bool   // the call is a method of package coord (the library), and not farm.Wait
}

// maxGuardDepth is the number of nested calls that FirstGuard follows.
const maxGuardDepth = 4

// FirstGuard returns the first wait of a cell, or of the function that is called after it, if that
// wait is a Guard. function can be empty.
func FirstGuard(src, function string, scope Scope) (Guard, bool) {
	list := scan(src)
	if function != "" {
		list = append(list, scan(function+"()")...)
	}
	return guardSearch{Scope: scope, private: map[string]bool{}}.firstGuard(list)
}

// guardSearch looks for a guard in a cell or a function.
type guardSearch struct {
	Scope
	private  map[string]bool // names whose values can differ from task to task
	depth    int             // number of calls that lead here
	imported bool            // the task does not run in the scope
}

// firstGuard reads code without branches up to the first call that can wait, and returns its guard.
func (s guardSearch) firstGuard(list []lexeme) (Guard, bool) {
	var openParens []int // positions of open parentheses
	statement := 0       // position of the current statement
	for i := 0; i < len(list); i++ {
		switch kind := list[i].kind; {
		case i == statement && (kind == token.IMPORT || (kind == token.FUNC && kindAt(list, i+1) == token.IDENT)):
			// Skip an import or the declaration of a function.
			i = statementEnd(list, i)
			statement = i + 1
		case kind == token.SEMICOLON:
			if !s.passStatement(list[statement:i]) {
				return Guard{}, false
			}
			statement = i + 1
		case kind == token.LPAREN:
			openParens = append(openParens, i)
		case kind == token.RPAREN && len(openParens) > 0:
			paren := openParens[len(openParens)-1]
			openParens = openParens[:len(openParens)-1]
			callee, plain := calleeBefore(list, paren)
			mayWait := !plain || (len(callee) > 0 && !harmless(callee, s))
			if mayWait {
				return s.guardOf(callee, list[paren+1:i])
			}
		case kind.IsKeyword() && kind != token.VAR && kind != token.RETURN, kind == token.ARROW:
			// A branch, a loop or the like.
			return Guard{}, false
		case (kind == token.LAND || kind == token.LOR) && !insideWait(list, openParens):
			// && and || can skip a call.
			return Guard{}, false
		}
	}
	return Guard{}, false
}

// passStatement marks the names that a statement defines as private, and reports whether the search
// can continue after the statement.
func (s guardSearch) passStatement(statement []lexeme) bool {
	if kindAt(statement, 0) == token.VAR {
		maps.Copy(s.private, identifiers(statement))
	} else if i := slices.IndexFunc(statement, func(l lexeme) bool { return l.kind == token.DEFINE }); i >= 0 {
		maps.Copy(s.private, identifiers(statement[:i]))
	}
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
func calleeBefore(list []lexeme, paren int) (names []string, plain bool) {
	if k := kindAt(list, paren-1); k != token.IDENT {
		return nil, k != token.RPAREN && k != token.RBRACK && k != token.RBRACE
	}
	for ; kindAt(list, paren-1) == token.IDENT && len(names) < maxSelectors; paren -= 2 {
		names = slices.Insert(names, 0, list[paren-1].text)
		if kindAt(list, paren-2) != token.PERIOD {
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
func harmless(callee []string, scope Scope) bool {
	if scope.Import(callee[0]) != nil || scope.Source(callee[0]) != "" {
		return false
	}
	inHarmlessPackage := len(callee) == 2 && slices.Contains(harmlessPackages, callee[0])
	return inHarmlessPackage || slices.Contains(harmlessCalls, strings.Join(callee, "."))
}

// guardOf returns the guard for the first call that can wait.
func (s guardSearch) guardOf(callee []string, arguments []lexeme) (Guard, bool) {
	if len(callee) == 0 || s.private[callee[0]] {
		return Guard{}, false
	}
	text, shared := s.sharedText(arguments)
	if slices.Equal(callee, waitCall) {
		// A private namespace shares nothing, and the task may only read an imported one.
		inSharedNamespace := s.Name() != "" && !s.imported
		return Guard{Namespace: s.Name(), Text: text}, shared && inSharedNamespace
	}
	if imported := s.Import(callee[0]); imported != nil && len(callee) > 1 {
		s.Scope, s.imported = imported, true
		callee = callee[1:]
		// Variables in the arguments belong to the caller's namespace, not to the imported one.
		shared = shared && len(identifiers(arguments)) == 0
	}
	if len(callee) == 1 {
		return s.inFunction(s.Source(callee[0]))
	}
	switch method := callee[len(callee)-1]; {
	case s.Name() == "" || s.HasMethod(method):
		// A private namespace shares nothing, and the user's own method is not the library's.
		return Guard{}, false
	case method == "Take", method == "Receive", method == "Send":
		// Whether these wait does not depend on their arguments.
		return Guard{Namespace: s.Name(), Text: strings.Join(callee, "."), Library: true}, true
	case method == "Acquire":
		return Guard{Namespace: s.Name(), Text: strings.Join(callee, ".") + text, Library: true}, shared
	}
	return Guard{}, false
}

// inFunction continues the search in the source of a called function, whose parameters are private.
func (s guardSearch) inFunction(src string) (Guard, bool) {
	list := scan(src)
	body := slices.IndexFunc(list, func(l lexeme) bool { return l.kind == token.LBRACE })
	if body < 0 || s.depth == maxGuardDepth {
		return Guard{}, false
	}
	s.private = identifiers(list[:body])
	s.depth++
	g, ok := s.firstGuard(list[body+1:])
	g.Text = src + g.Text
	return g, ok
}

// sharedText returns the text of an expression, and whether its value depends only on the
// namespace.
func (s guardSearch) sharedText(list []lexeme) (string, bool) {
	var text strings.Builder
	for i, l := range list {
		text.WriteString(" " + l.kind.String() + l.text)
		isCall := kindAt(list, i+1) == token.LPAREN && l.text != "len" && l.text != "cap"
		if l.kind == token.IDENT && (isCall || s.private[l.text] || s.Import(l.text) != nil) {
			return "", false
		}
	}
	return text.String(), true
}
