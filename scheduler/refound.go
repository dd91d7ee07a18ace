package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/source"
)

const (
	// backupKey is the key of the record with the date of the backup from which the farm was created.
	backupKey = "B"
	// epochGap is added to the epoch of a restored farm, because the original farm has used further
	// epochs since the backup.
	epochGap = 1 << 32
	// restoredBy is the creator of the tokens that only lend their rights to restored work.
	restoredBy = "restore"
)

// Refounding describes the new farm into which Refound turns the state of a backup.
type Refounding struct {
	Cluster     string
	Taken, Now  int64 // calendar times of the backup and of the restore
	FailRunning bool  // running tasks fail, instead of being queued again
	Paused      bool  // the new farm begins paused, see pause.go; that of a paused farm always does
	// Skip returns the first time of a schedule after a calendar time, and the number of its times from
	// Schedule.Next until then.
	Skip func(x *Schedule, after int64) (next int64, missed uint64, err error)

	Member Member // the only node
	// Authority, if set, secures the farm anew, and Admin is the key of its only usable token.
	// Otherwise the farm keeps its authority and tokens, or stays open.
	Authority *Authority
	Admin     Fingerprint
}

// Refound turns the state of a backup into the first state of a new farm, which has at least
// FloorLevel. It is not a command: other replicas receive the result as a snapshot. After an error
// the state is unusable.
func (s *State) Refound(c *Refounding) error {
	if c.Paused || s.pause.on {
		s.setPause(farmPause{on: true})
	}
	if floor := (&RaiseLevel{FloorLevel}); s.Level < floor.Level { // not through Step, which would assign tasks
		s.raiseLevel(floor)
		s.reviewAtNewLevel(floor)
	}
	s.setFull(&SetFull{})
	s.memory.setMemory(&SetMemory{}, s.rec, s.Level)
	running := s.live.where(func(t *TaskRecord) bool { return t.State == Running })
	s.forgetNodes()
	s.Advance(s.moment().logTime(c.Now))
	if c.FailRunning {
		s.failInterrupted(running)
	}
	if err := s.skipGap(c.Skip); err != nil {
		return err
	}
	s.keepRightsOfNodes()
	if r := s.access.refound(c, s.moment()); r.Code != OK {
		return fmt.Errorf("create the first token: %s", r.Detail)
	}
	s.followTokens()
	s.cluster = c.Cluster
	s.Epoch += epochGap
	s.rec.Put(backupKey, wire.AppendInt([]byte{recordVersion}, c.Taken))
	s.Step(&Tick{})
	s.Effects() // the new farm has no workers and no clients yet
	return nil
}

// RestoredFrom returns the calendar time of the backup from which the farm was created, or 0.
func (s *State) RestoredFrom() int64 {
	b := s.rec.Get(backupKey)
	if b == nil {
		return 0
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		panic(&VersionError{"record of the backup", v, recordVersion})
	}
	return r.Int()
}

// forgetNodes removes all workers and the starts of all nodes. Running tasks are queued again
// without blame.
func (s *State) forgetNodes() {
	workers := slices.Clone(s.Workers())
	for _, w := range workers { // so that none receives the tasks of another
		s.workers.drain(&DrainWorker{Worker: w.ID, Drain: true})
	}
	for _, w := range workers {
		s.workerLost(&WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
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
func (s *State) failInterrupted(tasks []*TaskRecord) {
	for _, t := range slices.Backward(tasks) {
		if !t.State.Final() {
			s.fail(t, source.Interrupted, "the farm was restored from a backup in which the task was running")
		}
	}
}

// skipGap moves each schedule that is due to its next time in the future.
func (s *State) skipGap(skip func(*Schedule, int64) (int64, uint64, error)) error {
	for _, x := range s.Schedules() {
		if x.Paused || x.Next > s.Today() {
			continue
		}
		next, missed, err := skip(x, max(s.Today(), x.Last))
		if err != nil {
			return fmt.Errorf("schedule %s: %w", x.Name, err)
		}
		s.fireSchedule(&FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: next, Missed: missed})
	}
	return nil
}

// refound makes the new node the only member, and replaces the authority if c has one.
func (a *accessControl) refound(c *Refounding, at moment) Result {
	if c.Authority == nil && a.trust.Stage < StageTokens { // at StageNodes no further node could join
		a.trust = &Trust{}
		a.rec.Delete(trustKey)
		return Result{Code: OK}
	}
	a.audit(at, adminEvents, "farm.restore", c.Cluster, "from a backup of "+at.cluster)
	m := c.Member
	m.Enrolled, m.Joined = at.now, true
	a.changeTrust(func(t *Trust) { t.Members = []Member{m} })
	a.audit(at, adminEvents, "node.enroll", m.Node, describeKey(m.Key))
	if c.Authority == nil {
		return Result{Code: OK}
	}
	a.changeTrust(func(t *Trust) {
		t.Stage, t.Chain = StageSecured, nil
		t.addAuthority(*c.Authority)
	})
	earlier := a.tokens.all()
	for _, t := range earlier {
		a.tokens.remove(t)
	}
	// The new token comes first, because the earlier ones can fill MaxTokens.
	r := a.createFirstToken(c.Admin, at)
	for _, t := range earlier {
		if t.May(MayRun|MayCall).Code == OK { // other tokens own no work
			a.retire(*t)
		}
	}
	a.tokens.findNextExpiry(at.now)
	return r
}

// keepRightsOfNodes adds a token for each member whose key has requested unfinished work, which would
// lose its rights together with the member.
func (s *State) keepRightsOfNodes() {
	hasWork := s.requesters(forNodeKeys)
	for _, m := range s.access.trust.Members {
		if id := NodePrefix + m.Node; hasWork[id] {
			s.access.retire(Token{ID: id, Grant: adminGrant(m.Node, m.Key), Created: m.Enrolled})
		}
	}
}

// retire stores a token with which nobody can connect. Its tasks and schedules keep its rights, and
// its name becomes free for a new token.
func (a *accessControl) retire(t Token) {
	const prefix = "restored-"
	name := prefix + strings.TrimPrefix(t.Name, prefix)
	t.Name, t.By, t.Generation = name[:min(len(name), MaxTokenName)], restoredBy, a.trust.Generation
	t.Key = chunk.HashOf([]byte("this text is longer than a public key: " + t.ID))
	a.tokens.put(&t)
}
