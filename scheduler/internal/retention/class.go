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

// classSet has the retention classes. Each class has the finished tasks or jobs of one sort, and
// only these can displace each other. The entries are only in the records:
//
//	FS/<class>                     the totals of a class that is not empty
//	FX/<class>/<expiry><t|h><id>   an entry, in the order of expiry
//	FE/<t|h>/<end><id>             the same entry, in the order of the ends of tasks (t) or jobs (h)
type classSet struct {
	rec      record.Records
	byName   map[string]*class
	byExpiry heap.Heap[*class] // by the expiry of their first entries
	failures Amount            // of all retention classes of failed tasks
	dirty    []*class

	lasting      Amount // of all retention classes of kept failures
	destinations int    // number of those retention classes
}

func newClassSet(rec record.Records) classSet {
	return classSet{rec: rec, byName: map[string]*class{}}
}

// The parts of the keys of retention classes.
const (
	classPrefix  = "FS/"
	expiryPrefix = "FX/"
	endPrefix    = "FE/"
	endedTasks   = endPrefix + "t/"
	timeBytes    = 8
)

// The names of the retention classes.
const (
	keepClass    = "k" // tasks with their own retention period, and their jobs if that period is the longer one
	resultClass  = "r" // tasks of jobs that have left the list of finished tasks
	jobClass     = "j" // jobs
	setupClass   = "s" // tasks that have prepared the namespace of a loop
	failureClass = "f" // parked tasks; the name of their queue follows, unless they are in the shared retention class
	lastingClass = "u" // kept failures; their destination follows
)

// MaxClasses is the number of retention classes from which the failed tasks of further
// queues share one.
const MaxClasses = record.MaxQueues + 3

// class is a retention class that is not empty.
type class struct {
	name string
	Amount
	cut int64 // end of the newest parked task that was displaced, or 0

	// head has the entries that expire first, and at least one. Its length differs between
	// replicas.
	head      []classEntry
	dirty     bool
	heapIndex heap.Position
}

func (c *class) Before(o *class) bool {
	return cmp.Or(cmp.Compare(c.head[0].until, o.head[0].until), strings.Compare(c.name, o.name)) < 0
}

func (c *class) Position() *heap.Position { return &c.heapIndex }

func (c *class) hasFailures() bool { return strings.HasPrefix(c.name, failureClass) }

// headSize returns the greatest length of head. It grows with the retention class, because each
// scan of the records has a high fixed cost.
func (c *class) headSize() int {
	const least, most, share = 16, 1024, 8
	return int(min(max(c.Count/share, least), most))
}

// classEntry is an entry of a retention class. It expires at the log time until.
type classEntry struct {
	listEntry
	until int64
	class string
}

func compareExpiry(a, b classEntry) int {
	return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.subject(), b.subject()), strings.Compare(a.id, b.id))
}

// add adds an entry, and returns its retention class.
func (a *classSet) add(e classEntry) *class {
	c := a.byName[e.class]
	if c == nil {
		c = &class{name: e.class}
		a.byName[c.name] = c
	}
	b := e.record()
	a.rec.Put(e.expiryKey(), b)
	a.rec.Put(e.endKey(), b)
	i, _ := slices.BinarySearchFunc(c.head, e, compareExpiry)
	headHasAll := uint64(len(c.head)) == c.Count
	// An entry behind the end of head joins it only if no entry on disk can lie between them.
	if i < len(c.head) || headHasAll {
		c.head = slices.Insert(c.head, i, e)
		c.head = c.head[:min(len(c.head), c.headSize())]
	}
	a.count(c, e.size, 1)
	if i == 0 {
		heap.Update(&a.byExpiry, c, true)
	}
	return c
}

// remove removes an entry.
func (a *classSet) remove(e classEntry) {
	c, key := a.byName[e.class], e.expiryKey()
	a.rec.Delete(key)
	a.rec.Delete(e.endKey())
	a.count(c, e.size, -1)
	i, inHead := slices.BinarySearchFunc(c.head, e, compareExpiry)
	if !inHead {
		return
	}
	if i > 0 {
		c.head = slices.Delete(c.head, i, i+1)
		return
	}
	heap.Remove(&a.byExpiry, c)
	c.head = c.head[1:]
	if c.Count == 0 {
		delete(a.byName, c.name)
		a.rec.Delete(classPrefix + c.name)
		return
	}
	if len(c.head) == 0 {
		if err := a.readHead(c, key); err != nil {
			panic("scheduler: " + err.Error())
		}
	}
	heap.Push(&a.byExpiry, c)
}

// take removes the task or job that has ended at a time, and reports whether it was in a retention
// class.
func (a *classSet) take(kind byte, id string, ended int64) bool {
	key := (&listEntry{kind: kind, at: ended, id: id}).endKey()
	b := a.rec.Get(key)
	if b != nil {
		a.remove(mustClassEntry(key, b))
	}
	return b != nil
}

