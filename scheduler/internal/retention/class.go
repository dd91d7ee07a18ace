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

// RetentionClasses contains the finished tasks and jobs that the list of finished tasks must not
// displace. Each one is in one retention class, and each class has limits of its own (see
// finished.go). The entries are only in the records:
//
//	FS/<class>                       the totals of a retention class that is not empty
//	FX/<class>/<expiry><t|h><id>     an entry, in the order of expiry
//	FE/<t|h>/<end><id>               the same entry, in the order in which the tasks (t) or jobs (h) ended
type classSet struct {
	rec      record.Records
	byName   map[string]*class
	byExpiry heap.Heap[*class]
	failures Amount // of all retention classes of failed tasks
	dirty    []*class

	lasting      Amount // of all retention classes of kept failures
	destinations int    // number of those retention classes
}

// The names of the retention classes.
const (
	keepClass    = "k" // tasks with their own retention period, and their jobs if that period is the longer one
	resultClass  = "r" // tasks of jobs that have left the list of finished tasks
	jobClass     = "j" // jobs
	setupClass   = "s" // see retention.go
	failureClass = "f" // parked tasks; the name of their queue follows, unless they are in the shared retention class
	lastingClass = "u" // kept failures; their destination follows, see kept.go
)

// MaxRetentionClasses is the number of retention classes from which the failed tasks of further
// queues share one.
const MaxClasses = record.MaxQueues + 3

// Amount is a number of finished tasks or jobs, and their size.
type Amount struct{ Count, Bytes uint64 }

// add adds by, which is 1 or -1, entries of a size.
func (a *Amount) add(size uint64, by int) {
	a.Count += uint64(by)
	a.Bytes += uint64(by) * size
}

func (a Amount) plus(b Amount) Amount { return Amount{a.Count + b.Count, a.Bytes + b.Bytes} }

func (a Amount) exceeds(limit Amount) bool { return a.Count > limit.Count || a.Bytes > limit.Bytes }

func (a Amount) reaches(limit Amount) bool { return a.Count >= limit.Count || a.Bytes >= limit.Bytes }

// RetentionClass is a retention class that is not empty.
type class struct {
	name string
	Amount
	cut int64 // in a retention class of failed tasks: end of the newest one that was displaced, or 0

	// head has the entries that expire first, and at least one. Its length differs between
	// replicas.
	head      []classEntry
	dirty     bool
	heapIndex heap.Position
}

func (h *class) Before(o *class) bool {
	return cmp.Or(cmp.Compare(h.head[0].until, o.head[0].until), strings.Compare(h.name, o.name)) < 0
}

func (h *class) Position() *heap.Position { return &h.heapIndex }

func (h *class) hasFailures() bool { return strings.HasPrefix(h.name, failureClass) }

// headSize returns the greatest length of head. It grows with the retention class, because each
// scan of the records has a high fixed cost.
func (h *class) headSize() int {
	const least, most, share = 16, 1024, 8
	return int(min(max(h.Count/share, least), most))
}

// ClassEntry is an entry of a retention class.
type classEntry struct {
	listEntry
	until int64
	class string
}

func compareExpiry(a, b classEntry) int {
	return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.subject(), b.subject()), strings.Compare(a.id, b.id))
}

func (e *classEntry) expiryKey() string {
	b := make([]byte, 0, 64)
	b = append(append(append(b, expiryPrefix...), e.class...), '/')
	b = append(binary.BigEndian.AppendUint64(b, uint64(e.until)), e.subject())
	return string(append(b, e.id...))
}

// record returns the value of both records of the entry.
func (e *classEntry) record() []byte {
	b := append(make([]byte, 0, 32+len(e.class)), record.RecordVersion, e.kind)
	b = wire.AppendInt(wire.AppendInt(b, e.at), e.until)
	return wire.AppendString(wire.AppendUint(b, e.size), e.class)
}

