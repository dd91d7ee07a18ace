package retention

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
	"farm/scheduler/record"
)

// A retention class has the finished tasks or jobs of one sort, such as the failed tasks of one
// queue. It has limits of its own, so only its own entries can displace each other. A class can
// have millions of entries, which are therefore on disk, each in two orders:
//
//	FS/<class>                     the totals of a class that is not empty
//	FX/<class>/<expiry><t|h><id>   an entry, in the order of expiry
//	FE/<t|h>/<end><id>             the same entry, in the order of the ends of tasks (t) or jobs (h)
//
// Memory has only the totals of each class, and its head: the entries that expire first. Error
// messages call a class a shelf.

// classSet has all retention classes.
type classSet struct {
	rec      record.Records
	byName   map[string]*class
	byExpiry heap.Heap[*class] // by the expiry of their first entries
	dirty    []*class          // classes whose totals settle must write

	parked       Amount // of all classes of parked tasks
	keptFailures Amount // of all classes of kept failures
	destinations int    // number of the classes of kept failures
}

func newClassSet(rec record.Records) classSet {
	return classSet{rec: rec, byName: map[string]*class{}}
}

// The parts of the keys of retention classes.
const (
	classPrefix      = "FS/"
	expiryPrefix     = "FX/"
	endPrefix        = "FE/"
	endedTasksPrefix = endPrefix + "t/"
	timeBytes        = 8 // length of a log time in a key
)

// The names of the retention classes.
const (
	keepClass        = "k" // tasks with their own retention period, and their jobs if that period is the longer one
	resultClass      = "r" // tasks of jobs that have left the list of finished tasks
	jobClass         = "j" // jobs
	setupClass       = "s" // tasks that have prepared the namespace of a loop
	failureClass     = "f" // parked tasks, which have failed; the name of their queue follows, except in the shared class
	keptFailureClass = "u" // kept failures; their destination follows (see kept_failures.go)
)

// MaxClasses limits the number of retention classes, apart from those of kept failures. Beyond it,
// the parked tasks of further queues share one class.
const MaxClasses = record.MaxQueues + 3

// class is a retention class that is not empty.
type class struct {
	name string
	Amount
	cut int64 // log time at which the newest displaced parked task had ended, or 0

	// head has the entries that expire first, and at least one. It is only a cache, whose length
	// differs between nodes.
	head      []classEntry
	dirty     bool
	heapIndex heap.Position
}

func (c *class) Before(other *class) bool {
	return cmp.Or(cmp.Compare(c.head[0].until, other.head[0].until), strings.Compare(c.name, other.name)) < 0
}

func (c *class) Position() *heap.Position { return &c.heapIndex }

func (c *class) hasParkedTasks() bool { return strings.HasPrefix(c.name, failureClass) }

// maxHeadLength returns the greatest length of head. It grows with the retention class, because
// each scan of the records has a high fixed cost.
func (c *class) maxHeadLength() int {
	const shortest, longest = 16, 1024
	return int(min(max(c.Count/8, shortest), longest))
}

// classEntry is an entry of a retention class. It expires at the log time until.
type classEntry struct {
	listEntry
	until int64
	class string
}

// compareExpiry orders the entries of a class like their keys in the order of expiry.
func compareExpiry(a, b classEntry) int {
	return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.keyLetter(), b.keyLetter()), strings.Compare(a.id, b.id))
}

// add adds an entry, and returns its retention class.
func (s *classSet) add(entry classEntry) *class {
	c := s.byName[entry.class]
	if c == nil {
		c = &class{name: entry.class}
		s.byName[c.name] = c
	}
	encoded := entry.encode()
	s.rec.Put(entry.expiryKey(), encoded)
	s.rec.Put(entry.endKey(), encoded)
	position, _ := slices.BinarySearchFunc(c.head, entry, compareExpiry)
	headHasAll := uint64(len(c.head)) == c.Count
	// An entry behind the end of head joins it only if no entry on disk can lie between them.
	if position < len(c.head) || headHasAll {
		c.head = slices.Insert(c.head, position, entry)
		c.head = c.head[:min(len(c.head), c.maxHeadLength())]
	}
	s.count(c, entry.size, 1)
	if position == 0 { // the class has a new first entry
		heap.Update(&s.byExpiry, c, true)
	}
	return c
}

