package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// Step checks the rights of a token when it applies the token's command. So no command takes
// effect after the log entry that revokes its token. Commands without a token come from the nodes
// themselves, or from the clients of an open farm, and have all rights.

// As is a command that the bearer of a token has requested.
type As struct {
	Token   string // ID of the token
	Command Command
}

// WithToken returns a command as the client call of a token. If token is empty, it returns c.
func WithToken(token string, c Command) Command {
	if token == "" {
		return c
	}
	return &As{token, c}
}

// WithoutToken returns the command inside an As, or c itself.
func WithoutToken(c Command) Command {
	if as, ok := c.(*As); ok {
		return as.Command
	}
	return c
}

// AppendTo implements Command.
func (c *As) AppendTo(b []byte) []byte {
	return c.Command.AppendTo(wire.AppendString(append(b, cmdAs), c.Token))
}

func readAs(r *wire.Reader) (Command, error) {
	token, kind := r.String(), r.Byte()
	if token == "" || kind == cmdAs {
		return nil, wire.ErrCorrupt
	}
	c, err := decodeExtensible(r, kind)
	if err != nil {
		return nil, err
	}
	return &As{token, c}, nil
}

func (s *State) stepAs(c *As) Result {
	if r := s.Permits(c.Token, c.Command); r.Code != OK {
		return r
	}
	s.access.actor = c.Token
	r := s.Step(c.Command)
	s.access.actor = ""
	return r
}

// Permits checks that a token may request a command. An empty token may request all commands.
func (s *State) Permits(token string, c Command) Result {
	if token == "" {
		return Result{Code: OK}
	}
	t, r := s.access.validToken(token, s.Clock)
	if r.Code != OK {
		return r
	}
	return s.permits(t, c)
}

// permitsWork is Permits for a command that an accepted task of the token requests.
func (s *State) permitsWork(token string, c Command) Result {
	if token == "" {
		return Result{Code: OK}
	}
	t, r := s.access.tokenOfWork(token, s.Clock, s.Level)
	if r.Code != OK {
		return r
	}
	return s.permits(t, c)
}

// permits checks the role, the allowances and the patterns of a token against a command.
func (s *State) permits(t *Token, c Command) Result {
	if call, ok := c.(*Submit); ok && t.Role == RoleCall {
		return s.permitsCall(t, call)
	}
	row := rowOf(c)
	right := row.rightFor(c)
	if right == 0 {
		return refuse(Denied, "only nodes can request this command")
	}
	r := t.May(right)
	if work := row.workStarted(s, c); !work.exempt {
		r = firstRefusal(r, s.access.mayStartKind(t, work.options, s.Level))
	}
	_, isWorker := c.(*WorkerUp) // no token may take the name of another worker
	if r.Code != OK || (t.Unrestricted() && !isWorker) {
		return r
	}
	return row.coversCommand(s, t, c)
}

// PermitsNamespace checks that the tasks of a token may use a namespace.
func (s *State) PermitsNamespace(token, name string) Result {
	if token == "" {
		return Result{Code: OK}
	}
	t, r := s.access.tokenOfWork(token, s.Clock, s.Level)
	if r.Code != OK {
		return r
	}
	return t.CoversNamespace(name)
}

// tokenOfWork returns the token whose rights an accepted task has. Only a revocation ends these rights, and a
// hand-over replaces them.
func (a *accessControl) tokenOfWork(id string, now int64, level uint64) (*Token, Result) {
	id = a.tokens.ownerOf(id)
	if t := a.tokens.byID[id]; t != nil && level >= lastingRights {
		return t, Result{Code: OK}
	}
	return a.validToken(id, now)
}

// coversRetry checks that the token may run a task again.
func (s *State) coversRetry(t *Token, c *Retry) Result {
	x := s.Task(c.ID)
	if x == nil {
		return Result{Code: OK}
	}
	r := s.mayRunAgain(t, x)
	u := x.Options.unique()
	if u == nil || u.While == WhilePeriod || s.Level < scopedUniqueKeys {
		return r
	}
	return firstRefusal(r, s.coversUniqueKey(t, u.Key))
}

// owns checks that a token has created a task or schedule. Only then may a token with patterns start
// it, because it runs with the rights of the token by.
func (t *Token) owns(kind, name, by string) Result {
	if by != t.ID {
		return refuse(Denied, "token %s is limited by patterns, so it cannot start %s %s of another token", t.ID, kind, name)
	}
	return Result{Code: OK}
}

