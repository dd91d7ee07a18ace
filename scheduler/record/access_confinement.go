package record

import (
	"slices"

	"farm/internal/base/wire"
)

// A confinement limits the namespaces that the subtasks of a handler can use. A subtask has the
// token of its parent, but the worker that runs the handler chooses its work. So if the token of
// that worker has the role "work" and patterns of namespaces, the subtask and all its descendants
// are confined to these patterns.
//
// A task stores the patterns and not the token, because a timer outlives the tokens of its workers.
// When a service needs a further namespace, its operator creates a token with the same name. A
// worker with that token replaces the old patterns by its own, for the tasks that it runs and for
// their subtasks. Tasks that other workers run get the new patterns with a retry.

// MaxConfiners limits the tokens with different names and patterns that confine one task.
const MaxConfiners = 16

// confiner is the part of a worker's token that limits subtasks.
type confiner struct {
	name       string   // of the token
	Namespaces []string // its patterns
}

// Confinement has the tokens that must all apply to the namespaces of a task. Tasks share it, so it
// never changes. nil limits nothing.
type Confinement struct{ Tokens []confiner }

func (c *Confinement) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(c.Tokens)))
	for _, entry := range c.Tokens {
		b = AppendStrings(wire.AppendString(b, entry.name), entry.Namespaces)
	}
	return b
}

func readConfinement(r *wire.Reader) *Confinement {
	c := &Confinement{}
	for range r.Count() {
		c.Tokens = append(c.Tokens, confiner{name: r.String(), Namespaces: ReadStrings(r)})
	}
	return c
}

// Confinement returns the confinement in the options, which can be nil.
func (o *TaskOptions) Confinement() *Confinement {
	if o == nil {
		return nil
	}
	return o.Confined
}

// With returns the confinement of the subtasks that a worker with the given token submits. It adds
// the patterns of that token, in place of any with the same name or content. Patterns that match
// all namespaces only remove the old ones. c and the token can be nil.
func (c *Confinement) With(token *Token) *Confinement {
	// Only a token with the role "work" and with patterns of namespaces confines subtasks.
	if token == nil || token.Role != RoleWork || len(token.Namespaces) == 0 {
		return c
	}
	var confiners []confiner
	if c != nil {
		isReplaced := func(entry confiner) bool {
			return entry.name == token.Name || slices.Equal(entry.Namespaces, token.Namespaces)
		}
		confiners = slices.DeleteFunc(slices.Clone(c.Tokens), isReplaced)
	}
	if !MatchesAll(token.Namespaces) {
		confiners = append(confiners, confiner{name: token.Name, Namespaces: token.Namespaces})
	}
	if len(confiners) == 0 {
		return nil
	}
	return &Confinement{confiners}
}

// Allowed checks that a task can store the confinement.
func (c *Confinement) Allowed() Result {
	if c != nil && len(c.Tokens) > MaxConfiners {
		return Refuse(Limit, "workers with more than %d different tokens have run the task and its ancestors, which is the limit: "+
			"give the new tokens of a service the name of the old ones", MaxConfiners)
	}
	return Result{Code: OK}
}

// Covers checks that all tokens of the confinement apply to the namespaces. c can be nil.
func (c *Confinement) Covers(namespaces ...string) Result {
	if c == nil {
		return Result{Code: OK}
	}
	for _, name := range namespaces {
		for _, entry := range c.Tokens {
			if name != "" && !MatchesAny(entry.Namespaces, name) {
				return Refuse(Denied, "the work token %s limits the subtasks of its handlers, and does not apply to namespace %s: "+
					"use a new token with that name and a further --ns", entry.name, name)
			}
		}
	}
	return Result{Code: OK}
}

// IsExtendedBy reports whether a token has the name and all patterns of the confiner, and further
// patterns. The name is not enough, because the workers of different tenants can share it.
func (c confiner) IsExtendedBy(token *Token) bool {
	if token.Role != RoleWork || token.Name != c.name || len(token.Namespaces) <= len(c.Namespaces) {
		return false
	}
	isMissing := func(pattern string) bool { return !slices.Contains(token.Namespaces, pattern) }
	return !slices.ContainsFunc(c.Namespaces, isMissing)
}

// WithConfinement returns a copy of the submission with a confinement, or the submission itself if
// the confinement is nil.
func (c *Submit) WithConfinement(confinement *Confinement) *Submit {
	if confinement == nil {
		return c
	}
	copied := *c
	copied.Options = &TaskOptions{}
	if c.Options != nil {
		*copied.Options = *c.Options
	}
	copied.Options.Confined = confinement
	return &copied
}
