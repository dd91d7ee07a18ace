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
type RetentionClasses struct {
	rec      record.Records
	ByName   map[string]*RetentionClass
	ByExpiry heap.Heap[*RetentionClass]
	failures Amount // of all retention classes of failed tasks
	Dirty    []*RetentionClass

	Lasting      Amount // of all retention classes of kept failures
	Destinations int    // number of those retention classes
}

// The names of the retention classes.
const (
	KeepRetentionClass    = "k" // tasks with their own retention period, and their jobs if that period is the longer one
	resultRetentionClass  = "r" // tasks of jobs that have left the list of finished tasks
	jobRetentionClass     = "j" // jobs
	setupRetentionClass   = "s" // see retention.go
	FailureRetentionClass = "f" // parked tasks; the name of their queue follows, unless they are in the shared retention class
	lastingRetentionClass = "u" // kept failures; their destination follows, see kept.go
)

// MaxRetentionClasses is the number of retention classes from which the failed tasks of further
// queues share one.
const MaxRetentionClasses = record.MaxQueues + 3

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
type RetentionClass struct {
	Name string
	Amount
	Cut int64 // in a retention class of failed tasks: end of the newest one that was displaced, or 0

	// head has the entries that expire first, and at least one. Its length differs between
	// replicas.
	head      []ClassEntry
	dirty     bool
	heapIndex heap.Position
}

func (h *RetentionClass) Before(o *RetentionClass) bool {
	return cmp.Or(cmp.Compare(h.head[0].Until, o.head[0].Until), strings.Compare(h.Name, o.Name)) < 0
}

func (h *RetentionClass) Position() *heap.Position { return &h.heapIndex }

func (h *RetentionClass) hasFailures() bool { return strings.HasPrefix(h.Name, FailureRetentionClass) }

// headSize returns the greatest length of head. It grows with the retention class, because each
// scan of the records has a high fixed cost.
func (h *RetentionClass) headSize() int {
	const least, most, share = 16, 1024, 8
	return int(min(max(h.Count/share, least), most))
}

// ClassEntry is an entry of a retention class.
type ClassEntry struct {
	record.Listed
	Until          int64
	RetentionClass string
}

func CompareExpiry(a, b ClassEntry) int {
	return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.Subject(), b.Subject()), strings.Compare(a.ID, b.ID))
}

func (e *ClassEntry) expiryKey() string {
	b := make([]byte, 0, 64)
	b = append(append(append(b, record.ExpiryPrefix...), e.RetentionClass...), '/')
	b = append(binary.BigEndian.AppendUint64(b, uint64(e.Until)), e.Subject())
	return string(append(b, e.ID...))
}

// record returns the value of both records of the entry.
func (e *ClassEntry) record() []byte {
	b := append(make([]byte, 0, 32+len(e.RetentionClass)), record.RecordVersion, e.Kind)
	b = wire.AppendInt(wire.AppendInt(b, e.At), e.Until)
	return wire.AppendString(wire.AppendUint(b, e.Size), e.RetentionClass)
}

// decodeClassEntry decodes either record of an entry.
func decodeClassEntry(key string, b []byte) (e ClassEntry, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return e, &record.VersionError{What: "entry of a shelf", Got: v, Want: record.RecordVersion}
	}
	e.Kind, e.At, e.Until, e.Size, e.RetentionClass = r.Byte(), r.Int(), r.Int(), r.Uint(), r.String()
	idStart := len(record.EndedTasks) + record.TimeBytes
	if strings.HasPrefix(key, record.ExpiryPrefix) {
		idStart = len(record.ExpiryPrefix) + len(e.RetentionClass) + len("/") + record.TimeBytes + len("t")
	}
	if idStart >= len(key) {
		return e, wire.ErrCorrupt
	}
	e.ID = key[idStart:]
	return e, r.Done()
}

// MustClassEntry is like MustTask for an entry of a retention class.
func MustClassEntry(key string, b []byte) ClassEntry {
	e, err := decodeClassEntry(key, b)
	if err != nil {
		panic("scheduler: entry of a shelf: " + err.Error())
	}
	return e
}

