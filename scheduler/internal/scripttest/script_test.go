package scripttest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// action is the kind of a statement.
type action int

const (
	define   action = iota // name := operand + k
	update                 // name = name*31 + operand + k
	declare                // func name() int { return operand + k }
	receiver               // sum := 0, and the function Add, which adds to it
	add                    // Add(k), as a message
	pass                   // sends the operand to the next member
	collect                // sends the operand to the collector
	pay                    // sets a timer in the bank, which is no namespace of the script
	credit                 // name++, as that timer
	look                   // the operand is the value of the cell
)

// statement is a line of a cell. The ledger reads its source, and the model of the worker runs its
// fields.
type statement struct {
	action  action
	name    string
	operand string // a variable, a call such as "f()", or "0"
	k       uint64
}

func (s statement) String() string {
	switch s.action {
	case define:
		return fmt.Sprintf("%s := %s + %d", s.name, s.operand, s.k)
	case update:
		return fmt.Sprintf("%s = %[1]s*31 + %s + %d", s.name, s.operand, s.k)
	case declare:
		return fmt.Sprintf("func %s() int { return %s + %d }", s.name, s.operand, s.k)
	case receiver:
		return "sum := 0; func Add(n int) { sum += n }"
	case add:
		return fmt.Sprintf("Add(%d)", s.k)
	case pass:
		return fmt.Sprintf(`_ = farm.Send(farm.Next(), "Add", %s)`, s.operand)
	case collect:
		return fmt.Sprintf(`_ = farm.Send(farm.Arg("the collector"), "Add", %s)`, s.operand)
	case pay:
		return `_ = farm.Send("the bank", "Pay", farm.After(time.Hour))`
	case credit:
		return s.name + "++"
	}
	return s.operand
}

type cell []statement

func (c cell) String() string {
	lines := make([]string, len(c))
	for i, s := range c {
		lines[i] = s.String()
	}
	return strings.Join(lines, "; ")
}

// place tells where a command runs.
type place int

const (
	inGroup place = iota
	inFirst
	inCollector
)

// command is a line of a script.
type command struct {
	id     string // empty if it has none
	place  place
	cell   cell
	isSet  bool // its one statement defines a variable as k
	rounds uint64
}

func (c command) has(a action) bool {
	return slices.ContainsFunc(c.cell, func(s statement) bool { return s.action == a })
}

func (c command) onlyLooks() bool { return len(c.cell) == 1 && c.has(look) }

// script has its namespaces in a prefix, so that it can move to their forks.
type script struct {
	prefix   string
	members  int
	commands []command // the last one is a named step or loop
	analyses []command // follow them, and only add variables
}

func (s script) all() []command { return slices.Concat(s.commands, s.analyses) }

func (s script) namespaces(p place) []string {
	if p == inCollector {
		return []string{s.prefix + "sum"}
	}
	names := []string{s.prefix + "0", s.prefix + "1", s.prefix + "2"}
	if p == inFirst {
		return names[:1]
	}
	return names[:s.members]
}

func (s script) allNamespaces() []string {
	return slices.Concat(s.namespaces(inGroup), s.namespaces(inCollector))
}

// isGuard reports whether the farm can refuse a command, which it never does with single tasks and
// sets.
func (s script) isGuard(c command) bool {
	return c.id != "" && !c.isSet && (c.rounds > 0 || len(s.namespaces(c.place)) > 1)
}

// isNamed reports whether all changing commands have IDs.
func (s script) isNamed() bool {
	return !slices.ContainsFunc(s.commands, func(c command) bool { return c.id == "" && !c.onlyLooks() })
}

func (s script) line(c command) string {
	verb := "exec"
	if c.isSet {
		verb = "set"
	}
	if c.id != "" {
		verb += " --id " + c.id
	}
	if c.rounds > 0 {
		verb += fmt.Sprint(" --rounds ", c.rounds)
	}
	return fmt.Sprintf("%s %s '%s'", verb, strings.Join(s.namespaces(c.place), ","), c.cell)
}

// author writes random scripts.
type author struct {
	*rand.Rand
	ids         int
	omitsIDs    bool
	hasMessages bool
}

func (a *author) oneIn(n int) bool { return a.IntN(n) == 0 }

func pick[T any](a *author, list ...T) T { return list[a.IntN(len(list))] }

func (a *author) newID() string {
	a.ids++
	return fmt.Sprint("id", a.ids)
}

func (a *author) number() uint64 { return 1 + a.Uint64N(999) }

func (a *author) named(c command) command {
	if !a.omitsIDs || !a.oneIn(4) || c.has(pay) || c.has(collect) {
		c.id = a.newID()
	}
	return c
}

// script begins with setups of all that it uses, and ends with a step or loop.
func (a *author) script() script {
	s := script{prefix: "c", members: pick(a, 1, 2, 2, 3)}
	setups := []command{
		{cell: cell{{action: define, name: "rate", operand: "0", k: a.number()}}, isSet: a.oneIn(2)},
		{cell: cell{{action: define, name: "x", operand: "0", k: a.number()}, {action: define, name: "y", operand: "0", k: a.number()}}},
		{cell: cell{{action: declare, name: "f", operand: pick(a, "0", "rate"), k: a.number()}}},
	}
	if a.hasMessages {
		setups[1].cell = append(setups[1].cell, statement{action: receiver})
		setups = append(setups, command{place: inCollector, cell: cell{{action: receiver}}})
	}
	for _, c := range setups {
		s.commands = append(s.commands, a.named(c))
	}
	for range a.IntN(4) {
		s.commands = append(s.commands, a.command())
	}
	s.commands = append(s.commands, a.guard(s))
	if a.oneIn(3) {
		analysis := statement{action: define, name: "result", operand: pick(a, "x", "y", "f()"), k: a.number()}
		s.analyses = []command{{id: a.newID(), place: pick(a, inGroup, inFirst), cell: cell{analysis}}}
	}
	return s
}

func (a *author) operand() string {
	if a.hasMessages && a.oneIn(4) {
		return "sum"
	}
	return pick(a, "0", "x", "y", "rate", "f()")
}

func (a *author) work() cell {
	c := cell{{action: update, name: pick(a, "x", "x", "y"), operand: a.operand(), k: a.number()}}
	if a.hasMessages && a.oneIn(2) {
		c = append(c, statement{action: pick(a, pass, collect, pay), operand: "x"})
	}
	return c
}

// guard returns a named step or loop.
func (a *author) guard(s script) command {
	c := command{id: a.newID(), cell: a.work()}
	if s.members == 1 || !a.oneIn(3) {
		c.rounds = 1 + a.Uint64N(3)
	}
	return c
}

func (a *author) command() command {
	switch a.IntN(8) {
	case 0:
		return a.named(command{isSet: true, cell: cell{{action: define, name: pick(a, "rate", "rate", "y"), operand: "0", k: a.number()}}})
	case 1:
		return a.named(command{cell: cell{{action: declare, name: "f", operand: pick(a, "0", "rate", "y"), k: a.number()}}})
	case 2:
		return a.named(command{place: pick(a, inGroup, inFirst), cell: cell{{action: define, name: "z", operand: a.operand(), k: a.number()}}})
	case 3:
		return command{place: pick(a, inGroup, inFirst), cell: cell{{action: look, operand: "x"}}}
	case 4:
		return a.named(command{place: inFirst, cell: a.work()})
	case 5:
		return a.named(command{cell: a.work(), rounds: 1 + a.Uint64N(3)})
	}
	return a.named(command{cell: a.work()})
}
