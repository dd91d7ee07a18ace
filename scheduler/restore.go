package scheduler

import (
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/record"
)

// RestoreFarm turns the state of a backup into the first state of a new farm, which has at least
// FloorLevel. It is not a command: other replicas receive the result as a snapshot. After an error
// the state is unusable.
func (s *State) RestoreFarm(c *record.FarmRestore) error {
	if c.Paused || s.pause.on {
		s.setPause(farmPause{on: true})
	}
	// raiseLevel is called directly, because Step would also assign tasks.
	if floor := (&record.RaiseLevel{Level: record.FloorLevel}); s.Level < floor.Level {
		s.raiseLevel(floor)
		s.reviewAtNewLevel(floor)
	}
	s.setFull(&record.SetFull{}) // the old farm's disks and memory do not matter here
	s.memory.SetLimit(&record.SetMemory{}, s.Level)
	running := s.live.Where(func(t *record.Task) bool { return t.State == record.Running })
	s.forgetNodes()
	s.Advance(s.moment().LogTime(c.Now))
	if c.FailRunning {
		s.failInterrupted(running)
	}
	if err := s.skipGap(c.Skip); err != nil {
		return err
	}
	// Work that the keys of the old nodes have submitted goes on.
	s.access.KeepRightsOfNodes(s.requesters(forNodeKeys))
	if r := s.access.RestoreFarm(c, s.moment()); r.Code != record.OK {
		return fmt.Errorf("create the first token: %s", r.Detail)
	}
	s.followTokens()
	s.cluster = c.Cluster
	s.Epoch += record.EpochGap // the original farm has used further epochs since the backup
	s.rec.Put(record.BackupKey, wire.AppendInt([]byte{record.RecordVersion}, c.Taken))
	s.Step(&record.Tick{}) // does the work that the changes above have left
	s.Effects()            // the new farm has no workers and no clients yet
	return nil
}

// forgetNodes removes all workers and the starts of all nodes. Running tasks are queued again
// without blame.
func (s *State) forgetNodes() {
	workers := slices.Clone(s.Workers())
	for _, w := range workers { // so that none receives the tasks of another
		s.workers.Drain(&record.DrainWorker{Worker: w.ID, Drain: true})
	}
	for _, w := range workers {
		s.workerLost(&record.WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
	}
	s.placement.UpdateServed()
	s.reviewPlaces()
	var starts []string
	s.rec.Scan(startKey(""), "", func(key string, _ []byte) bool {
		starts = append(starts, key)
		return true
	})
	for _, key := range starts {
		s.rec.Delete(key)
	}
}

// failInterrupted fails tasks, the newest first, unless they have ended meanwhile.
func (s *State) failInterrupted(tasks []*record.Task) {
	for _, t := range slices.Backward(tasks) {
		if !t.State.Final() {
			s.fail(t, source.Interrupted, "the farm was restored from a backup in which the task was running")
		}
	}
}

// skipGap moves each schedule that is due to its next time in the future.
func (s *State) skipGap(skip func(*record.Schedule, int64) (int64, uint64, error)) error {
	for _, x := range s.Schedules() {
		if x.Paused || x.Next > s.Today() {
			continue
		}
		next, missed, err := skip(x, max(s.Today(), x.Last))
		if err != nil {
			return fmt.Errorf("schedule %s: %w", x.Name, err)
		}
		s.fireSchedule(&record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: next, Missed: missed})
	}
	return nil
}

// RestoredFrom returns the calendar time of the backup from which the farm was created, or 0.
func (s *State) RestoredFrom() int64 {
	b := s.rec.Get(record.BackupKey)
	if b == nil {
		return 0
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "record of the backup", Got: v, Want: record.RecordVersion})
	}
	return r.Int()
}
