package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/work/group"
	"farm/scheduler/internal/ledger"
)

// The record of a step or loop is only a cache of its receipts. Its command meets one of these cases:
//
//	the receipts                                  the command
//	exist, and the namespaces fit them            skips the step, or returns to the loop; it gets a new record if necessary
//	exist, but the namespaces do not fit          is refused
//	are gone, with all effects                    runs again, in place of the old record
//	are gone, but an effect remains elsewhere     is refused
//
// OpenStep.Resume accepts the present state in place of a refusal. A step in one namespace is never
// refused, because it counts as a single task.

// replay is the command of a named step or loop, with the receipts that it finds.
type replay struct {
	*ledgers
	c        *OpenStep
	x        *stepRecord       // the record with its ID, or nil
	original *stepRecord       // x, if the receipts are in copies of its namespaces
	key      string            // of its receipts
	receipts []*ledger.Receipt // by position in the command's group; nil where it has none
	found    int               // their number
	lost     []string          // members from which its receipt is gone
}

// replayOf returns nil for a command that has no receipts.
func (b *ledgers) replayOf(c *OpenStep) *replay {
	asked := &stepRecord{id: c.ID, group: c.Group, stepProgress: stepProgress{rounds: c.Rounds}}
	p := &replay{ledgers: b, c: c, x: b.steps.find(c.ID), key: b.stepKey(asked), receipts: make([]*ledger.Receipt, len(c.Group))}
	if p.key == "" {
		return nil
	}
	if p.x != nil {
		p.key = cmp.Or(b.stepKey(p.x), p.key)
	}
	p.findReceipts()
	if p.found == 0 && p.x == nil && c.Rounds == 0 { // it may have begun in one namespace
		p.key = c.ID
		p.findReceipts()
		isOfTask := func(r *ledger.Receipt) bool { return r == nil || r.Kind == ledger.Single }
		if p.found == 0 || (!c.Watched && !c.Resume && !slices.ContainsFunc(p.receipts, not(isOfTask))) {
			p.key, p.found = c.ID+groupMark, 0
			clear(p.receipts)
		}
	}
	p.findOriginal()
	p.findLosses()
	return p
}

func not[T any](f func(T) bool) func(T) bool { return func(x T) bool { return !f(x) } }

func (p *replay) findReceipts() {
	for position, name := range p.c.Group {
		p.receipts[position] = p.find(name, p.key)
		if p.receipts[position] != nil {
			p.found++
		}
	}
}

// first returns one of the receipts, or nil.
func (p *replay) first() *ledger.Receipt { return cmp.Or(p.receipts...) }

func (p *replay) isLoop() bool { return p.c.Rounds > 0 }

// isSingle reports whether the command counts as a single task.
func (p *replay) isSingle() bool { return len(p.c.Group) == 1 && !p.isLoop() }

// group returns the namespaces in which the command has run before, as far as the farm knows.
func (p *replay) group() []string {
	if p.x != nil && !p.isInCopies() {
		return p.x.group
	}
	return p.c.Group
}

func (p *replay) author() string { return ledger.Author(p.key, p.group()[0]) }

// isInCopies reports whether the receipts stem from forks or imports, so that the record does not describe them.
func (p *replay) isInCopies() bool { return p.x != nil && p.x == p.original }

func (p *replay) findOriginal() {
	if p.x == nil || p.found == 0 {
		return
	}
	isMember := make(map[string]bool, len(p.x.group))
	for _, name := range p.x.group {
		isMember[name] = true
	}
	for position, r := range p.receipts {
		isOfRecord := r != nil && isMember[p.c.Group[position]]
		if isOfRecord && (!p.x.isLoop() || p.x.owns(r)) {
			return
		}
	}
	p.original = p.x
}

// owns reports whether the receipt of a loop stands for the rounds in its record.
func (x *stepRecord) owns(r *ledger.Receipt) bool {
	return r.Order == x.serial || (r.Rounds.Done == x.done && x.round == x.done && !r.Rounds.IsTorn)
}

