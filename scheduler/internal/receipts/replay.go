package receipts

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/work/group"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// The record of a step or loop is only a cache of its receipts. Its command meets one of these
// cases:
//
//	the receipts                                  the command
//	exist, and the namespaces fit them            skips the step, or returns to the loop; it gets a new record if necessary
//	exist, but the namespaces do not fit          is refused
//	are gone, with all effects                    runs again, in place of the old record
//	are gone, but an effect remains elsewhere     is refused
//
// OpenStep.Resume accepts the present state in place of a refusal. A step in one namespace is never
// refused, because it counts as a single task.

// Replay is the command of a named step or loop, with the receipts that it finds.
type Replay struct {
	*Book
	command  *record.OpenStep
	step     *loops.Step       // the record with its ID, or nil
	original *loops.Step       // step, if the receipts are in copies of its namespaces
	key      string            // of its receipts
	receipts []*ledger.Receipt // by position in the command's group; nil where it has none
	found    int               // their number
	lost     []string          // members from which its receipt is gone
}

// ReplayOf finds the receipts and the record for the command of a step or loop. It returns nil if
// that command leaves no receipts. The caller calls [Replay.Prepare], applies the usual rules of
// steps, and calls [Replay.Follow] if these accept the command.
func (b *Book) ReplayOf(c *record.OpenStep) *Replay {
	asked := &loops.Step{ID: c.ID, Group: c.Group, Progress: loops.Progress{Rounds: c.Rounds}}
	p := &Replay{Book: b, command: c, step: b.steps.Find(c.ID), key: b.stepKey(asked), receipts: make([]*ledger.Receipt, len(c.Group))}
	if p.key == "" {
		return nil
	}
	if p.step != nil {
		p.key = cmp.Or(b.stepKey(p.step), p.key)
	}
	p.findReceipts()
	if p.found == 0 && p.step == nil && c.Rounds == 0 { // it may have begun in one namespace
		p.key = c.ID
		p.findReceipts()
		isOfTask := func(r *ledger.Receipt) bool { return r == nil || r.Kind == ledger.Single }
		// With only the receipts of single tasks, the command counts as a new step, unless it is a
		// resumption or its client waits for the messages (Watched).
		if p.found == 0 || (!c.Watched && !c.Resume && !slices.ContainsFunc(p.receipts, not(isOfTask))) {
			p.key, p.found = c.ID+groupSuffix, 0
			clear(p.receipts)
		}
	}
	p.findOriginal()
	p.findLosses()
	return p
}

func not[T any](f func(T) bool) func(T) bool { return func(x T) bool { return !f(x) } }

// findReceipts looks for the key in each member of the command's group.
func (p *Replay) findReceipts() {
	for position, name := range p.command.Group {
		p.receipts[position] = p.find(name, p.key)
		if p.receipts[position] != nil {
			p.found++
		}
	}
}

// findOriginal sets Replay.original if no receipt belongs to the record. The user has then forked
// or imported the namespaces, and runs the script on the copies.
func (p *Replay) findOriginal() {
	if p.step == nil || p.found == 0 {
		return
	}
	isMember := make(map[string]bool, len(p.step.Group))
	for _, name := range p.step.Group {
		isMember[name] = true
	}
	for position, r := range p.receipts {
		isOfRecord := r != nil && isMember[p.command.Group[position]]
		if isOfRecord && (!p.step.IsLoop() || p.step.Owns(r)) {
			return
		}
	}
	p.original = p.step
}

// findLosses sets Replay.lost. Without a record, only the other receipts tell that a member must
// have had one.
func (p *Replay) findLosses() {
	hasRecord := p.step != nil && !p.isInCopies()
	wasWhole := p.found > 0 && p.first().Kind != ledger.Single // the group of a single task can grow
	needsAll := !hasRecord && wasWhole && (p.isLoop() || p.hasMessages())
	for position, name := range p.earlierGroup() {
		r := p.find(name, p.key)
		isGone := r == nil
		if r != nil && r.Kind == ledger.Loop {
			isGone = (hasRecord && !p.step.Owns(r)) || (!hasRecord && r.Rounds.Done != p.first().Rounds.Done)
		}
		hadReceipt := needsAll || (hasRecord && p.step.Members[position]&loops.MemberReceipt != 0)
		if isGone && (hadReceipt || p.partWithReceipt(position) != nil) {
			p.lost = append(p.lost, name)
		}
	}
}

