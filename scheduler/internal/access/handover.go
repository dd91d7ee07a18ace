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
	Predecessors map[string][]string // by successor, the oldest first; a list never changes
	successors   map[string]string   // by predecessor
}

func (h *handOvers) Load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a hand-over", Got: v, Want: record.RecordVersion}
	}
	h.index(r.String(), record.ReadStrings(r))
	return r.Done()
}

func (h *handOvers) index(successor string, predecessors []string) {
	h.Predecessors[successor] = predecessors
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
	for _, id := range h.Predecessors[successor] {
		delete(h.successors, id)
	}
	delete(h.Predecessors, successor)
	h.rec.Delete(SuccessorPrefix + successor)
}

// where returns the successors for which keep returns true, sorted.
func (h *handOvers) where(keep func(successor string) bool) (out []string) {
	for successor := range h.Predecessors { // sorted below
		if keep(successor) {
			out = append(out, successor)
		}
	}
	slices.Sort(out)
	return out
}

// OwnerOf returns the ID of the token that owns the work which the token by has requested.
func (l *TokenList) OwnerOf(by string) string {
	if successor, ok := l.HandOvers.successors[by]; ok {
		return successor
	}
	return by
}

// HandOverAllowed checks the two tokens of a hand-over.
func (a *Control) HandOverAllowed(c *record.HandOverToken, at record.Moment) record.Result {
	successor, owner := a.Tokens.ByID[c.To], a.Tokens.OwnerOf(c.From)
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

// Inherit replaces a token by a copy with other predecessors, which include those of the token
// from.
func (l *TokenList) Inherit(successor record.Token, from string, predecessors []string) {
	l.HandOvers.remove(from)
	l.HandOvers.put(successor.ID, predecessors)
	l.index(&successor)
}

// ForgetRevokedSuccessors removes the records of revoked successors that have no unfinished work of
// a predecessor, so that their number stays bounded.
func (l *TokenList) ForgetRevokedSuccessors(busy map[string]bool) {
	isBusy := func(id string) bool { return busy[id] }
	unneeded := func(successor string) bool {
		return l.ByID[successor] == nil && !slices.ContainsFunc(l.HandOvers.Predecessors[successor], isBusy)
	}
	for _, successor := range l.HandOvers.where(unneeded) {
		l.HandOvers.remove(successor)
	}
}

// TakesOverSchedule reports whether the actor, which has repeated the client call for a schedule,
// becomes its token.
func (a *Control) TakesOverSchedule(x *record.Schedule, at record.Moment) bool {
	actor := a.Token(a.Actor)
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
	return parent.Options.Confinement().With(a.Token(a.Actor))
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
