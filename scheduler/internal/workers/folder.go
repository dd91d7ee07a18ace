package workers

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// The tasks of a job with --here need the folder of their client. Only a worker can find out
// whether it sees that folder, so each worker counts as satisfying the need until it reports an
// attempt with the status Elsewhere. That is no fault: the task uses no retry, and the health of
// the worker stays as it is. The worker only gets no tasks for that folder for a time, after which
// the folder may have been mounted. Until then the folder is "unseen" for that worker.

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
func (l *List) AddUnseen(task *record.Task, cause string, now int64) {
	worker, need := l.Get(task.Worker), task.Options.Folder()
	if slices.ContainsFunc(worker.Place.Unseen, func(u placement.Unseen) bool { return u.Need == need }) {
		return
	}
	folder := placement.Unseen{Need: need, Cause: clipCause(cause), Until: roundUp(now+UnseenFor, unseenStep)}
	displaced := max(len(worker.Place.Unseen)+1-maxUnseen, 0)
	l.setUnseen(worker, append(worker.Place.Unseen[displaced:], folder))
	l.placement.UpdateServed()
}

// ExpireUnseen lets workers look again for the folders whose time is over.
func (l *List) ExpireUnseen(now int64) {
	if l.nextUnseenExpiry == never || l.nextUnseenExpiry > now {
		return
	}
	for _, worker := range l.all {
		if unseen := worker.Place.Unseen; len(unseen) > 0 && unseen[0].Until <= now {
			l.setUnseen(worker, slices.DeleteFunc(unseen, func(u placement.Unseen) bool { return u.Until <= now }))
		}
	}
	l.placement.UpdateServed()
}

// EachDeadline calls next with the log time at which ExpireUnseen has work, if there is one.
func (l *List) EachDeadline(next func(int64)) {
	if l.nextUnseenExpiry != never {
		next(l.nextUnseenExpiry)
	}
}

// ForgetUnseen removes the unseen folders of a lost worker. The caller must then call
// Placement.UpdateServed.
func (l *List) ForgetUnseen(worker *record.Worker) { l.setUnseen(worker, nil) }

// EnableFolderSearch must be called after a rise of the feature level. Each worker whose release can look
// for the folder of a client then counts as seeing all folders except its unseen ones.
func (l *List) EnableFolderSearch(level uint64) {
	for _, worker := range l.all {
		if worker.Place.SeeksFolders != worker.CanSeekFolders(level) {
			worker.Place.SeeksFolders = true
			l.placement.AddWorkers(&worker.Place)
		}
	}
	l.placement.UpdateServed()
}

// setUnseen replaces and stores the folders that a worker has not seen, the oldest first.
// The caller must then call Placement.UpdateServed.
func (l *List) setUnseen(worker *record.Worker, unseen []placement.Unseen) {
	if len(unseen) == 0 && len(worker.Place.Unseen) == 0 {
		return
	}
	worker.Place.Unseen = unseen
	l.placement.AddWorkers(&worker.Place)
	l.updateUnseenExpiry()
	if len(unseen) == 0 {
		l.rec.Delete(unseenPrefix + worker.ID)
		return
	}
	b := wire.AppendString([]byte{record.RecordVersion}, worker.ID)
	b = wire.AppendUint(b, uint64(len(unseen)))
	for _, u := range unseen {
		b = wire.AppendString(b, u.Need)
		b = wire.AppendString(b, u.Cause)
		b = wire.AppendInt(b, u.Until)
	}
	l.rec.Put(unseenPrefix+worker.ID, b)
}

// updateUnseenExpiry finds the earliest time at which an unseen folder of any worker expires.
func (l *List) updateUnseenExpiry() {
	l.nextUnseenExpiry = never
	for _, worker := range l.all {
		if len(worker.Place.Unseen) == 0 {
			continue
		}
		until := worker.Place.Unseen[0].Until // the oldest expires first
		if l.nextUnseenExpiry == never || until < l.nextUnseenExpiry {
			l.nextUnseenExpiry = until
		}
	}
}

func (l *List) loadUnseen(b []byte) error {
	r := wire.NewReader(b)
	if format := r.Byte(); format != record.RecordVersion {
		return &record.VersionError{What: "record of the folders that a worker has not seen", Got: format, Want: record.RecordVersion}
	}
	worker := l.Get(r.String())
	if worker == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		worker.Place.Unseen = append(worker.Place.Unseen, placement.Unseen{Need: r.String(), Cause: r.String(), Until: r.Int()})
	}
	return r.Done()
}