// decodeClassEntry decodes either record of an entry.
func decodeClassEntry(key string, b []byte) (e classEntry, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return e, &record.VersionError{What: "entry of a shelf", Got: v, Want: record.RecordVersion}
	}
	e.kind, e.at, e.until, e.size, e.class = r.Byte(), r.Int(), r.Int(), r.Uint(), r.String()
	idStart := len(endedTasks) + timeBytes
	if strings.HasPrefix(key, expiryPrefix) {
		idStart = len(expiryPrefix) + len(e.class) + len("/") + timeBytes + len("t")
	}
	if idStart >= len(key) {
		return e, wire.ErrCorrupt
	}
	e.id = key[idStart:]
	return e, r.Done()
}

// MustClassEntry is like MustTask for an entry of a retention class.
func mustClassEntry(key string, b []byte) classEntry {
	e, err := decodeClassEntry(key, b)
	if err != nil {
		panic("scheduler: entry of a shelf: " + err.Error())
	}
	return e
}

// Load loads a retention class from its record.
func (a *classSet) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a shelf", Got: v, Want: record.RecordVersion}
	}
	h := &class{name: r.String(), Amount: Amount{r.Uint(), r.Uint()}, cut: r.Int()}
	a.byName[h.name] = h
	a.dirty = append(a.dirty, h)
	return r.Done()
}

// Loaded reads the first entries of the retention classes that load has found.
func (a *classSet) loaded() error {
	for _, h := range a.dirty {
		if err := a.readHead(h, ""); err != nil {
			return err
		}
		heap.Push(&a.byExpiry, h)
		if h.hasFailures() {
			a.failures = a.failures.plus(h.Amount)
		}
		if isLastingClass(h.name) {
			a.lasting = a.lasting.plus(h.Amount)
			a.destinations++
		}
	}
	a.dirty = nil
	return nil
}

// readHead fills the empty head of a retention class. No entry has a key below from.
func (a *classSet) readHead(h *class, from string) (err error) {
	size := h.headSize()
	h.head = make([]classEntry, 0, size)
	a.rec.Scan(expiryPrefix+h.name+"/", from, func(key string, b []byte) bool {
		var e classEntry
		e, err = decodeClassEntry(key, b)
		h.head = append(h.head, e)
		return err == nil && len(h.head) < size
	})
	if len(h.head) == 0 {
		err = wire.ErrCorrupt
	}
	if err != nil {
		return fmt.Errorf("entries of record %q: %w", classPrefix+h.name, err)
	}
	return nil
}

// settle writes the totals of the changed retention classes.
func (a *classSet) settle() {
	for _, h := range a.dirty {
		h.dirty = false
		if h.Count > 0 {
			b := wire.AppendUint(wire.AppendString([]byte{record.RecordVersion}, h.name), h.Count)
			a.rec.Put(classPrefix+h.name, wire.AppendInt(wire.AppendUint(b, h.Bytes), h.cut))
		}
	}
	clear(a.dirty)
	a.dirty = a.dirty[:0]
}

// count changes the totals of a retention class by an entry. by is 1 or -1.
func (a *classSet) count(h *class, size uint64, by int) {
	h.add(size, by)
	if h.hasFailures() {
		a.failures.add(size, by)
	}
	if isLastingClass(h.name) {
		a.lasting.add(size, by)
		if isFirstOrLast := h.Count == uint64(max(by, 0)); isFirstOrLast {
			a.destinations += by
		}
	}
	if !h.dirty {
		h.dirty = true
		a.dirty = append(a.dirty, h)
	}
}

// Add adds an entry, and returns its retention class.
func (a *classSet) add(e classEntry) *class {
	h := a.byName[e.class]
	if h == nil {
		h = &class{name: e.class}
		a.byName[h.name] = h
	}
	b := e.record()
	a.rec.Put(e.expiryKey(), b)
	a.rec.Put(e.endKey(), b)
	i, _ := slices.BinarySearchFunc(h.head, e, compareExpiry)
	headHasAll := uint64(len(h.head)) == h.Count
	if i < len(h.head) || headHasAll {
		h.head = slices.Insert(h.head, i, e)
		h.head = h.head[:min(len(h.head), h.headSize())]
	}
	a.count(h, e.size, 1)
	if i == 0 {
		heap.Update(&a.byExpiry, h, true)
	}
	return h
}

