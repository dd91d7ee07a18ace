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
func (s *State) RestoreFarm(cmd *record.FarmRestore) error {
	if cmd.Paused || s.pause.on {
		s.setPause(farmPause{on: true})
	}
	if s.Level < record.FloorLevel {
		// raiseLevel is called directly, because Step would also assign tasks.
		floor := &record.RaiseLevel{Level: record.FloorLevel}
		s.raiseLevel(floor)
		s.reviewAtNewLevel(floor)
	}
	// The disks, the memory and the nodes of the old farm do not matter here.
	s.setFull(&record.SetFull{})
	s.memory.SetLimit(&record.SetMemory{}, s.Level)
	running := s.live.Where(func(t *record.Task) bool { return t.State == record.Running })
	s.forgetNodes()
	// Let the time since the backup pass.
	s.Advance(s.moment().LogTime(cmd.Now))
	if cmd.FailRunning {
		s.failInterrupted(running)
	}
	if err := s.skipMissedTimes(cmd.Skip); err != nil {
		return err
	}
	// The farm gets new keys and a new ID. Work that the keys of the old nodes have submitted goes
	// on.
	s.access.KeepRightsOfNodes(s.requesters(forNodeKeys))
	if r := s.access.RestoreFarm(cmd, s.moment()); r.Code != record.OK {
		return fmt.Errorf("create the first token: %s", r.Detail)
	}
	s.followTokens()
	s.cluster = cmd.Cluster
	s.Epoch += record.EpochGap // the original farm has used further epochs since the backup
	s.rec.Put(record.BackupKey, wire.AppendInt([]byte{record.RecordVersion}, cmd.Taken))
	s.Step(&record.Tick{}) // does the work that the changes above have left
	s.Effects()            // discards them, because the new farm has no workers and no clients yet
	return nil
}

// forgetNodes removes all workers and the starts of all nodes. Running tasks are queued again
// without blame.
func (s *State) forgetNodes() {
	workers := slices.Clone(s.Workers())
	for _, worker := range workers { // so that none receives the tasks of another
		s.workers.Drain(&record.DrainWorker{Worker: worker.ID, Drain: true})
	}
	for _, worker := range workers {
		s.workerLost(&record.WorkerLost{Worker: worker.ID, Incarnation: worker.Incarnation})
	}
	s.placement.UpdateServed()
	s.reviewStranded()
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
	for _, task := range slices.Backward(tasks) {
		if !task.State.Final() {
			s.fail(task, source.Interrupted, "the farm was restored from a backup in which the task was running")
		}
	}
}

// skipMissedTimes moves each schedule that is due to its next time in the future. nextTime computes
// that time, because the scheduler knows no calendars.
func (s *State) skipMissedTimes(nextTime func(schedule *record.Schedule, after int64) (next int64, missed uint64, err error)) error {
	for _, schedule := range s.Schedules() {
		if schedule.Paused || schedule.Next > s.Today() {
			continue
		}
		next, missed, err := nextTime(schedule, max(s.Today(), schedule.Last))
		if err != nil {
			return fmt.Errorf("schedule %s: %w", schedule.Name, err)
		}
		s.fireSchedule(&record.FireSchedule{Name: schedule.Name, Revision: schedule.Revision, From: schedule.Next, Next: next, Missed: missed})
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
