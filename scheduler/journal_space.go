package scheduler

import (
	"cmp"
	"slices"

	"farm/internal/base/wire"
)

// A loop can fill the disks with files of which its user has long had a copy. So from the level
// yieldingFiles on, a client reports the bundles that it has written (ReceiveFiles). The state does not
// know the disks. When they are full, the leader asks for some bytes (FreeFiles), and the oldest received
// bundles of all loops give way. A bundle that nobody has received stays.
//
// A client writes the bundles in their order, so two numbers suffice. For example, in a journal with
// gaveWay 3 and received 7, the bundles 0 to 2 are gone, 3 to 6 can go, and the others stay. A client
// that asks for the bundles from 0 on learns that its folder will be incomplete.
//
// The parts of a loop's last round hold their files too, so these bundles free nothing by themselves.
// Such a part goes with its bundle, but only while the farm refuses work. A part with a value or with
// standard output stays even then: a receipt says nothing about these, and a repeated command prints them.

const (
	// freedBundles is the number of bundles that give way in one log entry.
	freedBundles = 256
	// lastPartsTime is the time after the end of a loop in which its client reads the last parts.
	lastPartsTime = 10 * second
)

// ReceiveFiles records that a client has written the files of a loop. It needs feature level 11.
type ReceiveFiles struct {
	Loop       string
	Journal    string // JournalSpace.ID, because another loop may have taken the ID meanwhile
	NextBundle uint64 // the client has all bundles below this number
}

// AppendTo implements Command.
func (c *ReceiveFiles) AppendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(append(b, cmdReceiveFiles), c.Loop), c.Journal)
	return wire.AppendUint(b, c.NextBundle)
}

// FreeFiles lets received files of loops give way, until they have so many bytes or fill the log entry.
// It needs feature level 11.
type FreeFiles struct{ Bytes uint64 }

// AppendTo implements Command.
func (c *FreeFiles) AppendTo(b []byte) []byte {
	return wire.AppendUint(append(b, cmdFreeFiles), c.Bytes)
}

func (l *stepStore) receiveFiles(c *ReceiveFiles, level uint64) Result {
	if level < yieldingFiles {
		return refuse(Invalid, "the farm records received files only from feature level %d on", yieldingFiles)
	}
	var j *journal
	if x := l.find(c.Loop); x != nil {
		j = l.journals.ofStep(x)
	}
	switch {
	case j == nil || j.key("") != c.Journal:
		return refuse(NotFound, "there is no loop %.200s with these files", c.Loop)
	case c.NextBundle > j.firstPending:
		return refuse(Invalid, "loop %s has stored only %d bundles of files", c.Loop, j.firstPending)
	case c.NextBundle <= j.received:
		return Result{Code: Duplicate}
	}
	j.loop, j.received = c.Loop, c.NextBundle
	j.save()
	return Result{Code: OK}
}

// fileReclaimer finds the bundles that can give way.
type fileReclaimer struct {
	steps     *stepStore
	retention *retentionStore
	isFull    bool
	at        moment
}

func (l *stepStore) reclaimer(retention *retentionStore, isFull bool, at moment) fileReclaimer {
	return fileReclaimer{steps: l, retention: retention, isFull: isFull, at: at}
}

// yieldingBundle is the oldest bundle of a journal, if it can give way.
type yieldingBundle struct {
	*JournalBundle
	journal *journal
	part    *TaskRecord // it holds the same files, and must go too; can be nil
}

// FilesCanGiveWay reports whether FreeFiles would remove files at a log time.
func (s *State) FilesCanGiveWay(now int64) bool {
	r := s.steps.reclaimer(&s.retention, s.full != "", s.moment())
	r.at.now = max(r.at.now, now)
	return len(r.candidates()) > 0
}

func (r fileReclaimer) candidates() (list []yieldingBundle) {
	if r.at.level < yieldingFiles || r.at.paused {
		return nil
	}
	for _, j := range r.steps.journals.all() {
		if b, yields := r.oldestOf(j); yields {
			list = append(list, b)
		}
	}
	return list
}

func (r fileReclaimer) oldestOf(j *journal) (b yieldingBundle, yields bool) {
	if j.bundles == 0 || j.gaveWay >= j.received {
		return b, false
	}
	n := j.oldestBundle()
	if n >= j.received {
		return b, false
	}
	b = yieldingBundle{JournalBundle: j.bundle(n), journal: j}
	b.Number = n
	if j.files.references(valueID(&b.Files)) == 1 {
		return b, true
	}
	x := r.steps.find(j.loop)
	if x == nil || x.serial != j.serial { // the farm has forgotten the loop
		return b, true
	}
	b.part = r.retention.partWithFiles(x, b.Round, slices.Index(x.group, b.Namespace))
	if b.part == nil {
		return b, true
	}
	isAtRest := x.undone || x.hasSucceeded() || x.isStopped()
	mayLoseParts := r.isFull && isAtRest && x.active+lastPartsTime <= r.at.now
	if !mayLoseParts || b.part.hasValueOrOutput() {
		return b, false
	}
	return b, !r.retention.needed(b.part.ID, r.at)
}