// Prepare refuses the command, or brings the record into agreement with the receipts. p can be nil.
func (p *Replay) Prepare(by string, at record.Moment) record.Result {
	if p == nil || p.isWindingUp() {
		return record.Result{Code: record.OK} // the usual rules refuse a step that winds up
	}
	if r := p.workAllowed(); r.Code != record.OK {
		return r
	}
	hasLoss := len(p.lost) > 0 || p.isGone()
	// The resumption of a loop that has a record accepts the losses instead.
	runsAgain := hasLoss && p.canRunAgain() && !(p.command.Resume && p.step != nil && !p.step.Undone && p.isLoop())
	if !p.command.Resume && !p.isSingle() {
		if r := p.replayAllowed(hasLoss && !runsAgain); r.Code != record.OK {
			return r
		}
	}
	switch {
	case p.isInCopies() && !p.recordYields():
		return record.Result{Code: record.OK} // the usual rules name the conflict
	case p.isInCopies(), runsAgain && p.staying() == nil:
		if r := p.forgetRecord(at); r.Code != record.OK {
			return r
		}
	case runsAgain:
		p.forgetLostParts(at)
	case hasLoss && p.step != nil && (p.command.Resume || !p.step.Undone):
		p.acceptLosses(at)
	case hasLoss && p.step == nil && p.command.Resume:
		p.replaceLostReceipts()
	}
	if p.step == nil && p.found > 0 {
		return p.restoreRecord(by, at)
	}
	return record.Result{Code: record.OK}
}

// isWindingUp reports whether the record is being removed, or its undo has left an effect.
func (p *Replay) isWindingUp() bool {
	return p.step != nil && (p.step.Ending || (p.step.Undone && p.staying() != nil))
}

// workAllowed compares the command with receipts that have no record, and checks that new ones fit
// into their ledgers.
func (p *Replay) workAllowed() record.Result {
	for position, r := range p.receipts {
		name, id := p.command.Group[position], p.command.ID
		switch {
		case r == nil && p.ledgers.Of(name).IsFull() && !p.isSingle():
			return record.Refuse(record.Conflict, `namespace %s has no room for the receipts of further steps and loops: `+
				`run %s without an ID, or go on in a new namespace`, name, id)
		case r == nil, p.step != nil && !p.isInCopies():
		case r.Kind == ledger.Loop && !p.isLoop():
			return record.Refuse(record.Conflict, "step %s is a loop of %d rounds: add --rounds (Rounds), or use another ID for other work", id, r.Rounds.Done)
		case r.Kind != ledger.Loop && p.isLoop():
			return record.Refuse(record.Conflict, "step %s exists without rounds: use another ID for the loop", id)
		case r.Kind != ledger.Loop:
		case r.Rounds.Place != uint64(position) || r.Rounds.Members != uint64(len(p.command.Group)):
			return record.Refuse(record.Conflict, "loop %s exists with other namespaces: name them as the loop did, and use another ID only for new work", id)
		case !p.command.Resume && !r.Request.Equal(requestOf(id, p.command.Task.Body, p.command.Task.Options)):
			return record.Refuse(record.Conflict, "loop %s exists with other code: only --resume (Resume) changes the code, after a failure or a stop", id)
		}
	}
	return record.Result{Code: record.OK}
}

// canRunAgain reports whether the command can run again where its effect is gone, without a second
// effect anywhere.
func (p *Replay) canRunAgain() bool {
	record := p.step
	if p.isInCopies() {
		record = nil
	}
	isWhole := p.staying() == nil || (!p.isLoop() && !p.hasMessages())
	return isWhole && !p.outlives(p.author(), record) && p.lackedTask() == ""
}

// recordYields reports whether the record can give its ID to the copies of its namespaces.
func (p *Replay) recordYields() bool {
	x := p.step
	hasReceipts := slices.ContainsFunc(x.Group, func(name string) bool {
		r := p.find(name, p.key)
		return r != nil && (!x.IsLoop() || x.Owns(r))
	})
	if !hasReceipts {
		return x.IsLoop() || x.Live == 0
	}
	j := p.steps.Histories.OfStep(x)
	return p.steps.Get(x.ID) == nil && (j == nil || j.FileBytes == 0)
}

