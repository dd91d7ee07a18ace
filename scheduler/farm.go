package scheduler

import (
	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file has the commands that concern the whole farm: its ID, its feature level, the starts of
// its nodes, its last backup and its disk space.

// foundCluster gives a new farm its ID.
func (s *State) foundCluster(c *record.FoundCluster) record.Result {
	switch {
	case !record.ValidName(c.Cluster):
		return record.Refuse(record.Invalid, "a cluster id is not a name: %q", c.Cluster)
	case s.cluster != "":
		return record.Result{Code: record.Duplicate, Detail: s.cluster}
	}
	s.cluster = c.Cluster
	s.rec.Put(pagesMark, []byte{record.RecordVersion})
	s.rec.Put(parkedMark, []byte{record.RecordVersion})
	return record.Result{Code: record.OK}
}

// pagesMark is the key of the record that marks a farm whose list of finished tasks is stored in
// pages. Each released farm has it, and Load refuses a state without it.
const pagesMark = "F"

// parkedMark is the key of the record that marks a farm that counts its parked tasks: the failed
// ones that await a retry or a removal.
const parkedMark = "P"

// raiseLevel raises the feature level, and adapts the state to the rules that begin with it.
func (s *State) raiseLevel(c *record.RaiseLevel) record.Result {
	if c.Level <= s.Level {
		return record.Result{Code: record.Duplicate}
	}
	before := s.Level
	s.Level = c.Level
	s.endEarlyCancellations()
	if before < since.FairTokens && s.Level >= since.FairTokens {
		s.beginTurns() // the jobs of different tokens take turns from now on
	}
	reaches := func(level uint64) bool { return before < level && s.Level >= level }
	if reaches(since.ServedCallers) || reaches(since.RevisedShares) || reaches(since.CommonTurns) {
		s.beginSides() // these levels change with whom a task takes turns
	}
	if before < since.OwnLongLivedMemory && s.Level >= since.OwnLongLivedMemory {
		s.memory.Backlogs.SplitByDeployment(s.live.Where((*record.Task).CallsMethod))
	}
	if before < since.RetentionByOutcome && s.Level >= since.RetentionByOutcome {
		s.retention.BeginOutcomes()
	}
	if before < since.SkippedSupersteps && s.Level >= since.SkippedSupersteps {
		for _, x := range s.steps.OpenLoops() { // a loop may stand still before an empty superstep
			s.steps.Changed(x, x.Active) // lets it advance, and keeps the time of its last event
		}
	}
	if reaches(since.GenuineParts) {
		s.steps.WakeBuffering(s.Clock)
	}
	for _, w := range s.workers.All() {
		w.FindSuspect(s.Level) // a task that may have killed workers must run alone
	}
	if s.Level >= since.ExactPlacement {
		s.placement.SetExact()
	}
	s.workers.MarkHomesChanged()
	s.namespaces.AdaptLarge(s.Level)
	if s.Level >= since.ClientFolders {
		s.workers.SeekFolders(s.Level)
	}
	if before < since.OwnAllocations && s.Level >= since.OwnAllocations {
		s.placement.ShareAllocations()
		s.placement.UpdateServed()
	}
	s.health.MarkMachines()
	return record.Result{Code: record.OK}
}

// reviewAtNewLevel applies the rules of a new level to the queued transactions.
func (s *State) reviewAtNewLevel(*record.RaiseLevel) {
	s.reviewPlaces()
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
func (s *State) nodeStarted(c *record.NodeStarted) record.Result {
	if !record.ValidName(c.Node) || len(c.Instance) > record.MaxIDBytes || len(c.New.Mark) > record.MaxIDBytes || c.New.Number == 0 {
		return record.Refuse(record.Invalid, "a field of the start is out of range")
	}
	switch is := s.StartOf(c.Node, c.Instance); is {
	case c.New:
		return record.Result{Code: record.Duplicate}
	case c.Last, record.Start{}: // the state has the folder's last start, or none
	default:
		return record.Refuse(record.Stale, "the newest start of node %s has number %d, this folder knows number %d", c.Node, is.Number, c.Last.Number)
	}
	if s.rec.Get(startKey(c.Node)) == nil {
		removeOldestStart(s.rec)
	}
	b := wire.AppendString([]byte{record.RecordVersion}, c.Instance)
	s.rec.Put(startKey(c.Node), wire.AppendInt(c.New.Append(b), s.Clock))
	return record.Result{Code: record.OK}
}

// StartOf returns the newest recorded start of a node from the data folder with this instance.
// It returns the zero value if the record is of another data folder.
func (s *State) StartOf(node, instance string) record.Start {
	b := s.rec.Get(startKey(node))
	if b == nil {
		return record.Start{}
	}
	if x := decodeStart(b); x.instance == instance {
		return x.start
	}
	return record.Start{}
}

func decodeStart(b []byte) startRecord {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "record of a node's start", Got: v, Want: record.RecordVersion})
	}
	return startRecord{r.String(), record.ReadStart(r), r.Int()}
}

// removeOldestStart removes the record of the node that started longest ago, if there are
// MaxNodes.
func removeOldestStart(rec record.Records) {
	n, oldest, at := 0, "", int64(0)
	rec.Scan(startKey(""), "", func(key string, b []byte) bool {
		if x := decodeStart(b); n == 0 || x.at < at {
			oldest, at = key, x.at
		}
		n++
		return true
	})
	if n >= MaxNodes {
		rec.Delete(oldest)
	}
}

// lastBackupKey is the key of the record with the date of the newest complete backup.
const lastBackupKey = "Bl"

func (s *State) confirmBackup(c *record.ConfirmBackup) record.Result {
	if s.Level < since.ConfirmedBackups {
		return record.Refuse(record.Conflict, "the date of a backup needs feature level %d", since.ConfirmedBackups)
	}
	s.rec.Put(lastBackupKey, wire.AppendInt([]byte{record.RecordVersion}, min(c.Taken, s.Today())))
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
func (s *State) Full() string { return s.full }

func (s *State) setFull(c *record.SetFull) record.Result {
	switch {
	case len(c.Reason) > record.MaxFullReason:
		return record.Refuse(record.Invalid, "the reason has %d bytes, the limit is %d", len(c.Reason), record.MaxFullReason)
	case c.Reason == s.full:
		return record.Result{Code: record.Duplicate}
	case c.Reason == "":
		s.rec.Delete(fullKey)
	default:
		s.rec.Put(fullKey, wire.AppendString([]byte{record.RecordVersion}, c.Reason))
	}
	s.full = c.Reason
	return record.Result{Code: record.OK}
}

func (s *State) loadFull() error {
	b := s.rec.Get(fullKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "disk space record", Got: v, Want: record.RecordVersion}
	}
	s.full = r.String()
	return r.Done()
}

// assignsTasks reports whether workers can get tasks at all.
func (s *State) assignsTasks() bool { return s.full == "" && !s.pause.on }