// hasValueOrOutput reports whether a command prints something on standard output for a succeeded task.
func (t *TaskRecord) hasValueOrOutput() bool {
	o := readOutcome(t.Outcome)
	return t.LargeResult != nil || len(o.value) > 0 || len(o.stdout) > 0
}

// partWithFiles returns the part of a loop's round if it has succeeded and holds files, or nil.
func (r *retentionStore) partWithFiles(x *stepRecord, round uint64, position int) *TaskRecord {
	t := r.task(x.partID(round, position))
	if !t.isPart() || t.State != Succeeded || t.OutputFiles() == nil {
		return nil
	}
	return t
}

func (r fileReclaimer) freeFiles(c *FreeFiles) Result {
	if r.at.level < yieldingFiles {
		return refuse(Invalid, "files give way only from feature level %d on", yieldingFiles)
	}
	list := r.candidates()
	var freed uint64
	for count := 0; count < freedBundles && freed < c.Bytes && len(list) > 0; count++ {
		oldest := 0
		for i := range list {
			if list[i].created < list[oldest].created {
				oldest = i
			}
		}
		b := list[oldest]
		r.remove(b)
		freed += b.Files.Size
		if next, yields := r.oldestOf(b.journal); yields {
			list[oldest] = next
		} else {
			list = slices.Delete(list, oldest, oldest+1)
		}
	}
	return Result{Code: OK}
}

func (r fileReclaimer) remove(b yieldingBundle) {
	j := b.journal
	j.removeStored(b.JournalBundle, b.Number)
	j.gaveWay, j.gaveWayRound = b.Number+1, b.Round
	j.save()
	if b.part != nil {
		r.retention.forgetFinished(b.part, r.at)
	}
}

// forgetPartsWithFiles removes a portion of the parts that would keep the last files of a removed loop.
// It reports whether it has finished.
func (r *retentionStore) forgetPartsWithFiles(x *stepRecord, entry *portionUse, portion uint64, at moment) bool {
	if at.level < yieldingFiles {
		return true
	}
	for position := range x.group {
		for _, round := range []uint64{x.done, x.done + 1} {
			t := r.partWithFiles(x, round, position)
			if t == nil || r.needed(t.ID, at) {
				continue
			}
			if entry.spent[stepping] >= portion {
				return false
			}
			entry.spend(stepping, t)
			r.forgetFinished(t, at)
		}
	}
	return true
}

// JournalSpace describes the received files of a journal.
type JournalSpace struct {
	ID           string // for ReceiveFiles; empty below feature level 11
	Received     uint64 // the greatest ReceiveFiles.NextBundle so far
	GaveWayRound uint64 // files of the rounds up to this one have given way
	GaveWay      bool   // the query has asked for such files
	OutputBytes  uint64
}

func (j *journal) space(q JournalQuery, level uint64) JournalSpace {
	v := JournalSpace{Received: j.received, GaveWayRound: j.gaveWayRound, OutputBytes: j.outputBytes}
	v.GaveWay = q.Files && q.FromBundle < j.gaveWay
	if level >= yieldingFiles {
		v.ID = j.key("")
	}
	return v
}

// outputBytes returns the size of the output of all loops.
func (l *journalStore) outputBytes() (bytes uint64) {
	for _, j := range l.all() {
		bytes += j.outputBytes
	}
	return bytes
}

// LoopsBySpace returns the IDs of the loops that a token sees, the largest first. It compares the size
// of their files, then the size of their output, and then prefers the newer loop. With onlyClosed, it
// leaves out the loops that State.Loops lists.
//
// A journal records the ID of its loop only from feature level 11 on. An older loop is found only
// through its files.
func (s *State) LoopsBySpace(token *Token, onlyClosed bool, limit int) (ids []string) {
	list := s.steps.journals.all()
	slices.SortFunc(list, func(a, b *journal) int {
		return cmp.Or(cmp.Compare(b.fileBytes, a.fileBytes), cmp.Compare(b.outputBytes, a.outputBytes), cmp.Compare(b.serial, a.serial))
	})
	for _, j := range list {
		if len(ids) == limit {
			break
		}
		if isOpen := j.until == 0; isOpen && onlyClosed {
			continue
		}
		if x := s.steps.find(j.loopID()); x != nil && x.serial == j.serial && token.seesStep(x) {
			ids = append(ids, x.id)
		}
	}
	return ids
}

// loopID returns the ID of the loop, or "" if no record has it.
func (j *journal) loopID() string {
	if j.loop == "" && j.bundles > 0 {
		return j.bundle(j.oldestBundle()).loop
	}
	return j.loop
}