// forgetRecord removes the record and the tasks of the command's earlier run.
func (p *Replay) forgetRecord(at record.Moment) record.Result {
	x := p.step
	if x != nil && x.IsLoop() && (x.Live > 0 || x.Failed > 0) {
		r := record.Refuse(record.Conflict, `the namespaces of loop %s were removed: remove the loop too, with "farm task remove %[1]s"`, x.ID)
		r.Leftover = true
		return r
	}
	if !p.isInCopies() {
		p.forgetLostParts(at)
		p.ledgers.SetReach(p.author(), nil)
	}
	p.step = nil
	if x == nil {
		return record.Result{Code: record.OK}
	}
	for _, t := range loops.FailedInStep(p.tasks, x, 0, record.MaxGroup) {
		if !p.retention.Needed(t.ID, at) && !p.retention.KeptForReply(t) {
			p.retention.ForgetFinished(t, at)
		}
	}
	p.steps.Reopen(x, at.Now)
	p.gate.Release(x, at)
	x.ReleaseCode(p.blobs, at.Now)
	p.steps.Remove(x)
	return record.Result{Code: record.OK}
}

// forgetLostParts lets the parts of a plain step run again where their receipts are gone.
func (p *Replay) forgetLostParts(at record.Moment) {
	isWhole := p.staying() == nil
	for position, name := range p.earlierGroup() {
		if !isWhole && p.find(name, p.key) != nil {
			continue
		}
		t := p.partWithReceipt(position)
		if isWhole && t == nil && p.step != nil && !p.step.IsLoop() { // it has succeeded in a namespace without items
			t = p.tasks.Find(p.step.PartID(0, position))
			if t != nil && (t.State != record.Succeeded || t.Link() == nil) {
				t = nil
			}
		}
		if t != nil && !p.retention.Needed(t.ID, at) {
			p.retention.ForgetFinished(t, at)
		}
		if p.step != nil && p.step.Members[position]&loops.MemberReceipt != 0 && !isWhole {
			p.steps.Reopen(p.step, at.Now)
			p.step.Members[position] = 0
		}
	}
}

// acceptLosses lets the command count as done where its effect is gone.
func (p *Replay) acceptLosses(at record.Moment) {
	x := p.step
	if !p.command.Resume { // a single task is skipped each time
		if l := p.ledgers.Of(x.Group[0]); l != nil {
			l.NoteLack(p.author())
		}
		return
	}
	p.steps.Reopen(x, at.Now)
	for position, name := range x.Group {
		if !slices.Contains(p.lost, name) {
			continue
		}
		if t := p.partWithReceipt(position); t != nil {
			t.Facts.HasReceipt = false
			p.rec.Put("t/"+t.ID, t.Append(nil))
		}
		if r := p.find(name, p.key); r != nil && x.IsLoop() {
			r.Order = x.Serial
			p.ledgers.Of(name).Put(r)
		}
		x.Members[position] &^= loops.MemberReceipt
	}
	if x.Undone {
		x.Undone, x.TookBack = false, false
		x.Round, x.Created, x.Stopping = x.Done, uint64(len(x.Group)), x.IsLoop()
	}
}

// replaceLostReceipts is acceptLosses for a command without a record. Its new receipts have no
// result.
func (p *Replay) replaceLostReceipts() {
	pattern := ledger.Receipt{Key: p.key, Kind: ledger.Step, Order: p.counters.Order + 1, HasRun: true, Sent: true}
	if p.isLoop() {
		pattern.Kind, pattern.Rounds.Done, pattern.Request = ledger.Loop, p.command.Rounds, requestOf(p.command.ID, p.command.Task.Body, p.command.Task.Options)
	}
	if r := p.first(); r != nil {
		pattern.Request, pattern.Rounds, pattern.HasRun = r.Request, r.Rounds, r.HasRun || !p.isLoop()
	}
	for position, name := range p.command.Group {
		n := p.namespaces.GetOrEmpty(name)
		if p.receipts[position] != nil || !n.Exists() {
			continue
		}
		r := pattern
		r.Rounds.Place, r.Rounds.Members = uint64(position), uint64(len(p.command.Group))
		p.receipts[position] = p.begin(n, &r, ledger.Work{Lasts: true}, n.Version)
		p.ledgers.Of(name).Put(&r)
		p.found++
	}
}

