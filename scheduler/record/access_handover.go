package record

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// HandOverToken revokes the token From if it still exists, and gives its tasks and all other
// lasting work to the token To. It needs the level InheritedWork.
type HandOverToken struct{ From, To string }

// AppendTo implements Command.
func (c *HandOverToken) AppendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendString(append(b, cmdHandOverToken), c.From), c.To)
}

// Inherits reports whether t has taken over the work of the given token.
func (t *Token) Inherits(by string) bool { return slices.Contains(t.Predecessors, by) }

// Replaces reports whether t is newer than old, has the same rights, and lasts at least as long. A
// schedule of old then loses nothing by passing to t, and never passes back.
func (t *Token) Replaces(old *Token) bool {
	expiresLater := old.Expires != 0 && t.Expires >= old.Expires
	lasts := t.Expires == 0 || expiresLater
	return t.Created > old.Created && lasts && t.sameRights(&old.Grant)
}

func (g *Grant) sameRights(o *Grant) bool {
	same := func(a, b []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	return g.Role == o.Role && same(g.Allow, o.Allow) && same(g.Namespaces, o.Namespaces) && same(g.Queues, o.Queues) && same(g.Handlers, o.Handlers)
}

// A subtask has the token of its parent, but the worker of a handler chooses its work. So if the
// token of that worker has the role work and patterns of namespaces, the subtask and all its
// descendants are confined to these patterns.
//
// A task stores the patterns and not the token, because a timer outlives the tokens of its workers.
// When a service needs a further namespace, its operator creates a token with the same name. A
// worker with that token replaces the old patterns by its own, for the tasks that it runs and for
// their subtasks. Tasks that other workers run get the new patterns with a retry.

// MaxConfiners limits the tokens with different names and patterns that confine one task.
const MaxConfiners = 16

// confiner is the part of a worker's token that limits subtasks.
type confiner struct {
	name       string
	Namespaces []string
}

// Confinement has the tokens that must all apply to the namespaces of a task. Tasks share it, so it
// never changes. nil limits nothing.
type Confinement struct{ Tokens []confiner }

func (k *Confinement) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(k.Tokens)))
	for _, x := range k.Tokens {
		b = AppendStrings(wire.AppendString(b, x.name), x.Namespaces)
	}
	return b
}

func readConfinement(r *wire.Reader) *Confinement {
	k := &Confinement{}
	for range r.Count() {
		k.Tokens = append(k.Tokens, confiner{name: r.String(), Namespaces: ReadStrings(r)})
	}
	return k
}

// Confinement returns the confinement in the options, which can be nil.
func (o *TaskOptions) Confinement() *Confinement {
	if o == nil {
		return nil
	}
	return o.Confined
}

// With returns the confinement of the work that a worker with a token chooses. k and the token can
// be nil.
func (k *Confinement) With(worker *Token) *Confinement {
	// Only a token with the role "work" and with patterns of namespaces confines subtasks.
	if worker == nil || worker.Role != RoleWork || len(worker.Namespaces) == 0 {
		return k
	}
	var tokens []confiner
	if k != nil {
		replaced := func(x confiner) bool { return x.name == worker.Name || slices.Equal(x.Namespaces, worker.Namespaces) }
		tokens = slices.DeleteFunc(slices.Clone(k.Tokens), replaced)
	}
	if !MatchesAll(worker.Namespaces) {
		tokens = append(tokens, confiner{name: worker.Name, Namespaces: worker.Namespaces})
	}
	if len(tokens) == 0 {
		return nil
	}
	return &Confinement{tokens}
}

// Allowed checks that a task can store the confinement.
func (k *Confinement) Allowed() Result {
	if k != nil && len(k.Tokens) > MaxConfiners {
		return Refuse(Limit, "workers with more than %d different tokens have run the task and its ancestors, which is the limit: "+
			"give the new tokens of a service the name of the old ones", MaxConfiners)
	}
	return Result{Code: OK}
}

// Covers checks that all tokens apply to the namespaces.
func (k *Confinement) Covers(namespaces ...string) Result {
	if k == nil {
		return Result{Code: OK}
	}
	for _, name := range namespaces {
		for _, x := range k.Tokens {
			if name != "" && !MatchesAny(x.Namespaces, name) {
				return Refuse(Denied, "the work token %s limits the subtasks of its handlers, and does not apply to namespace %s: "+
					"use a new token with that name and a further --ns", x.name, name)
			}
		}
	}
	return Result{Code: OK}
}

// IsExtendedBy reports whether a token has the name and all patterns of x, and further ones. The
// name is not enough, because the workers of different tenants can share it.
func (x confiner) IsExtendedBy(t *Token) bool {
	if t.Role != RoleWork || t.Name != x.name || len(t.Namespaces) <= len(x.Namespaces) {
		return false
	}
	return !slices.ContainsFunc(x.Namespaces, func(pattern string) bool { return !slices.Contains(t.Namespaces, pattern) })
}

// WithConfinement returns a submission with a confinement, which can be nil.
func (c *Submit) WithConfinement(k *Confinement) *Submit {
	if k == nil {
		return c
	}
	x := *c // the result is a copy, with a copy of the options
	x.Options = &TaskOptions{}
	if c.Options != nil {
		*x.Options = *c.Options
	}
	x.Options.Confined = k
	return &x
}

// Outsiders is a set of flags that tell how other tokens than the task's own were involved in a
// task. A worker can be set up to run the work of one token without the sandbox. It makes no such
// exception for a task with one of these flags.
type Outsiders uint8

// The flags of Outsiders.
const (
	// OutsiderStarted means that another token has retried the task, or has run or resumed its
	// schedule. It ends when the token of the task does so itself.
	OutsiderStarted Outsiders = 1 << iota
	// OutsiderChose means that another token has chosen the work. A retry does not change that.
	OutsiderChose
)

// OutsiderParts returns the outsider flags in the options. o can be nil.
func (o *TaskOptions) OutsiderParts() Outsiders {
	if o == nil {
		return 0
	}
	return o.Outsiders
}

// Requester returns the token by which a worker decides about the sandbox. If another token was
// involved in the task, the result is the ID of no token. A deployment offers its methods to all
// callers, so they are no outsiders.
func (t *Task) Requester() string {
	if d := t.Deployment(); d != nil {
		return d.By
	}
	if t.Options.OutsiderParts() != 0 {
		return t.By + kinds.WithOutsider // the suffix makes an ID that no token has
	}
	return t.By
}

// LeadsToMachineCode reports whether a task is a program or command, or can submit one. That holds
// for every kind of work but a cell.
func LeadsToMachineCode(o *TaskOptions) bool { return o.WorkKind().Name != kinds.Cell }

// WithOutsiders returns the task of a schedule with other outsider flags.
func (c *Submit) WithOutsiders(parts Outsiders) *Submit {
	if c.Options.OutsiderParts() == parts || !LeadsToMachineCode(c.Options) {
		return c
	}
	x := *c
	x.Options = c.Options.Clone()
	x.Options.Outsiders = parts
	return &x
}
