package scheduler

import "slices"

// A draining worker waits for the store of its drafts (steps_stretch_end.go), and that store needs a
// complete round. A round is stranded if one of its tasks has no worker to run on. The placement
// would notice that only when a further worker joins, so the loop gives such a stretch up by itself.

// followObstacles follows each accepted command.
func (d *draftHolders) followObstacles(command Command, at moment) {
	switch c := command.(type) {
	case *SetQueue, *SetFull:
		d.workers.mayBind = true
	case *AdvanceSprint:
		if x := d.steps.open[c.Loop]; x.stretch.isIn(sprinting) {
			d.judgeRound(x, c.Slowest, at.level)
		}
	}
	d.dropStranded(command, at)
}

// dropStranded gives up the stranded stretches for which a worker waits.
func (d *draftHolders) dropStranded(c Command, at moment) {
	if at.level < plannedEnds || !d.mayStrand(c) {
		return
	}
	for _, x := range d.steps.loops {
		waits := func(w *Worker) bool { return w.Drain && d.draftsOn(x, w) > 0 }
		switch {
		case !x.stretch.canBeLost() || !slices.ContainsFunc(d.workers.list, waits):
		case d.lacksWorkerForFirstRound(x): // no complete round is dropped, so this is no loss
			d.steps.abandonStretch(x, at.now)
		case d.draftsOn(x, nil) > 0:
			d.steps.loseStretch(x, "a worker with some of its namespaces was lost while another one drained", at.now)
		}
	}
}

// mayStrand reports whether a command can take a worker from a stretch, or give a draining worker a new draft.
func (d *draftHolders) mayStrand(command Command) bool {
	switch c := command.(type) {
	case *DrainWorker, *OrderWorker, *WorkerLost, *WorkerSilent, *WorkerUp, *RaiseLevel:
		return true
	case *Return:
		return d.workers.draining(c.Worker, c.Incarnation) != nil
	case *Complete:
		return c.Stretch != 0 && c.Draft == 0 && d.workers.draining(c.Worker, c.Incarnation) != nil
	}
	return false
}

// lacksWorkerForFirstRound reports whether a member has yet to begin its draft, and no worker would take it.
func (d *draftHolders) lacksWorkerForFirstRound(x *stepRecord) bool {
	own := x.task.Options
	takesMembers := func(w *Worker) bool {
		return !w.Drain && w.Slots > 0 && w.place.Meets(own.Needs) && w.Offer.Covers(own.Requires.forPlacement().Amounts)
	}
	if slices.ContainsFunc(d.workers.list, takesMembers) {
		return false
	}
	for position, tasks := range x.stretch.drafts {
		if tasks > 0 {
			continue
		}
		if t := d.namespaces.head(x.group[position]); t == nil || t.State != Running {
			return true
		}
	}
	return false
}
