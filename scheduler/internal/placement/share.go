package placement

// Two kinds of parties take turns for the workers: owners, which are tokens and loops (see
// owner.go), and sides, which separate the calls that a client waits for from other work (see
// side.go). The tasks of a party that compete for the same workers and limits are a share, and this
// file counts the turns of shares.
//
// The next turn belongs to the share with the fewest running attempts, and among equals to the
// share that has waited longest (share.turnBefore). Only present attempts count, so nobody collects
// credit or debt. They count separately for each share, because work on some workers or in one
// queue must not cost an owner its turn elsewhere.

// Share names the tasks of an owner or a side that compete for the same workers and limits. The
// zero value takes no turns.
type Share struct {
	Owner   string
	Queue   string
	Needs   string // the same for equal needs
	Counted bool   // the tasks ask for counted resources

	Side Side   // set instead of Owner for the share of a side
	Pool string // name of the slots of its tasks
}

// Turns names the shares for which a task takes turns. The zero value takes none.
type Turns struct {
	OfOwner Share
	Role    Role
	OfSide  Share // only for a task without an owner, or with the role Single
}

// ShareRecord is the durable part of a share. A share has none while Served is 0.
type ShareRecord struct {
	Share
	Served uint64 // turn order that Release gave when its last attempt ended
}

// share has the live tasks with the same Share.
type share struct {
	ShareRecord
	owner         *owner // the owner or the side to which it belongs
	subqueueCount int
	running       int // booked attempts

	dirty  bool // it is in Placement.dirtyShares, so Settle will write it
	stored bool // the Store has its record
}

// shares is the form of Turns that a subqueue keeps. Both pointers can be nil.
type shares struct {
	ofOwner, ofSide *share
	role            Role
}

func (p *Placement) openShares(turns Turns) shares {
	return shares{ofOwner: p.openShare(turns.OfOwner), ofSide: p.openShare(turns.OfSide), role: turns.Role}
}

// openShare returns a share, and creates it if necessary. It returns nil for the zero value.
func (p *Placement) openShare(name Share) *share {
	if name.Owner == "" && name.Side == noSide {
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
	if name.Side != noSide {
		return &p.sides[name.Side].owner
	}
	if p.owners[name.Owner] == nil {
		p.owners[name.Owner] = &owner{}
	}
	return p.owners[name.Owner]
}

// joinShares adds a new subqueue to its shares.
func (p *Placement) joinShares(sub *subqueue) {
	for _, s := range [...]*share{sub.shares.ofOwner, sub.shares.ofSide} {
		if s != nil {
			s.owner = p.openOwner(s.Share)
			s.owner.subqueues = append(s.owner.subqueues, sub)
			s.subqueueCount++
		}
	}
	switch {
	case sub.shares.role == Single:
		p.singles.subqueues = append(p.singles.subqueues, sub)
	case sub.shares.ofOwner != nil:
		p.jobAndLoopSubqueues++
		p.limitSpareBuckets(0) // the owners of empty buckets would count as competitors of this one
	}
}

// leaveShares is the opposite of joinShares.
func (p *Placement) leaveShares(sub *subqueue) {
	p.leaveShare(sub, sub.shares.ofOwner)
	p.leaveShare(sub, sub.shares.ofSide)
	switch {
	case sub.shares.role == Single:
		p.singles.subqueues = without(p.singles.subqueues, sub)
	case sub.shares.ofOwner != nil:
		p.jobAndLoopSubqueues--
	}
}

// leaveShare takes a subqueue out of a share, which can be nil. It removes the share and its owner
// if they have no other subqueue.
func (p *Placement) leaveShare(sub *subqueue, s *share) {
	if s == nil {
		return
	}
	s.owner.subqueues = without(s.owner.subqueues, sub)
	if len(s.owner.subqueues) == 0 {
		delete(p.owners, s.Owner)
	}
	s.subqueueCount--
	if s.subqueueCount > 0 {
		return
	}
	delete(p.shares, s.Share)
	if s.stored {
		p.store.DeleteShare(s.Share)
	}
}

// Turns returns the shares of a task that has joined.
func (t *Task) Turns() Turns {
	s := t.shares()
	return Turns{OfOwner: s.ofOwner.name(), Role: s.role, OfSide: s.ofSide.name()}
}

func (t *Task) shares() shares { return t.bucket.subqueue.shares }

func (s *share) name() Share {
	if s == nil {
		return Share{}
	}
	return s.Share
}

// SetTurns replaces the shares of a task that has joined. A candidate stays a candidate, and a
// booked task stays booked.
func (p *Placement) SetTurns(task *Task, turns Turns, booked bool) {
	subKey := task.bucket.subqueue.key()
	from, to := subKey.shares, p.openShares(turns)
	if from == to {
		return
	}
	if booked {
		from.countRunning(-1)
		to.countRunning(1)
	}
	subKey.shares = to
	p.move(task, p.openBucket(subKey, task.bucket.key))
}

func (s shares) countRunning(delta int) {
	if s.ofOwner != nil {
		s.ofOwner.running += delta
	}
	if s.ofSide != nil {
		s.ofSide.running += delta
	}
}

// hasOwnerOf reports whether both have an owner, and the same one.
func (s shares) hasOwnerOf(other shares) bool {
	return s.ofOwner != nil && other.ofOwner != nil && s.ofOwner.owner == other.ofOwner.owner
}

// TakesTurns reports whether a task that has joined competes with other owners or sides.
func (p *Placement) TakesTurns(task *Task) bool {
	return p.hasCompetitorOwner(task) || p.hasCompetitorSide(task)
}

// releaseShares counts the end of an attempt. turnOrder is as in Release. A share without
// competitors records no turn, which saves a write to the Store.
func (p *Placement) releaseShares(task *Task, turnOrder uint64) {
	s := task.shares()
	s.countRunning(-1)
	if turnOrder > 0 && p.hasCompetitorOwner(task) {
		p.setServed(s.ofOwner, turnOrder)
	}
	if turnOrder > 0 && p.hasCompetitorSide(task) {
		p.setServed(s.ofSide, turnOrder)
	}
}

func (p *Placement) setServed(s *share, turnOrder uint64) {
	s.Served = turnOrder
	if !s.dirty {
		s.dirty = true
		p.dirtyShares = append(p.dirtyShares, s)
	}
}

// turnBefore reports whether a candidate of this share has its turn before a candidate of another
// share.
func (s *share) turnBefore(task *Task, other *share, otherTask *Task) bool {
	if s.running != other.running {
		return s.running < other.running
	}
	// A share has waited since the end of its last attempt, or since its candidate's submission if
	// that is later.
	waitsSince := max(s.Served, task.place.Order)
	otherWaitsSince := max(other.Served, otherTask.place.Order)
	if waitsSince != otherWaitsSince {
		return waitsSince < otherWaitsSince
	}
	return task.place.Before(otherTask.place)
}
