package nsimport

import (
	"go/token"
	"slices"
	"strings"
)

// This file guesses which imported namespaces a cell changes. A task that is taken for a writer
// stops the other writers while it runs. Other tasks can overtake a task that is taken for a
// reader, which may then have to run again.

// ListWithWrites is List that also sets Written, if the cell assigns to a variable of the import.
func ListWithWrites(src string) []Spec {
	list := List(src)
	if len(list) == 0 {
		return nil
	}
	written := map[string]bool{}
	for _, a := range sideEffectsOf(scan(src)).assigned {
		// In alias.x = 1, the root is the alias, and the change is inside it.
		written[a.root] = written[a.root] || a.inside
	}
	for i := range list {
		list[i].Written = written[list[i].Alias]
	}
	return list
}

// Members describes the content of a namespace.
type Members struct {
	Variables   map[string]bool
	Sources     map[string][]string // declarations by name; methods by "." and their name
	UsesLibrary bool                // the namespace imports package coord
}

// WrittenByCalls returns the imports in which a cell calls code that seems to change them. The
// callback describes a namespace, and is used once for each namespace in which the cell calls
// anything.
func WrittenByCalls(src string, members func(namespace string) *Members) (namespaces []string) {
	byAlias, checks := map[string]string{}, map[string]*callCheck{}
	for _, spec := range List(src) {
		byAlias[spec.Alias] = spec.Namespace
	}
	for _, c := range sideEffectsOf(scan(src)).calls {
		name := byAlias[c.root]
		if name == "" || c.member == "" {
			continue
		}
		if checks[name] == nil {
			checks[name] = &callCheck{Members: members(name), seen: map[string]bool{}}
		}
		if check := checks[name]; !check.written && check.callWrites(c) {
			check.written = true
			namespaces = append(namespaces, name)
		}
	}
	return namespaces
}

// callCheck examines each function of a namespace at most once.
type callCheck struct {
	*Members
	seen    map[string]bool
	written bool // some call has been found to write
}

// callWrites reports whether a call through the namespace's alias seems to change the namespace.
func (c *callCheck) callWrites(made call) bool {
	switch {
	case !c.Variables[made.member] && c.Sources[made.member] == nil:
		return true // a task that runs earlier may yet declare the member
	case made.method == "":
		return c.writes(made.member)
	}
	return c.writes("." + made.method)
}

// Methods that change their receiver: those of package coord, and the beginnings of names in the
// standard library.
var (
	libraryWriters  = []string{"Put", "Take", "Send", "Receive", "Close", "Arrive", "Acquire", "Release", "Add", "Done"}
	standardWriters = []string{"Write", "Set", "Reset", "Push", "Insert", "Remove", "Store"}
)

// writes reports whether a function or method, named as in Members.Sources, seems to change the
// namespace.
func (c *callCheck) writes(name string) bool {
	if c.seen[name] {
		return false
	}
	c.seen[name] = true
	method, isMethod := strings.CutPrefix(name, ".")
	switch {
	case isMethod && c.UsesLibrary && slices.Contains(libraryWriters, method):
		return true
	case isMethod && c.Sources[name] == nil:
		return slices.ContainsFunc(standardWriters, func(prefix string) bool { return strings.HasPrefix(method, prefix) })
	}
	return slices.ContainsFunc(c.Sources[name], c.bodyWrites)
}

// bodyWrites reports whether the function in src assigns to a variable of the namespace or into a
// parameter, or calls a function or method that writes.
func (c *callCheck) bodyWrites(src string) bool {
	list := scan(src)
	body := slices.IndexFunc(list, func(l lexeme) bool { return l.kind == token.LBRACE })
	if body < 0 || list[0].kind != token.FUNC {
		return false
	}
	parameters := identifiers(list[:body])
	effects := sideEffectsOf(list[body:])
	isGlobal := func(name string) bool { return c.Variables[name] && !effects.locals[name] && !parameters[name] }
	assignmentWrites := func(a assignment) bool { return isGlobal(a.root) || (a.inside && parameters[a.root]) }
	callWrites := func(made call) bool {
		if made.member == "" { // a function
			return c.writes(made.root)
		}
		return (isGlobal(made.root) || parameters[made.root]) && c.writes("."+made.lastName())
	}
	return slices.ContainsFunc(effects.assigned, assignmentWrites) || slices.ContainsFunc(effects.calls, callWrites)
}