// count changes the totals of a retention class by an entry. by is 1 or -1.
func (a *classSet) count(c *class, size uint64, by int) {
	c.add(size, by)
	if c.hasFailures() {
		a.failures.add(size, by)
	}
	if isLastingClass(c.name) {
		a.lasting.add(size, by)
		// The count is now 1 after an addition, or 0 after a removal.
		if isFirstOrLast := c.Count == uint64(max(by, 0)); isFirstOrLast {
			a.destinations += by
		}
	}
	if !c.dirty {
		c.dirty = true
		a.dirty = append(a.dirty, c)
	}
}

// first returns the entry that expires next, or nil.
func (a *classSet) first() *classEntry {
	if len(a.byExpiry) == 0 {
		return nil
	}
	return &a.byExpiry[0].head[0]
}

// total returns the amount in a retention class.
func (a *classSet) total(name string) Amount {
	if c := a.byName[name]; c != nil {
		return c.Amount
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
	for _, c := range a.byExpiry {
		if !c.hasFailures() {
			continue
		}
		if most == nil || cmp.Or(cmp.Compare(measure(c.Amount), measure(most.Amount)), strings.Compare(most.name, c.name)) > 0 {
			most = c
		}
	}
	return most
}

// tasksFrom returns up to limit tasks by their end and ID. It begins at a key, and stops after the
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

// tasksBehind returns the tasks that follow one in the order of FinishedFrom: at least limit of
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

// keyAfter returns the lowest key that follows an entry in the order of ends.
func keyAfter(l *listEntry) string { return l.endKey() + "\x00" }

// keySince returns the lowest key, in the order of ends, for the tasks that have ended at a time or
// later.
func keySince(at int64) string { return (&listEntry{kind: listedTask, at: at}).endKey() }

// settle writes the totals of the changed retention classes.
func (a *classSet) settle() {
	for _, c := range a.dirty {
		c.dirty = false
		if c.Count > 0 {
			b := wire.AppendUint(wire.AppendString([]byte{record.RecordVersion}, c.name), c.Count)
			a.rec.Put(classPrefix+c.name, wire.AppendInt(wire.AppendUint(b, c.Bytes), c.cut))
		}
	}
	clear(a.dirty)
	a.dirty = a.dirty[:0]
}

// load reads a retention class from its record. It lists the class in dirty only so that loaded
// finds it.
func (a *classSet) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a shelf", Got: v, Want: record.RecordVersion}
	}
	c := &class{name: r.String(), Amount: Amount{r.Uint(), r.Uint()}, cut: r.Int()}
	a.byName[c.name] = c
	a.dirty = append(a.dirty, c)
	return r.Done()
}

// loaded reads the first entries of the classes that load has found.
func (a *classSet) loaded() error {
	for _, c := range a.dirty {
		if err := a.readHead(c, ""); err != nil {
			return err
		}
		heap.Push(&a.byExpiry, c)
		if c.hasFailures() {
			a.failures = a.failures.plus(c.Amount)
		}
		if isLastingClass(c.name) {
			a.lasting = a.lasting.plus(c.Amount)
			a.destinations++
		}
	}
	a.dirty = nil
	return nil
}

// readHead fills the empty head of a retention class. No entry has a key below from.
func (a *classSet) readHead(c *class, from string) (err error) {
	size := c.headSize()
	c.head = make([]classEntry, 0, size)
	a.rec.Scan(expiryPrefix+c.name+"/", from, func(key string, b []byte) bool {
		var e classEntry
		e, err = decodeClassEntry(key, b)
		c.head = append(c.head, e)
		return err == nil && len(c.head) < size
	})
	if len(c.head) == 0 {
		err = wire.ErrCorrupt
	}
	if err != nil {
		return fmt.Errorf("entries of record %q: %w", classPrefix+c.name, err)
	}
	return nil
}

func (e *classEntry) expiryKey() string {
	b := make([]byte, 0, 64)
	b = append(append(append(b, expiryPrefix...), e.class...), '/')
	b = append(binary.BigEndian.AppendUint64(b, uint64(e.until)), e.subject())
	return string(append(b, e.id...))
}

func (l *listEntry) endKey() string {
	b := make([]byte, 0, 64)
	b = append(append(b, endPrefix...), l.subject(), '/')
	return string(append(binary.BigEndian.AppendUint64(b, uint64(l.at)), l.id...))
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

// mustClassEntry decodes an entry of a retention class, and panics if it is damaged.
func mustClassEntry(key string, b []byte) classEntry {
	e, err := decodeClassEntry(key, b)
	if err != nil {
		panic("scheduler: entry of a shelf: " + err.Error())
	}
	return e
}
