package access

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

const SuccessorPrefix = "TH/"

// handOvers knows the successors of revoked tokens. It writes each change to the record
// TH/<successor>. That record outlasts the successor, so that a later hand-over of the revoked
// successor includes the work that it had inherited.
type handOvers struct {
	rec          record.Records
	predecessors map[string][]string // by successor, the oldest first; a list never changes
	successors   map[string]string   // by predecessor
}

func (h *handOvers) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a hand-over", Got: v, Want: record.RecordVersion}
	}
	h.index(r.String(), record.ReadStrings(r))
	return r.Done()
}

func (h *handOvers) index(successor string, predecessors []string) {
	h.predecessors[successor] = predecessors
	for _, id := range predecessors {
		h.successors[id] = successor
	}
}

func (h *handOvers) put(successor string, predecessors []string) {
	h.remove(successor)
	h.index(successor, predecessors)
	h.rec.Put(SuccessorPrefix+successor, record.AppendStrings(wire.AppendString([]byte{record.RecordVersion}, successor), predecessors))
}

func (h *handOvers) remove(successor string) {
	for _, id := range h.predecessors[successor] {
		delete(h.successors, id)
	}
	delete(h.predecessors, successor)
	h.rec.Delete(SuccessorPrefix + successor)
}

// where returns the successors for which keep returns true, sorted.
func (h *handOvers) where(keep func(successor string) bool) (out []string) {
	for successor := range h.predecessors { // sorted below
		if keep(successor) {
			out = append(out, successor)
		}
	}
	slices.Sort(out)
	return out
}

// OwnerOf returns the ID of the token that owns the work which the token by has requested.
func (l *TokenList) OwnerOf(by string) string {
	if successor, ok := l.handOvers.successors[by]; ok {
		return successor
	}
	return by
}

// HandOverAllowed checks the two tokens of a hand-over.
func (a *Control) HandOverAllowed(c *record.HandOverToken, at record.Moment) record.Result {
	successor, owner := a.Tokens.byID[c.To], a.Tokens.OwnerOf(c.From)
	switch {
	case at.Level < since.InheritedWork:
		return record.Refuse(record.Invalid, "handing over a token needs feature level %d: upgrade all nodes", since.InheritedWork)
	case !record.ValidName(c.From): // includes the keys of nodes, whose IDs can return
		return record.Refuse(record.Invalid, "%.200q is not the ID of a token", c.From)
	case successor == nil:
		return record.Refuse(record.NotFound, "there is no token %.200s", c.To)
	case c.From == c.To:
		return record.Refuse(record.Invalid, "token %s cannot be handed over to itself", c.To)
	case owner == c.To:
		return record.Result{Code: record.Duplicate}
	case owner != c.From:
		return record.Refuse(record.Conflict, "the work of token %s belongs to token %s: hand over that token", c.From, owner)
	case c.From == a.Actor:
		return record.Refuse(record.Conflict, "token %s cannot revoke itself: use another token with the role admin", c.From)
	case successor.Expired(at.Now):
		return record.Refuse(record.Conflict, "token %s has expired", c.To)
	case successor.May(record.MayRun|record.MayCall).Code != record.OK:
		return record.Refuse(record.Conflict, `token %s has the role %s, which cannot own work: use the role run or admin, or "farm token remove"`, c.To, successor.Role)
	}
	return record.Result{Code: record.OK}
}

// inherit replaces a token by a copy with other predecessors, which include those of the token
// from.
func (l *TokenList) inherit(successor record.Token, from string, predecessors []string) {
	l.handOvers.remove(from)
	l.handOvers.put(successor.ID, predecessors)
	l.index(&successor)
}

// forgetRevokedSuccessors removes the records of revoked successors that have no unfinished work of
// a predecessor, so that their number stays bounded.
func (l *TokenList) forgetRevokedSuccessors(busy map[string]bool) {
	isBusy := func(id string) bool { return busy[id] }
	unneeded := func(successor string) bool {
		return l.byID[successor] == nil && !slices.ContainsFunc(l.handOvers.predecessors[successor], isBusy)
	}
	for _, successor := range l.handOvers.where(unneeded) {
		l.handOvers.remove(successor)
	}
}

// TakesOverSchedule reports whether the actor, which has repeated the client call for a schedule,
// becomes its token.
func (a *Control) TakesOverSchedule(x *record.Schedule, at record.Moment) bool {
	actor := a.Tokens.Get(a.Actor)
	if at.Level < since.InheritedWork || actor == nil || x.By == "" {
		return false
	}
	owner, r := a.ValidToken(x.By, at.Now)
	return r.Code != record.OK || actor.Replaces(owner)
}

// Orphaned reports whether the token of a task was revoked, and has no successor.
func (a *Control) Orphaned(t *record.Task, at record.Moment) bool {
	if at.Level < since.InheritedWork || t.By == "" {
		return false
	}
	_, r := a.TokenOfWork(t.By, at.Now, at.Level)
	return r.Code != record.OK
}

