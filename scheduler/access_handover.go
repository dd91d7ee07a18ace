package scheduler

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/names"
)

// Work passes from one token to another in three ways. In each, the new token must be able to submit that work itself.
//
//   - An administrator hands over one schedule, or all work of a token.
//   - A token repeats the client call for a schedule whose token has ended, or whose token it replaces.
//   - A token retries a task whose token was revoked.
//
// A token can have millions of tasks, so the hand-over of a token changes no task and no job. These keep the ID of the
// revoked token, and handOvers leads from that ID to the heir, whose rights they have from then on.

// MaxPredecessors limits the tokens whose work one token has inherited. At the limit, a hand-over forgets the oldest
// ones that have no unfinished work.
const MaxPredecessors = 1000

// HandOverToken revokes the token From if it still exists, and gives its tasks and all other lasting work to the
// token To. It needs the level InheritedWork.
type HandOverToken struct{ From, To string }

// AppendTo implements Command.
func (c *HandOverToken) AppendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendString(append(b, cmdHandOverToken), c.From), c.To)
}

const heirPrefix = "TH/"

// handOvers knows the heirs of revoked tokens. It writes each change to the record TH/<heir>. That record outlasts
// the heir, so that a later hand-over of the revoked heir includes the work that it had inherited.
type handOvers struct {
	rec          Records
	predecessors map[string][]string // by heir, the oldest first; a list never changes
	heirs        map[string]string   // by predecessor
}

func (h *handOvers) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of a hand-over", v, recordVersion}
	}
	h.index(r.String(), readStrings(r))
	return r.Done()
}

func (h *handOvers) index(heir string, predecessors []string) {
	h.predecessors[heir] = predecessors
	for _, id := range predecessors {
		h.heirs[id] = heir
	}
}

func (h *handOvers) put(heir string, predecessors []string) {
	h.remove(heir)
	h.index(heir, predecessors)
	h.rec.Put(heirPrefix+heir, appendStrings(wire.AppendString([]byte{recordVersion}, heir), predecessors))
}

func (h *handOvers) remove(heir string) {
	for _, id := range h.predecessors[heir] {
		delete(h.heirs, id)
	}
	delete(h.predecessors, heir)
	h.rec.Delete(heirPrefix + heir)
}

// where returns the heirs for which keep returns true, sorted.
func (h *handOvers) where(keep func(heir string) bool) (out []string) {
	for heir := range h.predecessors { // sorted below
		if keep(heir) {
			out = append(out, heir)
		}
	}
	slices.Sort(out)
	return out
}

// ownerOf returns the ID of the token that owns the work which the token by has requested.
func (l *tokenList) ownerOf(by string) string {
	if heir, ok := l.handOvers.heirs[by]; ok {
		return heir
	}
	return by
}

// inherits reports whether the token has received the work of the token by.
func (t *Token) inherits(by string) bool { return slices.Contains(t.predecessors, by) }

func (s *State) handOverToken(c *HandOverToken) Result {
	if r := s.access.handOverAllowed(c, s.moment()); r.Code != OK {
		return r
	}
	tokens := &s.access.tokens
	heir := tokens.byID[c.To]
	if r := s.couldSubmitWorkOf(heir, c.From); r.Code != OK {
		return r
	}
	busy := s.requesters(forPredecessors)
	predecessors := trimPredecessors(slices.Concat(heir.predecessors, tokens.handOvers.predecessors[c.From], []string{c.From}), busy)
	if len(predecessors) > MaxPredecessors {
		return refuse(Limit, "token %s would have unfinished work of more than %d earlier tokens, which is the limit: use another token", c.To, MaxPredecessors)
	}
	if tokens.byID[c.From] != nil {
		s.access.removeToken(&RemoveToken{c.From}, s.moment())
	}
	tokens.inherit(*heir, c.From, predecessors)
	tokens.forgetRevokedHeirs(busy)
	for _, x := range s.Schedules() {
		if x.By == c.From {
			s.giveSchedule(x, c.To)
		}
	}
	s.access.audit(s.moment(), adminEvents, "token.handover", c.From, "to token "+c.To)
	return Result{Code: OK}
}

// handOverAllowed checks the two tokens of a hand-over.
func (a *accessControl) handOverAllowed(c *HandOverToken, at moment) Result {
	heir, owner := a.tokens.byID[c.To], a.tokens.ownerOf(c.From)
	switch {
	case at.level < InheritedWork:
		return refuse(Invalid, "handing over a token needs feature level %d: upgrade all nodes", InheritedWork)
	case !ValidName(c.From): // includes the keys of nodes, whose IDs can return
		return refuse(Invalid, "%.200q is not the ID of a token", c.From)
	case heir == nil:
		return refuse(NotFound, "there is no token %.200s", c.To)
	case c.From == c.To:
		return refuse(Invalid, "token %s cannot be handed over to itself", c.To)
	case owner == c.To:
		return Result{Code: Duplicate}
	case owner != c.From:
		return refuse(Conflict, "the work of token %s belongs to token %s: hand over that token", c.From, owner)
	case c.From == a.actor:
		return refuse(Conflict, "token %s cannot revoke itself: use another token with the role admin", c.From)
	case heir.Expired(at.now):
		return refuse(Conflict, "token %s has expired", c.To)
	case heir.May(MayRun|MayCall).Code != OK:
		return refuse(Conflict, `token %s has the role %s, which cannot own work: use the role run or admin, or "farm token remove"`, c.To, heir.Role)
	}
	return Result{Code: OK}
}

