package access

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Each task, job and schedule belongs to the token that has submitted it, and has its rights. Such
// work passes to another token in three ways. In each, the new token must be able to submit that
// work itself.
//
//   - An administrator hands over one schedule, or all work of a token.
//   - A token repeats the client call that has created a schedule, and the token of that schedule
//     has ended, or is an older one with the same rights (TakesOverSchedule).
//   - A token retries a task whose token was revoked (Orphaned).
//
// A token can have millions of tasks, so the hand-over of a token changes no task and no job. These
// keep the ID of the revoked token, the predecessor. handOvers maps that ID to the new token, the
// successor, whose rights they have from then on.

// SuccessorPrefix begins the key of the record with the predecessors of a token.
const SuccessorPrefix = "TH/"

// MaxPredecessors limits the tokens whose work one token has inherited. At the limit, a hand-over
// forgets the oldest ones that have no unfinished work.
const MaxPredecessors = 1000

// handOvers knows the successors of revoked tokens. It writes each change to the record
// TH/<successor>. That record outlasts the successor, so that a later hand-over of the revoked
// successor includes the work that it had inherited.
type handOvers struct {
	rec          record.Records
	predecessors map[string][]string // by successor, the oldest first; a list never changes
	successors   map[string]string   // by predecessor
}

// OwnerOf returns the ID of the token that now owns the work of the given token: its successor
// after a hand-over, and otherwise that token itself.
func (l *TokenList) OwnerOf(id string) string {
	if successor, ok := l.handOvers.successors[id]; ok {
		return successor
	}
	return id
}

// HandOverAllowed checks the two tokens of a hand-over.
func (c *Control) HandOverAllowed(cmd *record.HandOverToken, at record.Moment) record.Result {
	successor := c.Tokens.byID[cmd.To]
	owner := c.Tokens.OwnerOf(cmd.From)
	switch {
	case at.Level < since.InheritedWork:
		return record.Refuse(record.Invalid, "handing over a token needs feature level %d: upgrade all nodes", since.InheritedWork)
	case !record.ValidName(cmd.From): // also refuses the ID of a node's key, which a later node can have again
		return record.Refuse(record.Invalid, "%.200q is not the ID of a token", cmd.From)
	case successor == nil:
		return record.Refuse(record.NotFound, "there is no token %.200s", cmd.To)
	case cmd.From == cmd.To:
		return record.Refuse(record.Invalid, "token %s cannot be handed over to itself", cmd.To)
	case owner == cmd.To:
		return record.Result{Code: record.Duplicate}
	case owner != cmd.From:
		return record.Refuse(record.Conflict, "the work of token %s belongs to token %s: hand over that token", cmd.From, owner)
	case cmd.From == c.Actor:
		return record.Refuse(record.Conflict, "token %s cannot revoke itself: use another token with the role admin", cmd.From)
	case successor.Expired(at.Now):
		return record.Refuse(record.Conflict, "token %s has expired", cmd.To)
	case successor.May(record.MayRun|record.MayCall).Code != record.OK:
		return record.Refuse(record.Conflict, `token %s has the role %s, which cannot own work: use the role run or admin, or "farm token remove"`, cmd.To, successor.Role)
	}
	return record.Result{Code: record.OK}
}

// HandOver revokes the token cmd.From, and makes cmd.To its successor. HandOverAllowed must have
// accepted the command. busy has the IDs of the tokens that have submitted unfinished work.
func (c *Control) HandOver(cmd *record.HandOverToken, busy map[string]bool, at record.Moment) record.Result {
	tokens := &c.Tokens
	successor := tokens.byID[cmd.To]
	// The successor also inherits the work that the revoked token has inherited.
	predecessors := slices.Concat(successor.Predecessors, tokens.handOvers.predecessors[cmd.From], []string{cmd.From})
	predecessors = trimPredecessors(predecessors, busy)
	if len(predecessors) > MaxPredecessors {
		return record.Refuse(record.Limit, "token %s would have unfinished work of more than %d earlier tokens, which is the limit: use another token", cmd.To, MaxPredecessors)
	}
	if tokens.byID[cmd.From] != nil {
		c.RemoveToken(&record.RemoveToken{ID: cmd.From}, at)
	}
	tokens.inherit(*successor, cmd.From, predecessors)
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

// inherit stores the new predecessors of a successor, and deletes the record of the token with the
// ID from, which was handed over. The successor is a copy, because a stored token never changes.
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

// TakesOverSchedule reports whether the token of the current command, which has repeated the client
// call for a schedule, becomes the token of that schedule. It does if the present token is revoked
// or expired, or is an older one with the same rights.
func (c *Control) TakesOverSchedule(schedule *record.Schedule, at record.Moment) bool {
	actor := c.Tokens.Get(c.Actor)
	if at.Level < since.InheritedWork || actor == nil || schedule.By == "" {
		return false
	}
	owner, r := c.ValidToken(schedule.By, at.Now)
	return r.Code != record.OK || actor.Replaces(owner)
}

// Orphaned reports whether the token of a task was revoked, and has no successor.
func (c *Control) Orphaned(task *record.Task, at record.Moment) bool {
	if at.Level < since.InheritedWork || task.By == "" {
		return false
	}
	_, r := c.TokenOfWork(task.By, at.Now, at.Level)
	return r.Code != record.OK
}

// put replaces the predecessors of a successor, in memory and in its record.
func (h *handOvers) put(successor string, predecessors []string) {
	h.remove(successor)
	h.index(successor, predecessors)
	b := wire.AppendString([]byte{record.RecordVersion}, successor)
	h.rec.Put(SuccessorPrefix+successor, record.AppendStrings(b, predecessors))
}

func (h *handOvers) index(successor string, predecessors []string) {
	h.predecessors[successor] = predecessors
	for _, id := range predecessors {
		h.successors[id] = successor
	}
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

func (h *handOvers) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a hand-over", Got: v, Want: record.RecordVersion}
	}
	successor := r.String()
	h.index(successor, record.ReadStrings(r))
	return r.Done()
}
