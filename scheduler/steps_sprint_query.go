package scheduler

import "slices"

// SprintInfo tells the leader how a sprint must go on.
type SprintInfo struct {
	Loop   string
	Number uint64
	Group  []string // do not change it
	Round  uint64   // as far as the log knows it
	Told   uint64   // AdvanceSprint.Serial of the last accepted command
	Ended  bool     // its parts report; Last and the fields after it are then zero

	Attached *Attachments // of its calls; can be nil

	// No round begins after Last, or from the log time Until on.
	Last  uint64
	Until int64

	Stops         bool // a user has stopped the loop, and waits for the end of the round
	EndsWithRound bool
	EndsWithWave  bool   // the farm would refuse or hold back the next calls
	Lost          string // the cause for which the stretch is lost, or empty
}

// Sprints returns the sprints that the leader runs or has ended. A sprint writes few entries, so the clock of
// the state is behind. The caller therefore passes the present log time.
func (s *State) Sprints(now int64) (list []SprintInfo) {
	at := s.moment()
	at.now = max(at.now, now)
	for _, x := range s.steps.loops {
		h := &x.stretch
		if !h.isIn(sprinting) && !h.isIn(reportingSprint) {
			continue
		}
		v := SprintInfo{Loop: x.id, Number: h.sprint.number, Group: x.group, Round: x.round, Told: h.sprint.told, Ended: h.isIn(reportingSprint)}
		v.Attached = x.task.Options.Attached
		if !v.Ended {
			v.Last, v.Until, v.Stops = x.lastOfStretch(), h.dueAt(), x.stopsAfterRound() || x.cut.isOrdered()
			v.EndsWithRound = v.Stops || s.obstacleToStretch(x) != noCause
			v.EndsWithWave = !s.callsPassFreely(x)
			s.holders.judgeSprint(x, &v, at)
		}
		list = append(list, v)
	}
	return list
}

// judgeSprint adds the consequences of the workers to the description of a running sprint.
func (d *draftHolders) judgeSprint(x *stepRecord, v *SprintInfo, at moment) {
	holders, areAll := d.holdersOf(x)
	if !areAll {
		name := x.group[slices.IndexFunc(x.group, func(name string) bool { return d.of(name) == nil })]
		v.Lost = describeLostHolder(name)
		return
	}
	if x.stretch.wanted == bySlowRound || slices.ContainsFunc(holders, func(w *Worker) bool { return x.endsTooSoon(w, at) }) {
		v.EndsWithRound = true
	}
}

// countSprinters follows each change of a step. A sprint has no tasks, so Worker.Busy needs the number
// of its members on each worker. No rule reads these numbers.
func (d *draftHolders) countSprinters(x *stepRecord) {
	if x.sprintShows == x.stretch.isIn(sprinting) {
		return
	}
	x.sprintShows = !x.sprintShows
	if !x.sprintShows {
		for _, w := range d.workers.list {
			w.sprinters = slices.DeleteFunc(w.sprinters, func(loop *stepRecord) bool { return loop == x })
		}
		return
	}
	for _, name := range x.group {
		if w := d.of(name); w != nil {
			w.sprinters = append(w.sprinters, x)
		}
	}
}

// countReturnedSprinters follows the registration of a worker. A lost worker that returns before the
// leader has given up its sprints still holds their members.
func (d *draftHolders) countReturnedSprinters(w *Worker) {
	for _, x := range d.steps.loops {
		if !x.sprintShows {
			continue
		}
		for _, name := range x.group {
			if d.of(name) == w {
				w.sprinters = append(w.sprinters, x)
			}
		}
	}
}
