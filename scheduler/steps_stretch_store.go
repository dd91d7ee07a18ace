package scheduler

import (
	"encoding/binary"
	"strconv"

	"farm/internal/base/wire"
)

// A store is one more wave. Each member gets a task that runs no code, and reports the draft as a delta.
// The state checks that delta as usual, and keeps it in a record. The last report decides the store.
//
// Suppose that round 40 ends a stretch that began after round 10. The members then go from their content
// after round 10 to their content after round 40, each in one version. A store can also come between two
// waves, and the rest of that round is then ordinary.

// stagedPrefix, the number of a stretch and a position make the key of a reported delta.
const stagedPrefix = "Ss/"

// storePortions is the size of the largest store that one entry applies, in portions. No reader can see
// such a store in part. A larger one keeps transactions waiting, see readsCommitting.
const storePortions = 8

func (x *stepRecord) stagedKey(position int) string {
	key := binary.BigEndian.AppendUint64([]byte(stagedPrefix), x.stretch.number)
	return string(binary.BigEndian.AppendUint32(key, uint32(position)))
}

// isStoreTask reports whether a live task of a loop only reports a draft. The round's parts have ended by then.
func (x *stepRecord) isStoreTask(t *TaskRecord) bool { return x.stretch.phase == storing && t.isPart() }

func (l *stepStore) beginStore(x *stepRecord, at moment) {
	x.stretch.enter(storing)
	x.stretch.sprint = sprint{}
	x.stretch.startClock(at)
	l.changed(x, at.now)
}

// storeID returns the ID of the task that reports the draft of a member.
func (x *stepRecord) storeID(position int) string {
	return x.id + "/s" + strconv.FormatUint(x.stretch.number, 36) + "-" + strconv.Itoa(position)
}

// advanceStore creates a portion of the store's tasks, and decides the store when all have succeeded.
func (s *State) advanceStore(x *stepRecord) {
	h := &x.stretch
	for h.cursor < uint64(len(x.group)) && s.mayDo(stepping) {
		task, r := s.partOf(x, int(h.cursor))
		task.ID = x.storeID(int(h.cursor))
		if r.Code == OK && s.Task(task.ID) != nil {
			r = refuse(Conflict, "another task has the ID %s", task.ID)
		}
		if !s.steps.mayCreatePart(x, r, s.Clock) {
			return
		}
		s.createPart(x, task)
		h.cursor++
	}
	if h.cursor == uint64(len(x.group)) && x.parts == 0 {
		s.decideStore(x)
	}
}

// acceptStore keeps the checked delta of a store's task, and ends that task.
func (s *State) acceptStore(x *stepRecord, t *TaskRecord, c *Complete) {
	accepted := s.namespaces.acceptance(t)
	if !c.Delta.Empty() {
		accepted.Version++ // the worker has it already, and dropStretch takes it back
		for _, it := range c.Delta.Put {
			s.blobs.chunks.pin(it.Manifest)
		}
		b := wire.AppendString([]byte{recordVersion}, t.Namespace)
		s.rec.Put(x.stagedKey(x.positions[t.Namespace]), wire.AppendBytes(b, c.Delta.Encode()))
	}
	s.emit(accepted)
	s.retention.observer.Reported(t, c)
	s.finish(t, Succeeded, nil)
}

// decodeStaged reads the record that acceptStore has written. It panics if that is damaged.
func decodeStaged(b []byte) (namespace string, c Delta) {
	r := wire.NewReader(b)
	version, namespace := r.Byte(), r.String()
	c, err := DecodeDelta(r.Bytes())
	if version != recordVersion || err != nil || r.Done() != nil {
		panic("scheduler: the record of a store is damaged")
	}
	return namespace, c
}

// takeStaged removes the delta of a member, if there is one. It first passes the delta to use.
func (l *stepStore) takeStaged(x *stepRecord, position int, chunks *chunkStore, use func(*Delta)) {
	key := x.stagedKey(position)
	b := l.rec.Get(key)
	if b == nil {
		return
	}
	_, c := decodeStaged(b)
	use(&c)
	for _, it := range c.Put {
		chunks.unpin(it.Manifest)
	}
	l.rec.Delete(key)
}

// advanceCommit applies the deltas of a decided store, and then closes the stretch.
func (s *State) advanceCommit(x *stepRecord) {
	h := &x.stretch
	if s.mayDo(reporting) {
		s.applyStaged(x, storePortions*s.memory.portion())
	}
	if h.cursor < uint64(len(x.group)) {
		return
	}
	s.releaseMembers(x)
	h.enter(closed)
	if h.pace.since != 0 {
		h.adaptInterval(s.Clock - h.pace.since)
	}
	x.measureStore(s.moment())
	h.pace.stopClock(s.Clock, &h.pace.store)
	if hasPaid := x.round > x.done+1; hasPaid && s.Level >= defaultStretches {
		h.wanted = noCause // so the next round begins a stretch
	}
	h.catchUp.setbacks -= min(h.catchUp.setbacks, 1)
	h.halvings -= min(h.halvings, 1)
	h.inRow = 0
	s.steps.storeRounds(x, x.round-1, s.moment()) // advanceLoop adds the present round if it is complete
}

// applyStaged applies further deltas of a decided store, until they have changed so many bytes.
func (s *State) applyStaged(x *stepRecord, limit uint64) {
	h, before := &x.stretch, s.namespaces.changedBytes
	defer s.spendBytes(reporting, before)
	for h.cursor < uint64(len(x.group)) && s.namespaces.changedBytes-before < limit {
		position := int(h.cursor)
		// The history and the trail name the last part as the author.
		author := &TaskRecord{ID: x.partID(x.round, position), Namespace: x.group[position], Kind: Run, By: x.by}
		author.options().step = x.newLink(0, h.cursor, 0)
		s.steps.takeStaged(x, position, s.blobs.chunks, func(c *Delta) { s.change(s.namespaces.get(author.Namespace), author, c) })
		s.retention.forgetPart(x, x.done, position, s.moment())
		h.cursor++
	}
}