// findLosses sets replay.lost. Without a record, only the other receipts tell that a member must have had one.
func (p *replay) findLosses() {
	hasRecord := p.x != nil && !p.isInCopies()
	wasWhole := p.found > 0 && p.first().Kind != ledger.Single // the group of a single task can grow
	needsAll := !hasRecord && wasWhole && (p.isLoop() || p.hasMessages())
	for position, name := range p.group() {
		r := p.find(name, p.key)
		isGone := r == nil
		if r != nil && r.Kind == ledger.Loop {
			isGone = (hasRecord && !p.x.owns(r)) || (!hasRecord && r.Rounds.Done != p.first().Rounds.Done)
		}
		hadReceipt := needsAll || (hasRecord && p.x.members[position]&memberReceipt != 0)
		if isGone && (hadReceipt || p.partWithReceipt(position) != nil) {
			p.lost = append(p.lost, name)
		}
	}
}

// partWithReceipt returns the part of a plain step at a position of replay.group, if it has left a receipt.
func (p *replay) partWithReceipt(position int) *TaskRecord {
	id := group.TaskID(p.c.ID, position)
	switch {
	case p.x != nil && p.x.isLoop(), p.x == nil && p.isLoop():
		return nil
	case p.x != nil && !p.isInCopies():
		id = p.x.partID(0, position)
	}
	t := p.tasks.find(id)
	isOwn := t != nil && t.facts.hasReceipt && t.Namespace == p.group()[position] && !t.isOfOtherStep(p.c.ID)
	if !isOwn || p.find(t.Namespace, t.ID) != nil { // a step without a record has the receipts of single tasks
		return nil
	}
	return t
}

// hasMessages reports whether the members may have changed each other, so that none can run again alone.
func (p *replay) hasMessages() bool {
	hasMessage := func(r *ledger.Receipt) bool { return r != nil && (r.Sent || r.Received) }
	return (p.x != nil && p.x.trace.hasSent) || slices.ContainsFunc(p.receipts, hasMessage)
}

// isGone reports whether the command has run before, and no member has its effect any more.
func (p *replay) isGone() bool {
	isUndone := p.x != nil && p.x.undone
	return p.staying() == nil && (len(p.lost) > 0 || isUndone || (p.x == nil && len(p.Outliving(p.author())) > 0))
}

// staying returns the members that still have the effect.
func (p *replay) staying() []string {
	lost := map[string]bool{}
	for _, name := range p.lost {
		lost[name] = true
	}
	var names []string
	for _, name := range p.group() {
		if !lost[name] && p.find(name, p.key) != nil {
			names = append(names, name)
		}
	}
	return names
}

// canRunAgain reports whether the command can run again where its effect is gone, without a second effect anywhere.
func (p *replay) canRunAgain() bool {
	record := p.x
	if p.isInCopies() {
		record = nil
	}
	isWhole := p.staying() == nil || (!p.isLoop() && !p.hasMessages())
	return isWhole && !p.outlives(p.author(), record) && p.lackedTask() == ""
}

// lackedTask returns the author of a single task whose effect a member lacks, or "".
func (p *replay) lackedTask() string {
	for _, name := range p.lost {
		if l := p.Of(name); l != nil && l.Lacks != "" && !p.isSingle() {
			return l.Lacks
		}
	}
	return ""
}

// prepare refuses the command, or brings the record into agreement with the receipts. p can be nil.
func (p *replay) prepare(by string, at moment) Result {
	if p == nil || p.isWindingUp() {
		return Result{Code: OK} // the usual rules refuse the latter
	}
	if r := p.workAllowed(); r.Code != OK {
		return r
	}
	hasLoss := len(p.lost) > 0 || p.isGone()
	runsAgain := hasLoss && p.canRunAgain() && !(p.c.Resume && p.x != nil && !p.x.undone && p.isLoop())
	if !p.c.Resume && !p.isSingle() {
		if r := p.replayAllowed(hasLoss && !runsAgain); r.Code != OK {
			return r
		}
	}
	switch {
	case p.isInCopies() && !p.recordYields():
		return Result{Code: OK} // the usual rules name the conflict
	case p.isInCopies(), runsAgain && p.staying() == nil:
		if r := p.forgetRecord(at); r.Code != OK {
			return r
		}
	case runsAgain:
		p.forgetLostParts(at)
	case hasLoss && p.x != nil && (p.c.Resume || !p.x.undone):
		p.acceptLosses(at)
	case hasLoss && p.x == nil && p.c.Resume:
		p.replaceLostReceipts()
	}
	if p.x == nil && p.found > 0 {
		return p.restoreRecord(by, at)
	}
	return Result{Code: OK}
}