// couldSubmitWorkOf checks that a token has the rights for the lasting work of the token from.
func (s *State) couldSubmitWorkOf(heir *Token, from string) Result {
	for w := range s.lasting(forHeir) {
		if s.access.tokens.ownerOf(w.by) != from {
			continue
		}
		if r := s.couldContinue(heir, &w); r.Code != OK {
			r = refuse(Conflict, "the new token could not submit %s %s: %s", lastingNouns[w.kind], w.name, r.Detail)
			r.Detail += w.howToStop()
			return r
		}
	}
	return Result{Code: OK}
}

// couldContinue checks that a token has the rights for all that some work will run.
func (s *State) couldContinue(heir *Token, w *lastingWork) Result {
	switch t := w.task; {
	case t != nil:
		return firstRefusal(heir.couldOwn(t), s.couldSubmit(heir, t.Kind, t.Namespace, t.Options))
	case w.deployment != nil:
		return s.permits(heir, &Deploy{Deployment: *w.deployment})
	case w.job != nil:
		return firstRefusal(heir.May(MayRun), heir.coversFold(w.job.Fold))
	case w.step != nil && !w.step.needsItsToken():
		return Result{Code: OK}
	}
	r := heir.May(MayRun)
	for _, namespace := range w.namespaces {
		r = firstRefusal(r, s.couldSubmit(heir, Run, namespace, w.next.Options))
	}
	return r
}

// couldSubmit checks the allowances and the patterns of a token against a task. A deployed call needs no allowance.
func (s *State) couldSubmit(t *Token, kind Kind, namespace string, o *TaskOptions) Result {
	r := Result{Code: OK}
	if !s.deployments.runsNoOwnCode(namespace, "", o, s.Level) {
		r = s.access.mayStartKind(t, o, s.Level)
	}
	if r.Code != OK || t.Unrestricted() {
		return r
	}
	return t.coversWork(kind, namespace, o)
}

// trimPredecessors removes the oldest tokens that are not busy, until the list has at most MaxPredecessors. The newest
// token always stays.
func trimPredecessors(list []string, busy map[string]bool) (kept []string) {
	excess := len(list) - MaxPredecessors
	for i, id := range list {
		if excess > 0 && !busy[id] && i < len(list)-1 {
			excess--
			continue
		}
		kept = append(kept, id)
	}
	return kept
}

// inherit replaces a token by a copy with other predecessors, which include those of the token from.
func (l *tokenList) inherit(heir Token, from string, predecessors []string) {
	l.handOvers.remove(from)
	l.handOvers.put(heir.ID, predecessors)
	l.index(&heir)
}

// forgetRevokedHeirs removes the records of revoked heirs that have no unfinished work of a predecessor, so that their
// number stays bounded.
func (l *tokenList) forgetRevokedHeirs(busy map[string]bool) {
	isBusy := func(id string) bool { return busy[id] }
	unneeded := func(heir string) bool {
		return l.byID[heir] == nil && !slices.ContainsFunc(l.handOvers.predecessors[heir], isBusy)
	}
	for _, heir := range l.handOvers.where(unneeded) {
		l.handOvers.remove(heir)
	}
}

// giveSchedule makes a token the owner of a schedule.
func (s *State) giveSchedule(x *Schedule, token string) {
	x.Task = s.access.handedTask(x, token, s.Level)
	x.By, x.Problem = token, ""
	s.schedules.put(x)
}

// takesOverSchedule reports whether the actor, which has repeated the client call for a schedule, becomes its token.
func (a *accessControl) takesOverSchedule(x *Schedule, at moment) bool {
	actor := a.token(a.actor)
	if at.level < InheritedWork || actor == nil || x.By == "" {
		return false
	}
	owner, r := a.validToken(x.By, at.now)
	return r.Code != OK || actor.replaces(owner)
}

// replaces reports whether the token is newer than another one, has the same rights and lasts at least as long. A
// schedule then loses nothing with it, and never returns to the other one.
func (t *Token) replaces(old *Token) bool {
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

// orphaned reports whether the token of a task was revoked, and has no heir.
func (a *accessControl) orphaned(t *TaskRecord, at moment) bool {
	if at.level < InheritedWork || t.By == "" {
		return false
	}
	_, r := a.tokenOfWork(t.By, at.now, at.level)
	return r.Code != OK
}

// mayRunAgain checks that a token with patterns can retry a task: its own, or one that it has inherited or can adopt.
func (s *State) mayRunAgain(t *Token, x *TaskRecord) Result {
	if !t.inherits(x.By) && !s.access.orphaned(x, s.moment()) {
		return t.owns("task", x.ID, x.By)
	}
	r := firstRefusal(t.CoversTask(x), t.coversWork(x.Kind, x.Namespace, x.Options))
	if x.Job == "" {
		return r
	}
	return firstRefusal(r, t.CoversJob(s.Job(x.Job)))
}

// adoptIfOrphaned gives a task that the actor retries to that token, if the task's own token was revoked. The task
// that begins a fold stays with its job, which recognises it by their common token.
func (s *State) adoptIfOrphaned(t *TaskRecord) {
	if s.access.actor == "" || !s.access.orphaned(t, s.moment()) {
		return
	}
	if job, ok := strings.CutSuffix(t.ID, names.BeginSuffix); ok && s.Job(job) != nil {
		return
	}
	t.By = s.access.actor
	if leadsToMachineCode(t.Options) { // the revoked token has chosen the work
		t.Options.outsiders |= outsiderChose
	}
}
