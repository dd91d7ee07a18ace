package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/placement"
)

// The tasks of a job with --here need the folder of their client. Only a worker can find out whether it sees that folder,
// so each one counts as having the need until it ends an attempt as Elsewhere. That is no fault: the task uses no retry, and
// the worker gets no mark. It only loses that need for a time, after which the folder may have been mounted.

const (
	// unseenFor is the time for which a worker gets no tasks for a folder that it has not seen.
	unseenFor = 300 * second
	// unseenStep is the unit of the ends of these times, because each end examines all workers.
	unseenStep = 30 * second
	// maxUnseen is the number of such folders of one worker; the oldest gives way.
	maxUnseen = 256

	unseenPrefix = "W/"
)

// folder returns the need for the folder of a client, or "". o can be nil.
func (o *TaskOptions) folder() string {
	if o == nil {
		return ""
	}
	return kinds.FolderIn(o.Needs)
}

// canSeekFolders reports whether a worker knows the needs for folders. An older one would use a private folder instead.
func (w *Worker) canSeekFolders(level uint64) bool {
	return level >= ClientFolders && (w.Node != "" || slices.Contains(w.Has, kinds.LevelCapability(ClientFolders)))
}

// seekFolders follows a change of the level.
func (l *workerList) seekFolders(level uint64) {
	for _, w := range l.list {
		if w.place.SeeksFolders != w.canSeekFolders(level) {
			w.place.SeeksFolders = true
			l.placement.AddWorkers(&w.place)
		}
	}
	l.placement.UpdateServed()
}

// returnElsewhere queues a running task again whose worker has not seen its folder.
func (s *State) returnElsewhere(t *TaskRecord, cause string) {
	w, need := s.workers.get(t.Worker), t.Options.folder()
	if !slices.ContainsFunc(w.place.Unseen, func(u placement.Unseen) bool { return u.Need == need }) {
		until := (s.Clock + unseenFor + unseenStep - 1) / unseenStep * unseenStep
		kept := w.place.Unseen[max(len(w.place.Unseen)+1-maxUnseen, 0):]
		s.workers.setUnseen(w, append(kept, placement.Unseen{Need: need, Cause: cause[:min(len(cause), MaxCauseBytes)], Until: until}))
		s.placement.UpdateServed()
	}
	s.returnFaulted(t, &Complete{Status: Elsewhere, Cause: cause})
}

// setUnseen replaces the folders that a worker has not seen, the oldest first. placement.UpdateServed must follow.
func (l *workerList) setUnseen(w *Worker, list []placement.Unseen) {
	if len(list) == 0 && len(w.place.Unseen) == 0 {
		return
	}
	w.place.Unseen = list
	l.placement.AddWorkers(&w.place)
	l.findUnseenEnd()
	if len(list) == 0 {
		l.rec.Delete(unseenPrefix + w.ID)
		return
	}
	b := wire.AppendString([]byte{recordVersion}, w.ID)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, u := range list {
		b = wire.AppendString(b, u.Need)
		b = wire.AppendString(b, u.Cause)
		b = wire.AppendInt(b, u.Until)
	}
	l.rec.Put(unseenPrefix+w.ID, b)
}

func (l *workerList) loadUnseen(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of the folders that a worker has not seen", v, recordVersion}
	}
	w := l.get(r.String())
	if w == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		w.place.Unseen = append(w.place.Unseen, placement.Unseen{Need: r.String(), Cause: r.String(), Until: r.Int()})
	}
	return r.Done()
}

// findUnseenEnd sets unseenEnd.
func (l *workerList) findUnseenEnd() {
	l.unseenEnd = 0
	for _, w := range l.list {
		if list := w.place.Unseen; len(list) > 0 && (l.unseenEnd == 0 || list[0].Until < l.unseenEnd) {
			l.unseenEnd = list[0].Until
		}
	}
}

// expireUnseen lets workers look again for the folders whose time is over.
func (l *workerList) expireUnseen(now int64) {
	if l.unseenEnd == 0 || l.unseenEnd > now {
		return
	}
	for _, w := range l.list {
		if list := w.place.Unseen; len(list) > 0 && list[0].Until <= now {
			l.setUnseen(w, slices.DeleteFunc(list, func(u placement.Unseen) bool { return u.Until <= now }))
		}
	}
	l.placement.UpdateServed()
}

// WhyUnseen names the workers that have lately not seen the folder of a need, with the cause of the first one. It
// returns "" if there is none.
func (s *State) WhyUnseen(need string) string { return s.placement.WhyUnseen(need) }
