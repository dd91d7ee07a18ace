package placement

// Next always returns the best candidate. If that candidate must not start yet, for a reason that
// the heaps do not know, Skip hides it until the end of the round of assignments. The candidates in
// its subqueue wait for the same workers and limits, and must not pass it, so they are hidden too.

// Skip lets Next pass over a candidate until EndSkips, together with the others in its subqueue.
func (p *Placement) Skip(task *Task) {
	sub := task.bucket.subqueue
	sub.skipped = true
	p.skipped = append(p.skipped, sub)
	p.updateSubqueue(sub)
}

// SkipAlike skips the selected candidates that have the same priority, needs and requirement as a
// task for which Take has found no worker. That saves a search for each of them.
func (p *Placement) SkipAlike(task *Task, selects func(*Task) bool) {
	taskSub := task.bucket.subqueue
	for _, sub := range taskSub.needsSet.subqueues {
		if !sub.wantsSlot() || sub.requirement != taskSub.requirement {
			continue
		}
		if first := sub.best().Task; first.priority == task.priority && selects(first) {
			p.Skip(first)
		}
	}
}

// EndSkips undoes all calls of Skip.
func (p *Placement) EndSkips() {
	for _, sub := range p.skipped {
		sub.skipped = false
		if len(sub.ready) > 0 { // an empty subqueue may have been removed, and belongs in no heap
			p.updateSubqueue(sub)
		}
	}
	p.skipped = nil
	p.tenancy.endAwaiting() // skipped candidates no longer hold back the workers that they wait for
}

// IsSkipped reports whether Next passes over a candidate because of Skip.
func (t *Task) IsSkipped() bool { return t.bucket.subqueue.skipped }

// isSuspended reports whether Skip or its job hides the subqueue from Next, whatever the limits of
// its queue allow.
func (sub *subqueue) isSuspended() bool { return sub.skipped || sub.isBlockedByJob() }
