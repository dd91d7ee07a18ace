package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
)

// A subtask has the token of its parent, but the worker of a handler chooses its work. So if the token of that worker has
// the role work and patterns of namespaces, the subtask and all its descendants are confined to these patterns.
//
// A task stores the patterns and not the token, because a timer outlives the tokens of its workers. When a service needs a
// further namespace, its operator creates a token with the same name. A worker with that token replaces the old patterns
// by its own, for the tasks that it runs and for their subtasks. Tasks that other workers run get the new patterns with a retry.

// maxConfiners limits the tokens with different names and patterns that confine one task.
const maxConfiners = 16

// confiner is the part of a worker's token that limits subtasks.
type confiner struct {
	name       string
	namespaces []string
}

// confinement has the tokens that must all apply to the namespaces of a task. Tasks share it, so it never changes. nil
// limits nothing.
type confinement struct{ tokens []confiner }

func (k *confinement) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(k.tokens)))
	for _, x := range k.tokens {
		b = appendStrings(wire.AppendString(b, x.name), x.namespaces)
	}
	return b
}

func readConfinement(r *wire.Reader) *confinement {
	k := &confinement{}
	for range r.Count() {
		k.tokens = append(k.tokens, confiner{name: r.String(), namespaces: readStrings(r)})
	}
	return k
}

// confinement returns the confinement in the options, which can be nil.
func (o *TaskOptions) confinement() *confinement {
	if o == nil {
		return nil
	}
	return o.confined
}

// with returns the confinement of the work that a worker with a token chooses. k and the token can be nil.
func (k *confinement) with(worker *Token) *confinement {
	if worker == nil || worker.Role != RoleWork || len(worker.Namespaces) == 0 {
		return k
	}
	var tokens []confiner
	if k != nil {
		replaced := func(x confiner) bool { return x.name == worker.Name || slices.Equal(x.namespaces, worker.Namespaces) }
		tokens = slices.DeleteFunc(slices.Clone(k.tokens), replaced)
	}
	if !matchesAll(worker.Namespaces) {
		tokens = append(tokens, confiner{name: worker.Name, namespaces: worker.Namespaces})
	}
	if len(tokens) == 0 {
		return nil
	}
	return &confinement{tokens}
}

// allowed checks that a task can store the confinement.
func (k *confinement) allowed() Result {
	if k != nil && len(k.tokens) > maxConfiners {
		return refuse(Limit, "workers with more than %d different tokens have run the task and its ancestors, which is the limit: "+
			"give the new tokens of a service the name of the old ones", maxConfiners)
	}
	return Result{Code: OK}
}

// covers checks that all tokens apply to the namespaces.
func (k *confinement) covers(namespaces ...string) Result {
	if k == nil {
		return Result{Code: OK}
	}
	for _, name := range namespaces {
		for _, x := range k.tokens {
			if name != "" && !matchesAny(x.namespaces, name) {
				return refuse(Denied, "the work token %s limits the subtasks of its handlers, and does not apply to namespace %s: "+
					"use a new token with that name and a further --ns", x.name, name)
			}
		}
	}
	return Result{Code: OK}
}

// PermitsSubtask checks that the workers of a task's ancestors let it use namespaces. worker is the token of the task's own
// worker, or empty.
func (s *State) PermitsSubtask(t *TaskRecord, worker string, namespaces ...string) Result {
	k := t.Options.confinement()
	if k == nil {
		return Result{Code: OK}
	}
	return k.with(s.Token(worker)).covers(namespaces...)
}

// confinementBelow returns the confinement of the subtasks in the report that the actor has sent.
func (a *accessControl) confinementBelow(parent *TaskRecord, level uint64) *confinement {
	if level < confinedSubtasks || parent.Deployment() != nil { // no caller chooses what a deployed method submits
		return nil
	}
	return parent.Options.confinement().with(a.token(a.actor))
}

// widenConfinement gives a retried task the patterns of the newest tokens that extend its confiners.
func (a *accessControl) widenConfinement(t *TaskRecord, now int64) {
	k := t.Options.confinement()
	if k == nil {
		return
	}
	tokens := slices.Clone(k.tokens)
	for i, x := range k.tokens {
		extensions := a.tokens.where(func(y *Token) bool { return x.isExtendedBy(y) && !y.Expired(now) })
		if len(extensions) > 0 {
			tokens[i].namespaces = slices.MaxFunc(extensions, func(y, z *Token) int { return cmp.Compare(y.Created, z.Created) }).Namespaces
		}
	}
	t.Options.confined = &confinement{tokens}
}

// isExtendedBy reports whether a token has the name and all patterns of x, and further ones. The name is not enough, because
// the workers of different tenants can share it.
func (x confiner) isExtendedBy(t *Token) bool {
	if t.Role != RoleWork || t.Name != x.name || len(t.Namespaces) <= len(x.namespaces) {
		return false
	}
	return !slices.ContainsFunc(x.namespaces, func(pattern string) bool { return !slices.Contains(t.Namespaces, pattern) })
}

// withConfinement returns a submission with a confinement, which can be nil.
func (c *Submit) withConfinement(k *confinement) *Submit {
	if k == nil {
		return c
	}
	x := *c
	x.Options = &TaskOptions{}
	if c.Options != nil {
		*x.Options = *c.Options
	}
	x.Options.confined = k
	return &x
}

// staysConfined checks the namespaces that a subtask names. It also checks those that the subtask would read through the
// result of a dependency, or change through the fold of another job than its parent's.
func (s *State) staysConfined(parent *TaskRecord, c *Submit) Result {
	k := c.Options.confinement()
	if k == nil {
		return Result{Code: OK}
	}
	names := append(c.Options.ImportNames(), c.Namespace)
	if j := s.jobs.open[c.Job]; j != nil && c.Job != parent.Job {
		names = append(names, j.Fold)
	}
	for _, id := range c.Options.After[:min(len(c.Options.After), MaxAfter)] { // submitAllowed refuses more
		if x := s.Task(id); x != nil {
			names = append(names, x.Namespaces()...)
		}
	}
	return k.covers(names...)
}
