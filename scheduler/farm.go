package scheduler

import (
	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file has the commands that concern the whole farm: its ID, its feature level, the starts of
// its nodes, its last backup and its disk space.

// foundCluster gives a new farm its ID.
func (s *State) foundCluster(cmd *record.FoundCluster) record.Result {
	switch {
	case !record.ValidName(cmd.Cluster):
		return record.Refuse(record.Invalid, "a cluster id is not a name: %q", cmd.Cluster)
	case s.cluster != "":
		return record.Result{Code: record.Duplicate, Detail: s.cluster}
	}
	s.cluster = cmd.Cluster
	s.rec.Put(pagesMarkKey, []byte{record.RecordVersion})
	s.rec.Put(parkedMarkKey, []byte{record.RecordVersion})
	return record.Result{Code: record.OK}
}

// pagesMarkKey is the key of the record that marks a farm whose list of finished tasks is stored in
// pages. Each released farm has it, and Load refuses a state without it.
const pagesMarkKey = "F"

// parkedMarkKey is the key of the record that marks a farm that counts its parked tasks: the failed
// ones that await a retry or a removal.
const parkedMarkKey = "P"

// raiseLevel raises the feature level, and adapts the state to the rules that begin with it.
func (s *State) raiseLevel(cmd *record.RaiseLevel) record.Result {
	if cmd.Level <= s.Level {
		return record.Result{Code: record.Duplicate}
	}
	before := s.Level
	s.Level = cmd.Level
	s.endQueuedCancellations()
	reaches := func(level uint64) bool { return before < level && s.Level >= level }
	if reaches(since.FairTokens) {
		s.deriveJobShares() // the jobs of different tokens take turns from now on
	}
	if reaches(since.ServedCallers) || reaches(since.RevisedShares) || reaches(since.CommonTurns) {
		s.deriveAllShares() // these levels change with whom a task takes turns
	}
	if reaches(since.OwnLongLivedMemory) {
		s.memory.Backlogs.SplitByDeployment(s.live.Where((*record.Task).CallsMethod))
	}
	if reaches(since.RetentionByOutcome) {
		s.retention.BeginOutcomes()
	}
	if reaches(since.SkippedSupersteps) {
		for _, step := range s.steps.OpenLoops() { // a loop may stand still before an empty superstep
			s.steps.Changed(step, step.Active) // lets it advance, and keeps the time of its last event
		}
	}
	if reaches(since.GenuineParts) {
		s.steps.WakeBuffering(s.Clock)
	}
	// Recompute what the components derive from their records and the level.
	for _, worker := range s.workers.All() {
		worker.FindSuspect(s.Level) // a task that may have killed workers must run alone
	}
	if s.Level >= since.ExactPlacement {
		s.placement.SetExact()
	}
	s.workers.MarkHomesChanged()
	s.namespaces.UpdateLargeThreshold(s.Level)
	if s.Level >= since.ClientFolders {
		s.workers.EnableFolderSearch(s.Level)
	}
	if reaches(since.OwnAllocations) {
		s.placement.ShareAllocations()
		s.placement.UpdateServed()
	}
	s.health.MarkMachines()
	return record.Result{Code: record.OK}
}

// reviewAtNewLevel applies the rules of a new level to the queued transactions.
func (s *State) reviewAtNewLevel(*record.RaiseLevel) {
	s.reviewStranded()
	s.reviewClaims(func(*record.Task) bool { return true })
}

// Each start of a node has a number, which the data folder and the state store. An outdated
// copy of the folder has an older number. The state therefore detects the copy, even if no
// other process uses the original.

// MaxNodes is the number of nodes whose starts the state keeps, including removed nodes. Beyond
// it, the state removes the record of the node that started longest ago.
const MaxNodes = 1_000

// startRecord is the record of a node's newest start.
type startRecord struct {
	instance string
	start    record.Start
	at       int64 // log time
}

func startKey(node string) string { return "N/" + node }

// nodeStarted records the start of a node, unless its data folder is an outdated copy.
func (s *State) nodeStarted(cmd *record.NodeStarted) record.Result {
	if !record.ValidName(cmd.Node) || len(cmd.Instance) > record.MaxIDBytes || len(cmd.New.Mark) > record.MaxIDBytes || cmd.New.Number == 0 {
		return record.Refuse(record.Invalid, "a field of the start is out of range")
	}
	recorded := s.StartOf(cmd.Node, cmd.Instance)
	if recorded == cmd.New {
		return record.Result{Code: record.Duplicate}
	}
	// The state must have the last start that the folder knows, or no start of that folder.
	if recorded != cmd.Last && recorded != (record.Start{}) {
		return record.Refuse(record.Stale, "the newest start of node %s has number %d, this folder knows number %d", cmd.Node, recorded.Number, cmd.Last.Number)
	}
	if s.rec.Get(startKey(cmd.Node)) == nil {
		removeOldestStart(s.rec)
	}
	b := wire.AppendString([]byte{record.RecordVersion}, cmd.Instance)
	b = cmd.New.Append(b)
	s.rec.Put(startKey(cmd.Node), wire.AppendInt(b, s.Clock))
	return record.Result{Code: record.OK}
}

// StartOf returns the newest recorded start of a node from the data folder with this instance.
// It returns the zero value if the record is of another data folder.
func (s *State) StartOf(node, instance string) record.Start {
	b := s.rec.Get(startKey(node))
	if b == nil {
		return record.Start{}
	}
	if newest := decodeStart(b); newest.instance == instance {
		return newest.start
	}
	return record.Start{}
}

func decodeStart(b []byte) startRecord {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "record of a node's start", Got: v, Want: record.RecordVersion})
	}
	return startRecord{instance: r.String(), start: record.ReadStart(r), at: r.Int()}
}