// restoreRecord creates the record of a step or loop from its receipts.
func (p *Replay) restoreRecord(by string, at record.Moment) record.Result {
	c, r := p.command, p.first()
	x := &loops.Step{ID: c.ID, Group: c.Group, Members: make([]loops.MemberFlags, len(c.Group))}
	x.By, x.Began, x.Rounds, x.Trace.IsRestored = by, r.At, c.Rounds, true
	x.Alone = !strings.HasSuffix(p.key, groupSuffix)
	if x.Alone {
		x.AloneAt = uint64(max(slices.IndexFunc(p.receipts, func(r *ledger.Receipt) bool { return r != nil && r.Kind == ledger.Single }), 0))
	}
	if r := p.steps.CheckCapacity(x); r.Code != record.OK {
		return r
	}
	p.counters.Order++
	x.Serial = p.counters.Order
	if x.IsLoop() {
		x.Done, x.Round, x.Created = r.Rounds.Done, r.Rounds.Done, uint64(len(x.Group))
		x.Rounds, x.Agreed = max(c.Rounds, x.Done), r.Rounds.Agreed
		x.Stopping = !x.HasSucceeded()
		x.StoreInterval.AllowDefault()
		x.Task = c.Task.AsStepTask()
	}
	for position, r := range p.receipts {
		if r == nil {
			continue
		}
		x.Members[position] = loops.MemberReceipt
		x.Trace.HasSent = x.Trace.HasSent || r.Sent
		if x.IsLoop() {
			r.Order, r.Rounds = x.Serial, x.RoundsAt(position)
			p.ledgers.Of(x.Group[position]).Put(r)
		}
	}
	p.steps.Add(x)
	p.steps.Define(x)
	p.steps.Changed(x, at.Now)
	p.step = x
	return record.Result{Code: record.OK}
}

// HasLeftReceipts reports whether a member of the command's group has a receipt of it. p can be
// nil.
func (p *Replay) HasLeftReceipts() bool { return p != nil && p.found > 0 }

// Follow records that the farm has accepted the command. p can be nil.
func (p *Replay) Follow(token *record.Token, at record.Moment) {
	if p == nil {
		return
	}
	gains, hadEnded := p.gainsRounds()
	if p.command.Resume {
		p.accept()
	}
	p.each(func(_ string, l *ledger.Ledger, r *ledger.Receipt) bool {
		if gains && hadEnded {
			if later, obstacle := l.Successors(r); obstacle == nil {
				l.Reopen(r, later)
			}
			// The loop runs on, so its own receipts no longer count as complete.
			r.HasRun = r.Kind != ledger.Loop
			l.Put(r)
		}
		l.Skip(r, p.counters.Order)
		return true
	})
	x := p.steps.Find(p.command.ID)
	switch {
	case x == nil:
	case x.IsLoop():
		x.Trace.Escaped = x.Trace.Escaped || record.ActsOutside(x.Task.Options.Needs)
		p.followLoop(x, token, at)
	default:
		p.followStep(x)
	}
}

// accept follows a resumption. It lets the receipts of the command pass with the present values of
// the variables, and forgets the receivers that have lost their effects.
func (p *Replay) accept() {
	if p.found > 0 {
		p.ledgers.SetReach(p.author(), p.ledgers.Outliving(p.author()))
	}
	p.each(func(_ string, l *ledger.Ledger, r *ledger.Receipt) bool {
		l.Accept(r)
		return true
	})
	for _, name := range p.lost {
		if l := p.ledgers.Of(name); l != nil {
			l.Accept(nil)
		}
	}
}

// followStep lets a plain step expect no part that has a receipt.
func (p *Replay) followStep(x *loops.Step) {
	for position, r := range p.receipts {
		own, isMember := x.Positions[p.command.Group[position]]
		if r != nil && r.HasRun && isMember {
			x.Members[own] |= loops.PartSucceeded | loops.MemberReceipt
			x.Expect(own, false)
		}
	}
}

// followLoop binds the receipts of a loop to its record, and revives the last parts of one that has
// ended.
func (p *Replay) followLoop(x *loops.Step, token *record.Token, at record.Moment) {
	for position, r := range p.receipts {
		if r == nil {
			continue
		}
		if r.Order != x.Serial {
			r.Order = x.Serial
			p.ledgers.Of(x.Group[position]).Put(r)
		}
		id := x.PartID(x.Round, position)
		if x.HasSucceeded() && p.tasks.Find(id) == nil {
			part := x.Task.In(id, x.Group[position])
			p.revive(part, r, token, at)
		}
	}
}