// sideEffects has the assignments and calls of some code. A local variable that refers to another
// variable is replaced by that one.
type sideEffects struct {
	assigned []assignment
	calls    []call
	locals   map[string]bool
}

// assignment is the change of a variable, or of something inside it.
type assignment struct {
	root   string // name of the variable
	inside bool   // a field, an element or the target of a pointer changes
}

// call is "root()", "root.member()" or "root.member….method()". It also describes an operand with
// these selectors that is not called.
type call struct{ root, member, method string }

func (c call) lastName() string {
	if c.method != "" {
		return c.method
	}
	return c.member
}

var changingBuiltins = map[string]bool{"delete": true, "clear": true, "copy": true}

// sideEffectsOf finds the assignments and calls in a list of tokens. It visits each operand, which
// is a name with its selectors and indexes, and decides by the tokens around it.
func sideEffectsOf(list []lexeme) sideEffects {
	effects := sideEffects{locals: map[string]bool{}}
	closing := closingBrackets(list)
	origins := map[string]call{} // after "x := a.b", the local x refers to a.b
	var pending []assignment     // operands before a comma
	nextOperand := -1            // position of the operand that follows them, or -1
	for i, l := range list {
		before := kindAt(list, i-1)
		if l.kind != token.IDENT || before == token.PERIOD {
			continue
		}
		path, end := operandAt(list, closing, i, call{root: l.text})
		// The operand has a selector or an index, or follows a "*".
		inside := end > i+1 || before == token.MUL
		changedByBuiltin := before == token.LPAREN && i >= 2 && changingBuiltins[list[i-2].text]
		if origin, refers := origins[l.text]; refers && (inside || changedByBuiltin) {
			path, _ = operandAt(list, closing, i, origin)
		}
		// Unless this operand continues a list such as "a, *b", a new list begins.
		continuesList := i == nextOperand || (before == token.MUL && i == nextOperand+1)
		if !continuesList {
			pending = pending[:0]
		}
		pending = append(pending, assignment{root: path.root, inside: inside})
		nextOperand = -1
		switch after := kindAt(list, end); {
		case after == token.LPAREN:
			effects.calls = append(effects.calls, path)
		case changedByBuiltin:
			effects.assigned = append(effects.assigned, assignment{root: path.root, inside: true})
		case before == token.VAR:
			effects.locals[l.text] = true
		case after == token.COMMA:
			nextOperand = end + 1
		case assigns(after):
			effects.assigned = append(effects.assigned, pending...)
		case after == token.DEFINE:
			origin, refers := originAt(list, closing, end+1, origins)
			for _, a := range pending {
				effects.locals[a.root] = true
				delete(origins, a.root)
				if refers {
					origins[a.root] = origin
				}
			}
		}
	}
	return effects
}

// operandAt follows the selectors and indexes after the identifier at position i. It returns path
// with these selectors, and the position after them.
func operandAt(list []lexeme, closing map[int]int, i int, path call) (_ call, end int) {
	for end = i + 1; ; {
		switch k := kindAt(list, end); {
		case k == token.LBRACK && closing[end] > 0:
			end = closing[end] + 1
		case k != token.PERIOD || kindAt(list, end+1) != token.IDENT:
			return path, end
		case path.member == "":
			path.member = list[end+1].text
			end += 2
		default:
			path.method = list[end+1].text
			end += 2
		}
	}
}

// originAt returns the variable of which the expression at position i is a part, if there is one.
func originAt(list []lexeme, closing map[int]int, i int, origins map[string]call) (call, bool) {
	if k := kindAt(list, i); k == token.AND || k == token.RANGE {
		i++
	}
	if kindAt(list, i) != token.IDENT {
		return call{}, false
	}
	start, known := origins[list[i].text]
	if !known {
		start.root = list[i].text
	}
	path, end := operandAt(list, closing, i, start)
	return path, kindAt(list, end) != token.LPAREN
}

// assigns reports whether a token is =, ++, -- or an operator such as +=.
func assigns(k token.Token) bool {
	return k == token.ASSIGN || k == token.INC || k == token.DEC || (k >= token.ADD_ASSIGN && k <= token.AND_NOT_ASSIGN)
}