// isWindingUp reports whether the record is being removed, or its undo has left an effect.
func (p *replay) isWindingUp() bool {
	return p.x != nil && (p.x.ending || (p.x.undone && p.staying() != nil))
}

// workAllowed compares the command with receipts that have no record, and checks that new ones have room.
func (p *replay) workAllowed() Result {
	for position, r := range p.receipts {
		name, id := p.c.Group[position], p.c.ID
		switch {
		case r == nil && p.Of(name).IsFull() && !p.isSingle():
			return refuse(Conflict, `namespace %s has no room for the receipts of further steps and loops: `+
				`run %s without an ID, or go on in a new namespace`, name, id)
		case r == nil, p.x != nil && !p.isInCopies():
		case r.Kind == ledger.Loop && !p.isLoop():
			return refuse(Conflict, "step %s is a loop of %d rounds: add --rounds (Rounds), or use another ID for other work", id, r.Rounds.Done)
		case r.Kind != ledger.Loop && p.isLoop():
			return refuse(Conflict, "step %s exists without rounds: use another ID for the loop", id)
		case r.Kind != ledger.Loop:
		case r.Rounds.Place != uint64(position) || r.Rounds.Members != uint64(len(p.c.Group)):
			return refuse(Conflict, "loop %s exists with other namespaces: name them as the loop did, and use another ID only for new work", id)
		case !p.c.Resume && !r.Request.Equal(requestOf(id, p.c.Task.Body, p.c.Task.Options)):
			return refuse(Conflict, "loop %s exists with other code: only --resume (Resume) changes the code, after a failure or a stop", id)
		}
	}
	return Result{Code: OK}
}

// each calls fn for the receipts of the command, also those outside its group, until fn returns false.
func (p *replay) each(fn func(namespace string, l *ledger.Ledger, r *ledger.Receipt) bool) {
	if p.found == 0 {
		return
	}
	for position, r := range p.receipts {
		if name := p.c.Group[position]; r != nil && !fn(name, p.Of(name), r) {
			return
		}
	}
	for _, name := range p.Reach(p.author()) {
		if r := p.find(name, p.author()); r != nil && !fn(name, p.Of(name), r) {
			return
		}
	}
}

// gainsRounds reports whether the command asks a loop for rounds that it has not run, and whether it had ended.
func (p *replay) gainsRounds() (gains, hadEnded bool) {
	switch r := p.first(); {
	case r == nil || r.Kind != ledger.Loop:
		return false, false
	case p.x != nil && !p.isInCopies():
		return !p.x.agreed && p.c.Rounds > p.x.done, r.HasRun
	default:
		return !r.Rounds.Agreed && p.c.Rounds > r.Rounds.Done, r.HasRun
	}
}

// recordYields reports whether the record can give its ID to the copies of its namespaces.
func (p *replay) recordYields() bool {
	x := p.x
	hasReceipts := slices.ContainsFunc(x.group, func(name string) bool {
		r := p.find(name, p.key)
		return r != nil && (!x.isLoop() || x.owns(r))
	})
	if !hasReceipts {
		return x.isLoop() || x.live == 0
	}
	j := p.steps.journals.ofStep(x)
	return p.steps.open[x.id] == nil && (j == nil || j.fileBytes == 0)
}

