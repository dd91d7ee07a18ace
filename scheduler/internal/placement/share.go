package placement

// Owners and sides take turns by the same rule. The next turn belongs to the share with the fewest
// running attempts, and among equals to the share that has waited longest.
//
// Only present attempts count, so nobody collects credit or debt. They count separately for each
// share, because work on some workers or in one queue must not cost an owner its turn elsewhere.

// Share names the tasks of an owner or a side that compete for the same workers and limits. The
// zero value takes no turns.
type Share struct {
	Owner   string
	Queue   string
	Needs   string // the same for equal needs
	Counted bool   // the tasks ask for counted resources

	Side Side   // instead of Owner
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
	Served uint64 // order that Release gave when its last attempt ended
}

// share has the live tasks with the same Share.
type share struct {
	ShareRecord
	owner     *owner
	subqueues int
	running   int // booked attempts

	dirty, stored bool
}

// shares is the form of Turns that a subqueue keeps. Both pointers can be nil.
type shares struct {
	ofOwner, ofSide *share
	role            Role
}

func (p *Placement) openShares(t Turns) shares {
	return shares{ofOwner: p.openShare(t.OfOwner), ofSide: p.openShare(t.OfSide), role: t.Role}
}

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

// joinShares adds a new subqueue to its shares.
func (p *Placement) joinShares(sub *subqueue) {
	for _, s := range [...]*share{sub.share.ofOwner, sub.share.ofSide} {
		if s != nil {
			s.owner = p.openOwner(s.Share)
			s.owner.subqueues = append(s.owner.subqueues, sub)
			s.subqueues++
		}
	}
	switch {
	case sub.share.role == Single:
		p.singles.subqueues = append(p.singles.subqueues, sub)
	case sub.share.ofOwner != nil:
		p.ofJobsAndLoops++
		p.limitSpareBuckets(0) // their owners would count as competitors
	}
}

// leaveShares is the opposite of joinShares.
func (p *Placement) leaveShares(sub *subqueue) {
	p.leaveShare(sub, sub.share.ofOwner)
	p.leaveShare(sub, sub.share.ofSide)
	switch {
	case sub.share.role == Single:
		p.singles.subqueues = without(p.singles.subqueues, sub)
	case sub.share.ofOwner != nil:
		p.ofJobsAndLoops--
	}
}

// leaveShare removes a share or owner that has no other subqueue. s can be nil.
func (p *Placement) leaveShare(sub *subqueue, s *share) {
	if s == nil {
		return
	}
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

// Turns returns the shares of a task that has joined.
func (t *Task) Turns() Turns {
	s := t.shares()
	return Turns{OfOwner: s.ofOwner.name(), Role: s.role, OfSide: s.ofSide.name()}
}

func (t *Task) shares() shares { return t.bucket.subqueue.share }

func (s *share) name() Share {
	if s == nil {
		return Share{}
	}
	return s.Share
}

// SetTurns replaces the shares of a task that has joined. It stays a candidate or booked if it was.
func (p *Placement) SetTurns(t *Task, turns Turns, booked bool) {
	at := t.bucket.subqueue.key()
	from, to := at.share, p.openShares(turns)
	if from == to {
		return
	}
	if booked {
		from.countRunning(-1)
		to.countRunning(1)
	}
	at.share = to
	p.move(t, p.openBucket(at, t.bucket.key))
}

func (s shares) countRunning(by int) {
	if s.ofOwner != nil {
		s.ofOwner.running += by
	}
	if s.ofSide != nil {
		s.ofSide.running += by
	}
}

// TakesTurns reports whether a task that has joined competes with other owners or sides.
func (p *Placement) TakesTurns(t *Task) bool {
	return p.hasCompetitorOwner(t) || p.hasCompetitorSide(t)
}

// releaseShares counts the end of an attempt. served is as in Release.
func (p *Placement) releaseShares(t *Task, served uint64) {
	s := t.shares()
	s.countRunning(-1)
	if served > 0 && p.hasCompetitorOwner(t) {
		p.setServed(s.ofOwner, served)
	}
	if served > 0 && p.hasCompetitorSide(t) {
		p.setServed(s.ofSide, served)
	}
}

func (p *Placement) setServed(s *share, served uint64) {
	s.Served = served
	if !s.dirty {
		s.dirty = true
		p.dirtyShares = append(p.dirtyShares, s)
	}
}

// turnBefore reports whether a candidate with the share s has its turn before a competitor with its
// own share.
func (s *share) turnBefore(t *Task, ofCompetitor *share, competitor *Task) bool {
	if s.running != ofCompetitor.running {
		return s.running < ofCompetitor.running
	}
	// A share has waited since the end of its last attempt, or since its candidate's submission if
	// that is later.
	if x, y := max(s.Served, t.place.Order), max(ofCompetitor.Served, competitor.place.Order); x != y {
		return x < y
	}
	return t.place.Before(competitor.place)
}