// ConfinementBelow returns the confinement of the subtasks in the report that the actor has sent.
func (a *Control) ConfinementBelow(parent *record.Task, level uint64) *record.Confinement {
	if level < since.ConfinedSubtasks || parent.Deployment() != nil { // no caller chooses what a deployed method submits
		return nil
	}
	return parent.Options.Confinement().With(a.Tokens.Get(a.Actor))
}

// WidenConfinement gives a retried task the patterns of the newest tokens that extend its
// confiners.
func (a *Control) WidenConfinement(t *record.Task, now int64) {
	k := t.Options.Confinement()
	if k == nil {
		return
	}
	tokens := slices.Clone(k.Tokens)
	for i, x := range k.Tokens {
		extensions := a.Tokens.Where(func(y *record.Token) bool { return x.IsExtendedBy(y) && !y.Expired(now) })
		if len(extensions) > 0 {
			tokens[i].Namespaces = slices.MaxFunc(extensions, func(y, z *record.Token) int { return cmp.Compare(y.Created, z.Created) }).Namespaces
		}
	}
	t.Options.Confined = &record.Confinement{Tokens: tokens}
}

// A worker can run the programs and commands of one token without the sandbox. But a task keeps its
// token when another token retries it, and the tasks of a schedule or of a handler have the token
// of their origin. Such a task records that an outsider has had a part in it, and its worker then
// does not take it for the work of its token alone.
//
// For example, Ann's command has failed on her own machine, which runs her work without the
// sandbox. If Bob retries that task, he decides that it runs a second time, so it gets the part
// OutsiderStarted, and Ann's worker treats it like the work of a stranger. A retry by Ann removes
// the part. But if a handler on Bob's worker has submitted the command for a task of Ann, Bob has
// chosen its text. It has the part OutsiderChose, which stays through every retry.

// IsOutsider reports whether the current command comes from a token other than owner, and whether
// the level records that.
func (a *Control) IsOutsider(owner string, level uint64) bool {
	return level >= since.NotedOutsiders && a.Actor != "" && a.Actor != owner
}

// afterStart returns the parts of outsiders in some work of owner that the current command starts.
func (a *Control) afterStart(o *record.TaskOptions, owner string, level uint64) record.Outsiders {
	parts := o.OutsiderParts()
	switch {
	case !record.LeadsToMachineCode(o), a.Actor == "":
		return parts
	case a.IsOutsider(owner, level):
		return parts | record.OutsiderStarted
	}
	return parts &^ record.OutsiderStarted
}

// RecordStarter records who runs a task again.
func (a *Control) RecordStarter(t *record.Task, level uint64) {
	if t.Options != nil {
		t.Options.Outsiders = a.afterStart(t.Options, t.By, level)
	}
}

// InheritOutsiders passes the parts of outsiders on to a new child. The bearer of a worker's token
// chooses what its handlers submit.
func (a *Control) InheritOutsiders(child, parent *record.Task, level uint64) {
	if !record.LeadsToMachineCode(child.Options) {
		return
	}
	child.Options.Outsiders |= parent.Options.OutsiderParts()
	if parent.Options.WorkKind().Name == kinds.Handler && a.IsOutsider(parent.By, level) {
		child.Options.Outsiders |= record.OutsiderChose
	}
}

// StartedTask returns the task of a schedule that the current command runs or resumes.
func (a *Control) StartedTask(x *record.Schedule, level uint64) *record.Submit {
	return x.Task.WithOutsiders(a.afterStart(x.Task.Options, x.By, level))
}

// HandedTask returns the task of a schedule that the current command hands over to a token. A token
// that takes a schedule itself accepts its work.
func (a *Control) HandedTask(x *record.Schedule, token string, level uint64) *record.Submit {
	switch {
	case a.Actor == token:
		return x.Task.WithOutsiders(0)
	case a.IsOutsider(token, level) && x.By != token:
		return x.Task.WithOutsiders(record.OutsiderChose)
	}
	return x.Task
}

// MaxPredecessors limits the tokens whose work one token has inherited. At the limit, a hand-over
// forgets the oldest ones that have no unfinished work.
const MaxPredecessors = 1000

// HandOver revokes the token c.From, and makes c.To its successor. HandOverAllowed must have
// accepted the command. busy has the tokens that have requested unfinished work.
func (a *Control) HandOver(c *record.HandOverToken, busy map[string]bool, at record.Moment) record.Result {
	tokens := &a.Tokens
	successor := tokens.byID[c.To]
	predecessors := trimPredecessors(slices.Concat(successor.Predecessors, tokens.handOvers.predecessors[c.From], []string{c.From}), busy)
	if len(predecessors) > MaxPredecessors {
		return record.Refuse(record.Limit, "token %s would have unfinished work of more than %d earlier tokens, which is the limit: use another token", c.To, MaxPredecessors)
	}
	if tokens.byID[c.From] != nil {
		a.RemoveToken(&record.RemoveToken{ID: c.From}, at)
	}
	tokens.inherit(*successor, c.From, predecessors)
	tokens.forgetRevokedSuccessors(busy)
	return record.Result{Code: record.OK}
}

// trimPredecessors removes the oldest tokens that are not busy, until the list has at most
// MaxPredecessors. The newest token always stays.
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
