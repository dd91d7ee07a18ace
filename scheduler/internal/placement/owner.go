package placement

// The jobs of different owners take turns. If the candidate that would be next has an owner, Next compares the next candidates of
// all owners that have one with the same priority. It returns the one whose share has the fewest running attempts, and among equals
// the one whose share has waited longest. Candidates without an owner start as if there were no turns, and those of one owner keep
// their order, with the turns of keys. The turn also decides who may reserve a worker.
//
// Only present attempts count, so nobody collects credit or debt. They count separately for each share, because work
// on some workers or in one queue must not cost an owner its turn in another place.
//
// Turns have no heaps. With several owners, each decision examines their subqueues.

// Share names the tasks of an owner or a side that compete for the same workers and limits. The
// zero value takes no turns.
type Share struct {
	Owner   string
	Queue   string
	Needs   string // the same for equal needs
	Counted bool   // the tasks ask for counted resources

	Side Side   // instead of Owner, see side.go
	Pool string // name of the slots of a side's tasks
}

// ShareRecord is the durable part of a share. A share has none while Served is 0.
type ShareRecord struct {
	Share
	Served uint64 // see Release
}

// share has the live tasks with the same Share.
type share struct {
	ShareRecord
	owner     *owner
	subqueues int
	running   int // booked attempts

	dirty, stored bool
}

// owner has the subqueues of all shares with the same owner.
type owner struct{ subqueues []*subqueue }

// openShare returns a share, and creates it if necessary. It returns nil for the zero value.
func (p *Placement) openShare(name Share) *share {
	if name.Owner == "" && name.Side == 0 {
		return nil
	}
	s := p.shares[name]
	if s == nil {
		s = &share{ShareRecord: ShareRecord{Share: name}}
		p.shares[name] = s
	}
	return s
}

// openOwner returns the owner or the side of a share, and creates it if necessary.
func (p *Placement) openOwner(name Share) *owner {
	if name.Side != 0 {
		return &p.sides[name.Side].owner
	}
	if p.owners[name.Owner] == nil {
		p.owners[name.Owner] = &owner{}
	}
	return p.owners[name.Owner]
}

// joinShare adds a new subqueue to its share.
func (p *Placement) joinShare(sub *subqueue) {
	s := sub.share
	s.owner = p.openOwner(s.Share)
	s.owner.subqueues = append(s.owner.subqueues, sub)
	s.subqueues++
}

// leaveShare is the opposite of joinShare. It removes a share or owner that has no other subqueue.
func (p *Placement) leaveShare(sub *subqueue) {
	s := sub.share
	s.owner.subqueues = without(s.owner.subqueues, sub)
	if len(s.owner.subqueues) == 0 {
		delete(p.owners, s.Owner)
	}
	s.subqueues--
	if s.subqueues > 0 {
		return
	}
	delete(p.shares, s.Share)
	if s.stored {
		p.store.DeleteShare(s.Share)
	}
}

// SetShare replaces the share of a task that has joined. It stays a candidate or booked if it was.
func (p *Placement) SetShare(t *Task, name Share, booked bool) {
	at := t.bucket.subqueue.key()
	from, to := at.share, p.openShare(name)
	if from == to {
		return
	}
	if booked && from != nil {
		from.running--
	}
	if booked && to != nil {
		to.running++
	}
	at.share = to
	p.move(t, p.openBucket(at, t.bucket.key))
}

// TakesTurns reports whether a task that has joined has an owner, and another owner has live tasks too.
// For a task with a side, it reports whether another side has candidates.
func (p *Placement) TakesTurns(t *Task) bool {
	if t.Side() != 0 {
		return p.hasRival(t)
	}
	return len(p.owners) > 1 && t.bucket.subqueue.share != nil
}

// releaseShare counts the end of an attempt. served is as in Release.
func (p *Placement) releaseShare(t *Task, served uint64) {
	s := t.bucket.subqueue.share
	if s == nil {
		return
	}
	s.running--
	if served == 0 || !p.TakesTurns(t) {
		return
	}
	s.Served = served
	if !s.dirty {
		s.dirty = true
		p.dirtyShares = append(p.dirtyShares, s)
	}
}

// nextOfOwners returns the candidate of the owner whose turn it is. An owner must have one with the priority that can act.
func (p *Placement) nextOfOwners(priority int32, fair bool) *Task {
	var best *Task
	for _, o := range p.owners { // only maxima
		if t := p.nextOf(o, priority, fair, p.isOpen); t != nil && (best == nil || t.turnBefore(best)) {
			best = t
		}
	}
	return best
}

// turnBefore compares the turns of the shares of two candidates.
func (t *Task) turnBefore(o *Task) bool {
	mine, other := t.bucket.subqueue.share, o.bucket.subqueue.share
	if mine.running != other.running {
		return mine.running < other.running
	}
	if x, y := max(mine.Served, t.place.Order), max(other.Served, o.place.Order); x != y {
		return x < y
	}
	return t.place.before(o.place)
}

// nextOf returns the candidate with a priority that would be next if an owner were alone, or nil.
// It considers only the subqueues that isOpen accepts.
func (p *Placement) nextOf(o *owner, priority int32, fair bool, isOpen func(*subqueue) bool) *Task {
	var first *subqueue
	for _, sub := range o.subqueues {
		hasPriority := sub.heapIndex.InHeap() && sub.best().Task.priority == priority
		isEarliest := hasPriority && (first == nil || sub.Before(first))
		if isEarliest && isOpen(sub) {
			first = sub
		}
	}
	switch {
	case first == nil:
		return nil
	case !fair, first.best().Task.bucket.key == nil, first.requirement != nil && p.firstWithCapacity(first) == nil:
		return first.best().Task
	}
	var turn *bucket
	for _, sub := range o.subqueues {
		if len(sub.turns) == 0 || !isOpen(sub) {
			continue
		}
		b := sub.next()
		if sub.requirement != nil {
			b = sub.nextAsking()
		}
		if turn == nil || b.before(turn, true) {
			turn = b
		}
	}
	return turn.best().Task
}

// isOpen reports whether a candidate of a subqueue can start, or reserve a worker.
func (p *Placement) isOpen(sub *subqueue) bool {
	switch {
	case !sub.heapIndex.InHeap():
		return false
	case sub.requirement != nil:
		return p.canAct(sub)
	}
	return sub.needs.group.freest() != nil
}
