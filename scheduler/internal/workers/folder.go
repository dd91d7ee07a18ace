package workers

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// The tasks of a job with --here need the folder of their client. Only a worker can find out
// whether it sees that folder, so each worker counts as satisfying the need until it ends an
// attempt as Elsewhere. That is no fault: the task uses no retry, and the health of the worker
// stays as it is. The worker only gets no tasks for that folder for a time, after which the folder
// may have been mounted.

const (
	// UnseenFor is the time for which a worker gets no tasks for a folder that it has not seen.
	UnseenFor = 300 * record.Second
	// These times end at multiples of unseenStep, because each end examines all workers.
	unseenStep = 30 * record.Second
	// maxUnseen limits the unseen folders of one worker. A further one displaces the oldest.
	maxUnseen = 256

	// unseenPrefix begins the key of the record with the unseen folders of a worker.
	unseenPrefix = "W/"
)

// AddUnseen records that the worker of a running task has not seen the folder of that task.
func (l *List) AddUnseen(t *record.Task, cause string, now int64) {
	w, need := l.Get(t.Worker), t.Options.Folder()
	if slices.ContainsFunc(w.Place.Unseen, func(u placement.Unseen) bool { return u.Need == need }) {
		return
	}
	// Round up to a multiple of unseenStep, and drop the oldest folders to make room for one.
	until := (now + UnseenFor + unseenStep - 1) / unseenStep * unseenStep
	kept := w.Place.Unseen[max(len(w.Place.Unseen)+1-maxUnseen, 0):]
	l.setUnseen(w, append(kept, placement.Unseen{Need: need, Cause: cause[:min(len(cause), record.MaxCauseBytes)], Until: until}))
	l.placement.UpdateServed()
}

// ExpireUnseen lets workers look again for the folders whose time is over.
func (l *List) ExpireUnseen(now int64) {
	if l.unseenEnd == 0 || l.unseenEnd > now {
		return
	}
	for _, w := range l.all {
		if list := w.Place.Unseen; len(list) > 0 && list[0].Until <= now {
			l.setUnseen(w, slices.DeleteFunc(list, func(u placement.Unseen) bool { return u.Until <= now }))
		}
	}
	l.placement.UpdateServed()
}

// EachDeadline calls next with the log time at which ExpireUnseen has work, if there is one.
func (l *List) EachDeadline(next func(int64)) {
	if l.unseenEnd != 0 {
		next(l.unseenEnd)
	}
}

// ForgetUnseen removes the unseen folders of a lost worker. Placement.UpdateServed must follow.
func (l *List) ForgetUnseen(w *record.Worker) { l.setUnseen(w, nil) }

// SeekFolders follows a rise of the feature level. Each worker whose release can look for the
// folder of a client then counts as seeing all folders except its unseen ones.
func (l *List) SeekFolders(level uint64) {
	for _, w := range l.all {
		if w.Place.SeeksFolders != w.CanSeekFolders(level) {
			w.Place.SeeksFolders = true
			l.placement.AddWorkers(&w.Place)
		}
	}
	l.placement.UpdateServed()
}

// setUnseen replaces and stores the folders that a worker has not seen, the oldest first.
// Placement.UpdateServed must follow.
func (l *List) setUnseen(w *record.Worker, list []placement.Unseen) {
	if len(list) == 0 && len(w.Place.Unseen) == 0 {
		return
	}
	w.Place.Unseen = list
	l.placement.AddWorkers(&w.Place)
	l.findUnseenEnd()
	if len(list) == 0 {
		l.rec.Delete(unseenPrefix + w.ID)
		return
	}
	b := wire.AppendString([]byte{record.RecordVersion}, w.ID)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, u := range list {
		b = wire.AppendString(b, u.Need)
		b = wire.AppendString(b, u.Cause)
		b = wire.AppendInt(b, u.Until)
	}
	l.rec.Put(unseenPrefix+w.ID, b)
}

func (l *List) findUnseenEnd() {
	l.unseenEnd = 0
	for _, w := range l.all {
		if list := w.Place.Unseen; len(list) > 0 && (l.unseenEnd == 0 || list[0].Until < l.unseenEnd) {
			l.unseenEnd = list[0].Until
		}
	}
}

func (l *List) loadUnseen(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of the folders that a worker has not seen", Got: v, Want: record.RecordVersion}
	}
	w := l.Get(r.String())
	if w == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		w.Place.Unseen = append(w.Place.Unseen, placement.Unseen{Need: r.String(), Cause: r.String(), Until: r.Int()})
	}
	return r.Done()
}