// remove removes an entry.
func (a *classSet) remove(e classEntry) {
	h, key := a.byName[e.class], e.expiryKey()
	a.rec.Delete(key)
	a.rec.Delete(e.endKey())
	a.count(h, e.size, -1)
	i, inHead := slices.BinarySearchFunc(h.head, e, compareExpiry)
	if !inHead {
		return
	}
	if i > 0 {
		h.head = slices.Delete(h.head, i, i+1)
		return
	}
	heap.Remove(&a.byExpiry, h)
	h.head = h.head[1:]
	if h.Count == 0 {
		delete(a.byName, h.name)
		a.rec.Delete(classPrefix + h.name)
		return
	}
	if len(h.head) == 0 {
		if err := a.readHead(h, key); err != nil {
			panic("scheduler: " + err.Error())
		}
	}
	heap.Push(&a.byExpiry, h)
}

// Take removes the task or job that has ended at a time, and reports whether it was in a retention
// class.
func (a *classSet) take(kind byte, id string, ended int64) bool {
	key := (&listEntry{kind: kind, at: ended, id: id}).endKey()
	b := a.rec.Get(key)
	if b != nil {
		a.remove(mustClassEntry(key, b))
	}
	return b != nil
}

// First returns the entry that expires next, or nil.
func (a *classSet) first() *classEntry {
	if len(a.byExpiry) == 0 {
		return nil
	}
	return &a.byExpiry[0].head[0]
}

// Total returns the amount in a retention class.
func (a *classSet) total(name string) Amount {
	if h := a.byName[name]; h != nil {
		return h.Amount
	}
	return Amount{}
}

// forFailures returns the name of the retention class for a failed task of a queue.
func (a *classSet) forFailures(queue string) string {
	if name := failureClass + queue; a.byName[name] != nil || len(a.byName)-a.destinations < MaxClasses {
		return name
	}
	return failureClass
}

// mostFailures returns the retention class of failed tasks with the greatest measure, or nil.
func (a *classSet) mostFailures(measure func(Amount) uint64) (most *class) {
	for _, h := range a.byExpiry {
		if !h.hasFailures() {
			continue
		}
		if most == nil || cmp.Or(cmp.Compare(measure(h.Amount), measure(most.Amount)), strings.Compare(most.name, h.name)) > 0 {
			most = h
		}
	}
	return most
}

// TasksFrom returns up to limit tasks by their end and ID. It begins at a key, and stops after the
// time last.
func (a *classSet) tasksFrom(from string, last int64, limit int) (list []classEntry) {
	a.rec.Scan(endedTasks, from, func(key string, b []byte) bool {
		e := mustClassEntry(key, b)
		if e.at > last {
			return false
		}
		list = append(list, e)
		return len(list) < limit
	})
	return list
}

// KeyAfter returns the first key that a task can have which follows the task of an entry.
func keyAfter(l *listEntry) string { return l.endKey() + "\x00" }

// TasksBehind returns the tasks that follow one in the order of FinishedFrom: at least limit of
// them, or all. Records can only be read forwards. So it goes back in spans of time, which become
// longer while they have few tasks.
func (a *classSet) tasksBehind(ended int64, id string, limit int) []classEntry {
	if len(a.byName) == 0 {
		return nil
	}
	list := a.tasksFrom(keyAfter(&listEntry{kind: listedTask, at: ended, id: id}), ended, limit)
	for span := record.Second; len(list) < limit && ended > 0; {
		span = min(span, ended)
		part := a.tasksFrom(keySince(ended-span), ended-1, limit)
		if len(part) == limit && span > 1 { // the newest ones may be missing
			span /= 2
			continue
		}
		slices.SortStableFunc(part, func(a, b classEntry) int { return cmp.Compare(b.at, a.at) })
		list = append(list, part...)
		ended -= span
		span += min(span, ended)
	}
	return list
}

func newClassSet(rec record.Records) classSet {
	return classSet{rec: rec, byName: map[string]*class{}}
}