// forgetRecord removes the record and the tasks of the command's earlier run.
func (p *replay) forgetRecord(at moment) Result {
	x := p.x
	if x != nil && x.isLoop() && (x.live > 0 || x.failed > 0) {
		r := refuse(Conflict, `the namespaces of loop %s were removed: remove the loop too, with "farm task remove %[1]s"`, x.id)
		r.Leftover = true
		return r
	}
	if !p.isInCopies() {
		p.forgetLostParts(at)
		p.SetReach(p.author(), nil)
	}
	p.x = nil
	if x == nil {
		return Result{Code: OK}
	}
	for _, t := range p.tasks.failedInStep(x, 0, maxGroup) {
		if !p.retention.needed(t.ID, at) && !p.retention.keptForReply(t) {
			p.retention.forgetFinished(t, at)
		}
	}
	p.steps.reopen(x, at.now)
	p.gate.release(x, at)
	x.releaseCode(p.retention.blobs, at.now)
	p.steps.remove(x)
	return Result{Code: OK}
}

// forgetLostParts lets the parts of a plain step run again where their receipts are gone.
func (p *replay) forgetLostParts(at moment) {
	isWhole := p.staying() == nil
	for position, name := range p.group() {
		if !isWhole && p.find(name, p.key) != nil {
			continue
		}
		t := p.partWithReceipt(position)
		if isWhole && t == nil && p.x != nil && !p.x.isLoop() { // it has succeeded in a namespace without items
			t = p.tasks.find(p.x.partID(0, position))
			if t != nil && (t.State != Succeeded || t.link() == nil) {
				t = nil
			}
		}
		if t != nil && !p.retention.needed(t.ID, at) {
			p.retention.forgetFinished(t, at)
		}
		if p.x != nil && p.x.members[position]&memberReceipt != 0 && !isWhole {
			p.steps.reopen(p.x, at.now)
			p.x.members[position] = 0
		}
	}
}

// acceptLosses lets the command count as done where its effect is gone.
func (p *replay) acceptLosses(at moment) {
	x := p.x
	if !p.c.Resume { // a single task is skipped each time
		if l := p.Of(x.group[0]); l != nil {
			l.NoteLack(p.author())
		}
		return
	}
	p.steps.reopen(x, at.now)
	for position, name := range x.group {
		if !slices.Contains(p.lost, name) {
			continue
		}
		if t := p.partWithReceipt(position); t != nil {
			t.facts.hasReceipt = false
			p.rec.Put("t/"+t.ID, t.append(nil))
		}
		if r := p.find(name, p.key); r != nil && x.isLoop() {
			r.Order = x.serial
			p.Of(name).Put(r)
		}
		x.members[position] &^= memberReceipt
	}
	if x.undone {
		x.undone, x.tookBack = false, false
		x.round, x.created, x.stopping = x.done, uint64(len(x.group)), x.isLoop()
	}
}

// replaceLostReceipts is acceptLosses for a command without a record. Its new receipts have no result.
func (p *replay) replaceLostReceipts() {
	pattern := ledger.Receipt{Key: p.key, Kind: ledger.Step, Order: p.counters.Order + 1, HasRun: true, Sent: true}
	if p.isLoop() {
		pattern.Kind, pattern.Rounds.Done, pattern.Request = ledger.Loop, p.c.Rounds, requestOf(p.c.ID, p.c.Task.Body, p.c.Task.Options)
	}
	if r := p.first(); r != nil {
		pattern.Request, pattern.Rounds, pattern.HasRun = r.Request, r.Rounds, r.HasRun || !p.isLoop()
	}
	for position, name := range p.c.Group {
		n := p.namespaces.getOrEmpty(name)
		if p.receipts[position] != nil || !n.Exists() {
			continue
		}
		r := pattern
		r.Rounds.Place, r.Rounds.Members = uint64(position), uint64(len(p.c.Group))
		p.receipts[position] = p.begin(n, &r, ledger.Work{Lasts: true}, n.Version)
		p.Of(name).Put(&r)
		p.found++
	}
}