// first returns one of the receipts, or nil.
func (p *Replay) first() *ledger.Receipt { return cmp.Or(p.receipts...) }

func (p *Replay) isLoop() bool { return p.command.Rounds > 0 }

// isSingle reports whether the command counts as a single task.
func (p *Replay) isSingle() bool { return len(p.command.Group) == 1 && !p.isLoop() }

// earlierGroup returns the namespaces in which the command has run before, as far as the farm
// knows.
func (p *Replay) earlierGroup() []string {
	if p.step != nil && !p.isInCopies() {
		return p.step.Group
	}
	return p.command.Group
}

func (p *Replay) author() string { return ledger.Author(p.key, p.earlierGroup()[0]) }

// isInCopies reports whether the receipts stem from forks or imports, so that the record does not
// describe them.
func (p *Replay) isInCopies() bool { return p.step != nil && p.step == p.original }

// partWithReceipt returns the part of a plain step at a position of earlierGroup, if it has left a
// receipt.
func (p *Replay) partWithReceipt(position int) *record.Task {
	id := group.TaskID(p.command.ID, position)
	switch {
	case p.step != nil && p.step.IsLoop(), p.step == nil && p.isLoop():
		return nil
	case p.step != nil && !p.isInCopies():
		id = p.step.PartID(0, position)
	}
	t := p.tasks.Find(id)
	isOwn := t != nil && t.Facts.HasReceipt && t.Namespace == p.earlierGroup()[position] && !t.IsOfOtherStep(p.command.ID)
	if !isOwn || p.find(t.Namespace, t.ID) != nil { // a step without a record has the receipts of single tasks
		return nil
	}
	return t
}

// hasMessages reports whether the members may have changed each other, so that none can run again
// alone.
func (p *Replay) hasMessages() bool {
	hasMessage := func(r *ledger.Receipt) bool { return r != nil && (r.Sent || r.Received) }
	return (p.step != nil && p.step.Trace.HasSent) || slices.ContainsFunc(p.receipts, hasMessage)
}

// isGone reports whether the command has run before, and no member has its effect any more.
func (p *Replay) isGone() bool {
	isUndone := p.step != nil && p.step.Undone
	return p.staying() == nil && (len(p.lost) > 0 || isUndone || (p.step == nil && len(p.ledgers.Outliving(p.author())) > 0))
}

// staying returns the members that still have the effect.
func (p *Replay) staying() []string {
	lost := map[string]bool{}
	for _, name := range p.lost {
		lost[name] = true
	}
	var names []string
	for _, name := range p.earlierGroup() {
		if !lost[name] && p.find(name, p.key) != nil {
			names = append(names, name)
		}
	}
	return names
}

// lackedTask returns the ledger.Author of a single task that the script has skipped although its
// effect in a member is gone, or "".
func (p *Replay) lackedTask() string {
	for _, name := range p.lost {
		if l := p.ledgers.Of(name); l != nil && l.Lacks != "" && !p.isSingle() {
			return l.Lacks
		}
	}
	return ""
}

// each calls fn for the receipts of the command, also those outside its group, until fn returns
// false.
func (p *Replay) each(fn func(namespace string, l *ledger.Ledger, r *ledger.Receipt) bool) {
	if p.found == 0 {
		return
	}
	for position, r := range p.receipts {
		if name := p.command.Group[position]; r != nil && !fn(name, p.ledgers.Of(name), r) {
			return
		}
	}
	for _, name := range p.ledgers.Reach(p.author()) {
		if r := p.find(name, p.author()); r != nil && !fn(name, p.ledgers.Of(name), r) {
			return
		}
	}
}

// gainsRounds reports whether the command asks a loop for rounds that it has not run, and whether
// it had ended.
func (p *Replay) gainsRounds() (gains, hadEnded bool) {
	switch r := p.first(); {
	case r == nil || r.Kind != ledger.Loop:
		return false, false
	case p.step != nil && !p.isInCopies():
		return !p.step.Agreed && p.command.Rounds > p.step.Done, r.HasRun
	default:
		return !r.Rounds.Agreed && p.command.Rounds > r.Rounds.Done, r.HasRun
	}
}