// Load loads a retention class from its record.
func (a *RetentionClasses) Load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a shelf", Got: v, Want: record.RecordVersion}
	}
	h := &RetentionClass{Name: r.String(), Amount: Amount{r.Uint(), r.Uint()}, Cut: r.Int()}
	a.ByName[h.Name] = h
	a.Dirty = append(a.Dirty, h)
	return r.Done()
}

// Loaded reads the first entries of the retention classes that load has found.
func (a *RetentionClasses) Loaded() error {
	for _, h := range a.Dirty {
		if err := a.readHead(h, ""); err != nil {
			return err
		}
		heap.Push(&a.ByExpiry, h)
		if h.hasFailures() {
			a.failures = a.failures.plus(h.Amount)
		}
		if IsLastingRetentionClass(h.Name) {
			a.Lasting = a.Lasting.plus(h.Amount)
			a.Destinations++
		}
	}
	a.Dirty = nil
	return nil
}

// readHead fills the empty head of a retention class. No entry has a key below from.
func (a *RetentionClasses) readHead(h *RetentionClass, from string) (err error) {
	size := h.headSize()
	h.head = make([]ClassEntry, 0, size)
	a.rec.Scan(record.ExpiryPrefix+h.Name+"/", from, func(key string, b []byte) bool {
		var e ClassEntry
		e, err = decodeClassEntry(key, b)
		h.head = append(h.head, e)
		return err == nil && len(h.head) < size
	})
	if len(h.head) == 0 {
		err = wire.ErrCorrupt
	}
	if err != nil {
		return fmt.Errorf("entries of record %q: %w", record.RetentionClassPrefix+h.Name, err)
	}
	return nil
}

// settle writes the totals of the changed retention classes.
func (a *RetentionClasses) settle() {
	for _, h := range a.Dirty {
		h.dirty = false
		if h.Count > 0 {
			b := wire.AppendUint(wire.AppendString([]byte{record.RecordVersion}, h.Name), h.Count)
			a.rec.Put(record.RetentionClassPrefix+h.Name, wire.AppendInt(wire.AppendUint(b, h.Bytes), h.Cut))
		}
	}
	clear(a.Dirty)
	a.Dirty = a.Dirty[:0]
}

// count changes the totals of a retention class by an entry. by is 1 or -1.
func (a *RetentionClasses) count(h *RetentionClass, size uint64, by int) {
	h.add(size, by)
	if h.hasFailures() {
		a.failures.add(size, by)
	}
	if IsLastingRetentionClass(h.Name) {
		a.Lasting.add(size, by)
		if isFirstOrLast := h.Count == uint64(max(by, 0)); isFirstOrLast {
			a.Destinations += by
		}
	}
	if !h.dirty {
		h.dirty = true
		a.Dirty = append(a.Dirty, h)
	}
}

// Add adds an entry, and returns its retention class.
func (a *RetentionClasses) Add(e ClassEntry) *RetentionClass {
	h := a.ByName[e.RetentionClass]
	if h == nil {
		h = &RetentionClass{Name: e.RetentionClass}
		a.ByName[h.Name] = h
	}
	b := e.record()
	a.rec.Put(e.expiryKey(), b)
	a.rec.Put(e.EndKey(), b)
	i, _ := slices.BinarySearchFunc(h.head, e, CompareExpiry)
	headHasAll := uint64(len(h.head)) == h.Count
	if i < len(h.head) || headHasAll {
		h.head = slices.Insert(h.head, i, e)
		h.head = h.head[:min(len(h.head), h.headSize())]
	}
	a.count(h, e.Size, 1)
	if i == 0 {
		heap.Update(&a.ByExpiry, h, true)
	}
	return h
}

