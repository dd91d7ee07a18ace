// Package kinds defines the kinds of work, such as cells and handlers. Each kind states the parts
// that its tasks can have, the capability that a worker needs, the right that a token needs, and
// how people see it. Tasks, jobs and schedules share these definitions. The package also converts
// the labels and grants of workers to capabilities.
//
// The scheduler uses this package, so it is pure, and the rules of a released kind never change. It
// never runs anything: that is the job of a worker's executors.
//
// Records of cells and handlers do not state their kind, so that every release reads them; [Of]
// derives it. Any other kind is stated in the options of the task. The scheduler checks the token
// against that field, and the leader passes the same field to the worker. Nodes, the scheduler and
// workers each refuse a kind that they do not know.
package kinds

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Name is the name of a kind in requests, records and output.
type Name string

// The names of the kinds.
const (
	Cell    Name = "cell"
	Handler Name = "handler"
	Program Name = "program"
	Command Name = "command"
)

// Right says which tokens may submit work of a kind. Each token also needs a role that may run
// tasks.
type Right uint8

// The rights. The zero value is the narrowest, so no token gains a kind by accident.
const (
	// Administrators are the tokens with the role admin and without patterns.
	Administrators Right = iota
	// ByNamespace are the tokens that apply to the task's namespace, or to any if it has none.
	ByNamespace
	// ByHandler are the tokens that apply to the task's handler.
	ByHandler
	// ByAllowance are the administrators, and the tokens that were created with an allowance for
	// the kind.
	ByAllowance
)

// Kind describes one kind of work.
type Kind struct {
	Name  Name
	Level uint64 // feature level from which the scheduler accepts it
	Parts Parts  // parts that its tasks can have
	Needs Parts  // parts that they must have
	Right Right
	// Secured is set if only a farm that requires tokens accepts the kind, because no sandbox
	// confines it.
	Secured bool
}

// unknownLevel is the Level of a kind that this build lacks. No farm reaches it.
const unknownLevel = math.MaxUint64

// All lists the kinds.
var All = []*Kind{
	{Name: Cell, Level: 1, Parts: Code | Function | Namespace | Files | Batch, Right: ByNamespace},
	{Name: Handler, Level: 1, Parts: HandlerName | Input, Needs: HandlerName, Right: ByHandler},
	{Name: Program, Level: 3, Parts: Executables | Function | Namespace | Batch | Argv | Bundles | KeptFiles | Grants, Needs: Executables, Right: ByAllowance},
	{Name: Command, Level: 3, Parts: Argv | Env | Input | Bundles | KeptFiles | Grants, Needs: Argv, Right: ByAllowance, Secured: true},
}

// Of returns the kind of a request, a record or an assignment. name is the kind that it states, and
// handler the handler that it names. Cells and handlers need not state their kind, and never do in
// the log. No feature level accepts a kind that is not in All.
func Of(name, handler string) *Kind {
	switch {
	case name == "" && handler == "":
		name = string(Cell)
	case name == "":
		name = string(Handler)
	}
	for _, k := range All {
		if k.Name == Name(name) {
			return k
		}
	}
	return &Kind{Name: Name(name), Level: unknownLevel}
}

// OfNeeds is like Of, for a record that has its handler only among its needs.
func OfNeeds(name string, needs []string) *Kind { return Of(name, HandlerIn(needs)) }

// Stated returns the name with which records and assignments state the kind. It is empty for
// cells and handlers, so that every release can read their records.
func (k *Kind) Stated() string {
	if k.Name == Cell || k.Name == Handler {
		return ""
	}
	return string(k.Name)
}

// Known reports whether this build has the kind.
func (k *Kind) Known() bool { return k.Level != unknownLevel }

// CheckKnown returns an error unless this build has the kind.
func (k *Kind) CheckKnown() error {
	if !k.Known() {
		return fmt.Errorf("the kind of work %.64q is unknown", k.Name)
	}
	return nil
}

// Title returns the words with which output names a piece of work, such as "handler resize".
func (k *Kind) Title(handler string) string {
	return strings.TrimSpace(string(k.Name) + " " + handler)
}

// Plural returns the word with which flags such as --allow name the kind.
func (n Name) Plural() string { return string(n) + "s" }

// ParseAllowed converts the words of the flag --allow, such as "programs", to the sorted names of
// their kinds.
func ParseAllowed(words []string) ([]Name, error) {
	var names []Name
	for _, word := range words {
		k := Of(strings.TrimSuffix(word, "s"), "")
		if k.Right != ByAllowance {
			return nil, fmt.Errorf("cannot allow %.64q: use programs or commands", word)
		}
		names = append(names, k.Name)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
