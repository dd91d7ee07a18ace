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
	UsesLibrary bool
}

// WrittenByCalls returns the imports in which a cell calls code that seems to change them. The
// callback describes a namespace, and is used once for each namespace in which the cell calls
// anything.
func WrittenByCalls(src string, members func(namespace string) *Members) (namespaces []string) {
	names, checks := map[string]string{}, map[string]*callCheck{}
	for _, im := range List(src) {
		names[im.Alias] = im.Namespace
	}
	for _, c := range sideEffectsOf(scan(src)).calls {
		name := names[c.root]
		if name == "" || c.member == "" {
			continue
		}
		if checks[name] == nil {
			checks[name] = &callCheck{Members: members(name), seen: map[string]bool{}}
		}
		k := checks[name]
		// A task that runs earlier may yet declare the member.
		unknown := !k.Variables[c.member] && k.Sources[c.member] == nil
		if !k.written && (unknown || c.method == "" && k.writes(c.member) || c.method != "" && k.writes("."+c.method)) {
			k.written, namespaces = true, append(namespaces, name)
		}
	}
	return namespaces
}

// callCheck examines each function of a namespace at most once.
type callCheck struct {
	*Members
	seen    map[string]bool
	written bool
}

// Methods that change their receiver: those of the library, and beginnings of names in the standard
// library.
var (
	libraryWriters  = []string{"Put", "Take", "Send", "Receive", "Close", "Arrive", "Acquire", "Release", "Add", "Done"}
	standardWriters = []string{"Write", "Set", "Reset", "Push", "Insert", "Remove", "Store"}
)

// writes reports whether a function or method, named as in Members.Sources, seems to change the
// namespace.
func (k *callCheck) writes(name string) bool {
	if k.seen[name] {
		return false
	}
	k.seen[name] = true
	method, isMethod := strings.CutPrefix(name, ".")
	switch {
	case isMethod && k.UsesLibrary && slices.Contains(libraryWriters, method):
		return true
	case isMethod && k.Sources[name] == nil:
		return slices.ContainsFunc(standardWriters, func(prefix string) bool { return strings.HasPrefix(method, prefix) })
	}
	return slices.ContainsFunc(k.Sources[name], k.bodyWrites)
}

func (k *callCheck) bodyWrites(src string) bool {
	list := scan(src)
	body := slices.IndexFunc(list, func(l lexeme) bool { return l.kind == token.LBRACE })
	if body < 0 || list[0].kind != token.FUNC {
		return false
	}
	parameters := identifiers(list[:body])
	e := sideEffectsOf(list[body:])
	global := func(name string) bool { return k.Variables[name] && !e.locals[name] && !parameters[name] }
	// The function writes if it assigns to a variable of the namespace or into a parameter, or if
	// it calls a function or method that writes.
	return slices.ContainsFunc(e.assigned, func(a assignment) bool { return global(a.root) || a.inside && parameters[a.root] }) ||
		slices.ContainsFunc(e.calls, func(c call) bool {
			if c.member == "" {
				return k.writes(c.root)
			}
			return (global(c.root) || parameters[c.root]) && k.writes("."+c.last())
		})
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

// call is "root()", "root.member()" or "root.member….method()".
type call struct{ root, member, method string }

func (c call) last() string {
	if c.method != "" {
		return c.method
	}
	return c.member
}

var changingBuiltins = map[string]bool{"delete": true, "clear": true, "copy": true}

// sideEffectsOf finds the assignments and calls in a list of tokens.
func sideEffectsOf(list []lexeme) sideEffects {
	e := sideEffects{locals: map[string]bool{}}
	closing := closingBrackets(list)
	origins := map[string]call{} // after "x := a.b", the local x refers to a.b
	var pending []assignment     // operands before a comma
	next := -1                   // position of the operand that follows them, or -1
	for i, l := range list {
		before := kindAt(list, i-1)
		if l.kind != token.IDENT || before == token.PERIOD {
			continue
		}
		path, end := operandAt(list, closing, i, call{root: l.text})
		// The operand has a selector or an index, or follows a "*".
		inside := end > i+1 || before == token.MUL
		builtin := before == token.LPAREN && i >= 2 && changingBuiltins[list[i-2].text]
		if origin, refers := origins[l.text]; refers && (inside || builtin) {
			path, _ = operandAt(list, closing, i, origin)
		}
		// Unless this operand continues a list such as "a, *b", a new list begins.
		if i != next && (before != token.MUL || i != next+1) {
			pending = pending[:0]
		}
		pending, next = append(pending, assignment{path.root, inside}), -1
		switch after := kindAt(list, end); {
		case after == token.LPAREN:
			e.calls = append(e.calls, path)
		case builtin:
			e.assigned = append(e.assigned, assignment{path.root, true})
		case before == token.VAR:
			e.locals[l.text] = true
		case after == token.COMMA:
			next = end + 1
		case assigns(after):
			e.assigned = append(e.assigned, pending...)
		case after == token.DEFINE:
			origin, refers := originAt(list, closing, end+1, origins)
			for _, a := range pending {
				e.locals[a.root] = true
				delete(origins, a.root)
				if refers {
					origins[a.root] = origin
				}
			}
		}
	}
	return e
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
			path.member, end = list[end+1].text, end+2
		default:
			path.method, end = list[end+1].text, end+2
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
	return k == token.ASSIGN || k == token.INC || k == token.DEC || k >= token.ADD_ASSIGN && k <= token.AND_NOT_ASSIGN
}