// remove removes an entry, and its class if that becomes empty.
func (s *classSet) remove(entry classEntry) {
	c := s.byName[entry.class]
	key := entry.expiryKey()
	s.rec.Delete(key)
	s.rec.Delete(entry.endKey())
	s.count(c, entry.size, -1)
	position, inHead := slices.BinarySearchFunc(c.head, entry, compareExpiry)
	if !inHead {
		return
	}
	if position > 0 {
		c.head = slices.Delete(c.head, position, position+1)
		return
	}
	// The class loses its first entry, by which the heap orders it.
	heap.Remove(&s.byExpiry, c)
	c.head = c.head[1:]
	if c.Count == 0 {
		delete(s.byName, c.name)
		s.rec.Delete(classPrefix + c.name)
		return
	}
	if len(c.head) == 0 {
		if err := s.readHead(c, key); err != nil {
			panic("scheduler: " + err.Error())
		}
	}
	heap.Push(&s.byExpiry, c)
}

// removeIfPresent removes the entry of the task or job that has ended at a time, and reports
// whether it was in a retention class. kind is listedTask or listedJob.
func (s *classSet) removeIfPresent(kind byte, id string, ended int64) bool {
	key := (&listEntry{kind: kind, at: ended, id: id}).endKey()
	encoded := s.rec.Get(key)
	if encoded == nil {
		return false
	}
	s.remove(mustClassEntry(key, encoded))
	return true
}

// count adds an entry of a size to the totals if delta is 1, and subtracts it if delta is -1.
func (s *classSet) count(c *class, size uint64, delta int) {
	wasEmpty := c.Count == 0
	c.Amount.add(size, delta)
	if c.hasParkedTasks() {
		s.parked.add(size, delta)
	}
	if isKeptFailureClass(c.name) {
		s.keptFailures.add(size, delta)
		if wasEmpty || c.Count == 0 {
			s.destinations += delta
		}
	}
	if !c.dirty {
		c.dirty = true
		s.dirty = append(s.dirty, c)
	}
}

// first returns the entry that expires next, or nil.
func (s *classSet) first() *classEntry {
	if len(s.byExpiry) == 0 {
		return nil
	}
	return &s.byExpiry[0].head[0]
}

// total returns the amount in a retention class.
func (s *classSet) total(name string) Amount {
	if c := s.byName[name]; c != nil {
		return c.Amount
	}
	return Amount{}
}

// classOfParked returns the name of the retention class for a parked task of a queue.
func (s *classSet) classOfParked(queue string) string {
	name := failureClass + queue
	if s.byName[name] == nil && len(s.byName)-s.destinations >= MaxClasses {
		return failureClass // the shared class
	}
	return name
}

// largestParkedClass returns the class of parked tasks with the greatest measure, and the first by
// name among equals, or nil.
func (s *classSet) largestParkedClass(measure func(Amount) uint64) (largest *class) {
	for _, c := range s.byExpiry {
		if !c.hasParkedTasks() {
			continue
		}
		if largest == nil || cmp.Or(cmp.Compare(measure(c.Amount), measure(largest.Amount)), strings.Compare(largest.name, c.name)) > 0 {
			largest = c
		}
	}
	return largest
}

// tasksFrom returns up to limit tasks of all classes, in the order of their ends and IDs. It begins
// at a key in that order, and returns no task that has ended after lastEnd.
func (s *classSet) tasksFrom(fromKey string, lastEnd int64, limit int) (entries []classEntry) {
	s.rec.Scan(endedTasksPrefix, fromKey, func(key string, b []byte) bool {
		entry := mustClassEntry(key, b)
		if entry.at > lastEnd {
			return false
		}
		entries = append(entries, entry)
		return len(entries) < limit
	})
	return entries
}

// tasksOlderThan returns the tasks that follow the task with an end and an ID in the order of
// FinishedFrom: the newest first, and by ID among equals. It returns at least limit of them, or
// all.
func (s *classSet) tasksOlderThan(ended int64, id string, limit int) []classEntry {
	if len(s.byName) == 0 {
		return nil
	}
	// First come the tasks with the same end and a later ID.
	entries := s.tasksFrom(keyAfter(&listEntry{kind: listedTask, at: ended, id: id}), ended, limit)
	// Records can only be read forwards. So go back in windows of time, and read each one forwards.
	windowEnd, width := ended, record.Second
	for len(entries) < limit && windowEnd > 0 {
		width = min(width, windowEnd)
		inWindow := s.tasksFrom(keySince(windowEnd-width), windowEnd-1, limit)
		if len(inWindow) == limit && width > 1 { // the newest tasks may be missing, so try a shorter window
			width /= 2
			continue
		}
		slices.SortStableFunc(inWindow, func(a, b classEntry) int { return cmp.Compare(b.at, a.at) })
		entries = append(entries, inWindow...)
		windowEnd -= width
		width += min(width, windowEnd) // twice as long, without an overflow
	}
	return entries
}

// keyAfter returns the lowest key that follows an entry in the order of ends.
func keyAfter(entry *listEntry) string { return entry.endKey() + "\x00" }

// keySince returns the lowest key, in the order of ends, for the tasks that have ended at a time or
// later.
func keySince(at int64) string { return (&listEntry{kind: listedTask, at: at}).endKey() }