// remove removes an entry.
func (a *RetentionClasses) remove(e ClassEntry) {
	h, key := a.ByName[e.RetentionClass], e.expiryKey()
	a.rec.Delete(key)
	a.rec.Delete(e.EndKey())
	a.count(h, e.Size, -1)
	i, inHead := slices.BinarySearchFunc(h.head, e, CompareExpiry)
	if !inHead {
		return
	}
	if i > 0 {
		h.head = slices.Delete(h.head, i, i+1)
		return
	}
	heap.Remove(&a.ByExpiry, h)
	h.head = h.head[1:]
	if h.Count == 0 {
		delete(a.ByName, h.Name)
		a.rec.Delete(record.RetentionClassPrefix + h.Name)
		return
	}
	if len(h.head) == 0 {
		if err := a.readHead(h, key); err != nil {
			panic("scheduler: " + err.Error())
		}
	}
	heap.Push(&a.ByExpiry, h)
}

// Take removes the task or job that has ended at a time, and reports whether it was in a retention
// class.
func (a *RetentionClasses) Take(kind byte, id string, ended int64) bool {
	key := (&record.Listed{Kind: kind, At: ended, ID: id}).EndKey()
	b := a.rec.Get(key)
	if b != nil {
		a.remove(MustClassEntry(key, b))
	}
	return b != nil
}

// First returns the entry that expires next, or nil.
func (a *RetentionClasses) First() *ClassEntry {
	if len(a.ByExpiry) == 0 {
		return nil
	}
	return &a.ByExpiry[0].head[0]
}

// Total returns the amount in a retention class.
func (a *RetentionClasses) Total(name string) Amount {
	if h := a.ByName[name]; h != nil {
		return h.Amount
	}
	return Amount{}
}

// forFailures returns the name of the retention class for a failed task of a queue.
func (a *RetentionClasses) forFailures(queue string) string {
	if name := FailureRetentionClass + queue; a.ByName[name] != nil || len(a.ByName)-a.Destinations < MaxRetentionClasses {
		return name
	}
	return FailureRetentionClass
}

// mostFailures returns the retention class of failed tasks with the greatest measure, or nil.
func (a *RetentionClasses) mostFailures(measure func(Amount) uint64) (most *RetentionClass) {
	for _, h := range a.ByExpiry {
		if !h.hasFailures() {
			continue
		}
		if most == nil || cmp.Or(cmp.Compare(measure(h.Amount), measure(most.Amount)), strings.Compare(most.Name, h.Name)) > 0 {
			most = h
		}
	}
	return most
}

// TasksFrom returns up to limit tasks by their end and ID. It begins at a key, and stops after the
// time last.
func (a *RetentionClasses) TasksFrom(from string, last int64, limit int) (list []ClassEntry) {
	a.rec.Scan(record.EndedTasks, from, func(key string, b []byte) bool {
		e := MustClassEntry(key, b)
		if e.At > last {
			return false
		}
		list = append(list, e)
		return len(list) < limit
	})
	return list
}

// KeyAfter returns the first key that a task can have which follows the task of an entry.
func KeyAfter(l *record.Listed) string { return l.EndKey() + "\x00" }

// TasksBehind returns the tasks that follow one in the order of FinishedFrom: at least limit of
// them, or all. Records can only be read forwards. So it goes back in spans of time, which become
// longer while they have few tasks.
func (a *RetentionClasses) TasksBehind(ended int64, id string, limit int) []ClassEntry {
	if len(a.ByName) == 0 {
		return nil
	}
	list := a.TasksFrom(KeyAfter(&record.Listed{Kind: record.ListedTask, At: ended, ID: id}), ended, limit)
	for span := record.Second; len(list) < limit && ended > 0; {
		span = min(span, ended)
		part := a.TasksFrom(record.KeySince(ended-span), ended-1, limit)
		if len(part) == limit && span > 1 { // the newest ones may be missing
			span /= 2
			continue
		}
		slices.SortStableFunc(part, func(a, b ClassEntry) int { return cmp.Compare(b.At, a.At) })
		list = append(list, part...)
		ended -= span
		span += min(span, ended)
	}
	return list
}
