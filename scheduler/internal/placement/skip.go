package placement

// Skip lets Next pass over a candidate until EndSkips, together with the others in its subqueue.
func (p *Placement) Skip(t *Task) {
	sub := t.bucket.subqueue
	sub.skipped = true
	p.skipped = append(p.skipped, sub)
	p.updateSubqueue(sub)
}

// EndSkips undoes all calls of Skip.
func (p *Placement) EndSkips() {
	for _, sub := range p.skipped {
		sub.skipped = false
		if len(sub.ready) > 0 { // or it may have been removed
			p.updateSubqueue(sub)
		}
	}
	p.skipped = nil
	p.tenancy.endAwaiting()
}

// IsSkipped reports whether Next passes over a candidate because of Skip.
func (t *Task) IsSkipped() bool { return t.bucket.subqueue.skipped }

// isHeld reports whether the subqueue stays out of the heaps, whatever the limits of its queue
// allow.
func (sub *subqueue) isHeld() bool { return sub.skipped || sub.heldByJob() }