// restoreRecord creates the record of a step or loop from its receipts.
func (p *replay) restoreRecord(by string, at moment) Result {
	c, r := p.c, p.first()
	x := &stepRecord{id: c.ID, group: c.Group, members: make([]memberFlags, len(c.Group))}
	x.by, x.began, x.rounds, x.trace.isRestored = by, r.At, c.Rounds, true
	x.alone = !strings.HasSuffix(p.key, groupMark)
	if x.alone {
		x.aloneAt = uint64(max(slices.IndexFunc(p.receipts, func(r *ledger.Receipt) bool { return r != nil && r.Kind == ledger.Single }), 0))
	}
	if r := p.steps.spaceForStep(x); r.Code != OK {
		return r
	}
	p.counters.Order++
	x.serial = p.counters.Order
	if x.isLoop() {
		x.done, x.round, x.created = r.Rounds.Done, r.Rounds.Done, uint64(len(x.group))
		x.rounds, x.agreed = max(c.Rounds, x.done), r.Rounds.Agreed
		x.stopping, x.stretch.cadence.hasDefault = !x.hasSucceeded(), true
		x.task = c.Task.asStepTask()
	}
	for position, r := range p.receipts {
		if r == nil {
			continue
		}
		x.members[position] = memberReceipt
		x.trace.hasSent = x.trace.hasSent || r.Sent
		if x.isLoop() {
			r.Order, r.Rounds = x.serial, x.roundsAt(position)
			p.Of(x.group[position]).Put(r)
		}
	}
	p.steps.add(x)
	p.steps.define(x)
	p.steps.changed(x, at.now)
	p.x = x
	return Result{Code: OK}
}

// hasLeftReceipts reports whether a member of the command's group has a receipt of it. p can be nil.
func (p *replay) hasLeftReceipts() bool { return p != nil && p.found > 0 }

// follow records that the farm has accepted the command. p can be nil.
func (p *replay) follow(token *Token, at moment) {
	if p == nil {
		return
	}
	gains, hadEnded := p.gainsRounds()
	if p.c.Resume {
		p.accept()
	}
	p.each(func(_ string, l *ledger.Ledger, r *ledger.Receipt) bool {
		if gains && hadEnded {
			if later, obstacle := l.Successors(r); obstacle == nil {
				l.Reopen(r, later)
			}
			r.HasRun = r.Kind != ledger.Loop
			l.Put(r)
		}
		l.Skip(r, p.counters.Order)
		return true
	})
	x := p.steps.find(p.c.ID)
	switch {
	case x == nil:
	case x.isLoop():
		x.trace.escaped = x.trace.escaped || actsOutside(x.task.Options.Needs)
		p.followLoop(x, token, at)
	default:
		p.followStep(x)
	}
}

// accept lets the user go on with the present values.
func (p *replay) accept() {
	if p.found > 0 {
		p.SetReach(p.author(), p.Outliving(p.author()))
	}
	p.each(func(_ string, l *ledger.Ledger, r *ledger.Receipt) bool {
		l.Accept(r)
		return true
	})
	for _, name := range p.lost {
		if l := p.Of(name); l != nil {
			l.Accept(nil)
		}
	}
}

// followStep lets a plain step expect no part that has a receipt.
func (p *replay) followStep(x *stepRecord) {
	for position, r := range p.receipts {
		own, isMember := x.positions[p.c.Group[position]]
		if r != nil && r.HasRun && isMember {
			x.members[own] |= partSucceeded | memberReceipt
			x.expect(own, false)
		}
	}
}

// followLoop binds the receipts of a loop to its record, and revives the last parts of one that has ended.
func (p *replay) followLoop(x *stepRecord, token *Token, at moment) {
	for position, r := range p.receipts {
		if r == nil {
			continue
		}
		if r.Order != x.serial {
			r.Order = x.serial
			p.Of(x.group[position]).Put(r)
		}
		id := x.partID(x.round, position)
		if x.hasSucceeded() && p.tasks.find(id) == nil {
			part := x.task.in(id, x.group[position])
			p.revive(part, r, token, at)
		}
	}
}