// removeOldestStart removes the record of the node that started longest ago, if there are
// MaxNodes.
func removeOldestStart(rec record.Records) {
	var count int
	var oldestKey string
	var oldestAt int64
	rec.Scan(startKey(""), "", func(key string, b []byte) bool {
		if start := decodeStart(b); count == 0 || start.at < oldestAt {
			oldestKey, oldestAt = key, start.at
		}
		count++
		return true
	})
	if count >= MaxNodes {
		rec.Delete(oldestKey)
	}
}

// lastBackupKey is the key of the record with the date of the newest complete backup.
const lastBackupKey = "Bl"

// confirmBackup records the date of a complete backup.
func (s *State) confirmBackup(cmd *record.ConfirmBackup) record.Result {
	if s.Level < since.ConfirmedBackups {
		return record.Refuse(record.Conflict, "the date of a backup needs feature level %d", since.ConfirmedBackups)
	}
	s.rec.Put(lastBackupKey, wire.AppendInt([]byte{record.RecordVersion}, min(cmd.Taken, s.Today())))
	return record.Result{Code: record.OK}
}

// LastBackup returns the calendar time of the backup that was confirmed last, or 0. The backup from
// which the farm was created counts too.
func (s *State) LastBackup() int64 {
	b := s.rec.Get(lastBackupKey)
	if b == nil {
		return s.RestoredFrom()
	}
	return max(wire.NewReader(b[1:]).Int(), s.RestoredFrom()) // the first byte is the format
}

// While too few nodes have free disk space, the farm takes no new work: it refuses commands that
// add tasks or data, and assigns no queued task. Running attempts can still report their results
// unless they have large output files, and everything that frees space still works: removing,
// cancelling, expiring. The state does not know the disks. The leader decides, and sets the reason
// with SetFull.

// fullKey is the key of the record with SetFull.Reason. The record exists while the farm takes
// no new work.
const fullKey = "D"

// Full returns the reason why the farm takes no new work, or "".
func (s *State) Full() string { return s.fullReason }

// setFull sets the reason why the farm takes no new work. An empty reason ends that state.
func (s *State) setFull(cmd *record.SetFull) record.Result {
	switch {
	case len(cmd.Reason) > record.MaxFullReason:
		return record.Refuse(record.Invalid, "the reason has %d bytes, the limit is %d", len(cmd.Reason), record.MaxFullReason)
	case cmd.Reason == s.fullReason:
		return record.Result{Code: record.Duplicate}
	case cmd.Reason == "":
		s.rec.Delete(fullKey)
	default:
		s.rec.Put(fullKey, wire.AppendString([]byte{record.RecordVersion}, cmd.Reason))
	}
	s.fullReason = cmd.Reason
	return record.Result{Code: record.OK}
}

// loadFullReason returns the reason that setFull has stored, or "".
func loadFullReason(rec record.Records) (string, error) {
	b := rec.Get(fullKey)
	if b == nil {
		return "", nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return "", &record.VersionError{What: "disk space record", Got: v, Want: record.RecordVersion}
	}
	reason := r.String()
	return reason, r.Done()
}

// assignsTasks reports whether workers can get tasks at all. They get none while the disks are
// full, or while a restored farm is paused.
func (s *State) assignsTasks() bool { return s.fullReason == "" && !s.pause.on }