// settle writes the totals of the changed retention classes.
func (s *classSet) settle() {
	for _, c := range s.dirty {
		c.dirty = false
		if c.Count > 0 {
			b := wire.AppendString([]byte{record.RecordVersion}, c.name)
			b = wire.AppendUint(b, c.Count)
			b = wire.AppendUint(b, c.Bytes)
			b = wire.AppendInt(b, c.cut)
			s.rec.Put(classPrefix+c.name, b)
		}
	}
	clear(s.dirty)
	s.dirty = s.dirty[:0]
}

// load reads a retention class from its record. It lists the class in dirty only so that
// finishLoading finds it.
func (s *classSet) load(b []byte) error {
	r := wire.NewReader(b)
	if version := r.Byte(); version != record.RecordVersion {
		return &record.VersionError{What: "record of a shelf", Got: version, Want: record.RecordVersion}
	}
	c := &class{name: r.String(), Amount: Amount{Count: r.Uint(), Bytes: r.Uint()}, cut: r.Int()}
	s.byName[c.name] = c
	s.dirty = append(s.dirty, c)
	return r.Done()
}

// finishLoading reads the first entries of the classes that load has found.
func (s *classSet) finishLoading() error {
	for _, c := range s.dirty {
		if err := s.readHead(c, ""); err != nil {
			return err
		}
		heap.Push(&s.byExpiry, c)
		if c.hasParkedTasks() {
			s.parked = s.parked.plus(c.Amount)
		}
		if isKeptFailureClass(c.name) {
			s.keptFailures = s.keptFailures.plus(c.Amount)
			s.destinations++
		}
	}
	s.dirty = nil
	return nil
}

// readHead fills the empty head of a retention class. The scan begins at fromKey, below which the
// class must have no entry.
func (s *classSet) readHead(c *class, fromKey string) (err error) {
	maxLength := c.maxHeadLength()
	c.head = make([]classEntry, 0, maxLength)
	s.rec.Scan(expiryPrefix+c.name+"/", fromKey, func(key string, b []byte) bool {
		var entry classEntry
		entry, err = decodeClassEntry(key, b)
		c.head = append(c.head, entry)
		return err == nil && len(c.head) < maxLength
	})
	if len(c.head) == 0 {
		err = wire.ErrCorrupt
	}
	if err != nil {
		return fmt.Errorf("entries of record %q: %w", classPrefix+c.name, err)
	}
	return nil
}

// expiryKey returns the key of the entry in the order of expiry.
func (e *classEntry) expiryKey() string {
	b := make([]byte, 0, 64)
	b = append(b, expiryPrefix...)
	b = append(b, e.class...)
	b = append(b, '/')
	b = binary.BigEndian.AppendUint64(b, uint64(e.until))
	b = append(b, e.keyLetter())
	return string(append(b, e.id...))
}

// endKey returns the key of the entry in the order of ends.
func (e *listEntry) endKey() string {
	b := make([]byte, 0, 64)
	b = append(b, endPrefix...)
	b = append(b, e.keyLetter(), '/')
	b = binary.BigEndian.AppendUint64(b, uint64(e.at))
	return string(append(b, e.id...))
}

// encode returns the value of both records of the entry. The ID is only in their keys.
func (e *classEntry) encode() []byte {
	b := make([]byte, 0, 32+len(e.class))
	b = append(b, record.RecordVersion, e.kind)
	b = wire.AppendInt(b, e.at)
	b = wire.AppendInt(b, e.until)
	b = wire.AppendUint(b, e.size)
	return wire.AppendString(b, e.class)
}

// decodeClassEntry decodes either record of an entry.
func decodeClassEntry(key string, b []byte) (entry classEntry, err error) {
	r := wire.NewReader(b)
	if version := r.Byte(); version != record.RecordVersion {
		return entry, &record.VersionError{What: "entry of a shelf", Got: version, Want: record.RecordVersion}
	}
	entry.kind = r.Byte()
	entry.at = r.Int()
	entry.until = r.Int()
	entry.size = r.Uint()
	entry.class = r.String()
	idStart := len(endedTasksPrefix) + timeBytes // the prefix for jobs has the same length
	if strings.HasPrefix(key, expiryPrefix) {
		idStart = len(expiryPrefix) + len(entry.class) + len("/") + timeBytes + len("t")
	}
	if idStart >= len(key) {
		return entry, wire.ErrCorrupt
	}
	entry.id = key[idStart:]
	return entry, r.Done()
}

// mustClassEntry decodes an entry of a retention class, and panics if it is damaged.
func mustClassEntry(key string, b []byte) classEntry {
	entry, err := decodeClassEntry(key, b)
	if err != nil {
		panic("scheduler: entry of a shelf: " + err.Error())
	}
	return entry
}