// coversWork checks the namespaces, queue and handler of a task that the token wants to start.
func (t *Token) coversWork(kind Kind, namespace string, o *TaskOptions) Result {
	scope := scopeOf(t.ID, kind, namespace, o)
	if o.workKind().Right == kinds.ByAllowance && scope.Namespace == "" && len(scope.Imports) == 0 {
		return t.CoversQueue(scope.Queue) // its allowance takes the place of a pattern of namespaces
	}
	return t.coversNames(scope)
}

// coversFold checks that the token could run the folds of a job. The namespace is empty if the job has none.
func (t *Token) coversFold(namespace string) Result {
	if namespace == "" {
		return Result{Code: OK}
	}
	return t.coversNames(scopeOf(t.ID, Run, namespace, nil))
}

// coversSubmit checks a new task, and all existing objects from which it could receive data.
func (s *State) coversSubmit(t *Token, c *Submit) Result {
	r := firstRefusal(t.coversWork(c.Kind, c.Namespace, c.Options), t.CoversTask(s.Task(c.ID)))
	if c.Job != "" {
		r = firstRefusal(r, t.CoversJob(s.Job(c.Job)))
	}
	if c.Kind == Fork {
		r = firstRefusal(r, t.CoversNamespace(wire.NewReader(c.Body).String()))
	}
	if u := c.Options.unique(); u != nil {
		r = firstRefusal(r, s.coversUniqueKey(t, u.Key))
	}
	if c.Options != nil {
		for _, id := range c.Options.After[:min(len(c.Options.After), MaxAfter)] { // submit refuses more
			r = firstRefusal(r, t.CoversTask(s.Task(id)))
		}
	}
	return r
}

// coversUniqueKey checks that the token applies to the task that holds a unique key, if there is one.
func (s *State) coversUniqueKey(t *Token, key string) Result {
	h, held := s.uniqueKeys.owner(key)
	if !held || h.expired(s.Clock) {
		return Result{Code: OK}
	}
	r := t.CoversTask(s.Task(h.task))
	if s.Level >= scopedUniqueKeys && (r.Code != OK || h.scope != nil && !t.Sees(*h.scope)) {
		return refuse(Denied, "token %s does not apply to the task that holds the unique key %s: use another key", t.ID, key)
	}
	return r
}

// coversWorker checks that a worker serves only work of the token, and that it does not take
// the name of another kind of worker. old is the worker that has this name, or nil.
func (a *accessControl) coversWorker(t *Token, c *WorkerUp, old *Worker, level uint64) Result {
	switch hosted := kinds.Hosted(c.Has); {
	case c.Node != "" || !hosted && level < WorkerMachines:
		return refuse(Denied, "only nodes can run cells: a worker with a token needs handlers")
	case !hosted:
		return a.coversMachine(t, c, old)
	}
	if r := t.May(MayWork); r.Code != OK {
		return r
	}
	if !matchesAll(t.Queues) {
		return refuse(Denied, "token %s is limited to some queues, but a worker serves its handlers in all queues", t.ID)
	}
	if a.trust.HasNode(c.Worker) || old != nil && (old.By != "" || t.coversHandlers(old.Has).Code != OK) {
		return t.outside("worker", c.Worker)
	}
	return t.coversHandlers(c.Has)
}

func firstRefusal(a, b Result) Result {
	if a.Code != OK {
		return a
	}
	return b
}

// FeedsHandlerOf reports whether a running task of the token's handlers depends on a task. The
// handler may then read that task to get its result.
func (s *State) FeedsHandlerOf(t *Token, id string) bool {
	if t.May(MayWork).Code != OK || !matchesAll(t.Queues) {
		return false
	}
	for _, w := range s.workers.list {
		if kinds.Hosted(w.Has) && t.coversHandlers(w.Has).Code == OK &&
			slices.ContainsFunc(w.tasks, func(x *TaskRecord) bool {
				return x != nil && slices.Contains(x.timing().After, id) && s.InputOf(x, id) != nil
			}) {
			return true
		}
	}
	return false
}

// InputOf returns the task whose result t needs as a dependency or for a fold. It returns nil if that
// task is gone, also if its ID now belongs to a task that the token of t must not read.
func (s *State) InputOf(t *TaskRecord, id string) *TaskRecord {
	x := s.Task(id)
	switch token := s.Token(s.access.tokens.ownerOf(t.By)); {
	case x != nil && hasTakenFoldedID(x, t, s.Level):
		return nil
	case x == nil || t.By == "" || x.By == t.By || t.Job != "" && x.Job == t.Job:
	case token != nil && token.CoversTask(x).Code != OK, token == nil && x.Submitted > t.Submitted:
		return nil
	}
	return x
}
