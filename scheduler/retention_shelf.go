package scheduler

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
)

// shelves contains the finished tasks and jobs that the list of finished tasks must not displace. Each one is on one
// shelf, and each shelf has limits of its own (see retention_outcome.go). The entries are only in the records:
//
//	FS/<shelf>                       the totals of a shelf that is not empty
//	FX/<shelf>/<expiry><t|h><id>     an entry, in the order of expiry
//	FE/<t|h>/<end><id>               the same entry, in the order in which the tasks (t) or jobs (h) ended
type shelves struct {
	rec      Records
	byName   map[string]*shelf
	byExpiry heap.Heap[*shelf]
	failures amount // of all shelves of failed tasks
	dirty    []*shelf

	lasting      amount // of all shelves of kept failures
	destinations int    // number of those shelves
}

// The names of the shelves.
const (
	keepShelf    = "k" // tasks with their own retention period, and their jobs if that period is the longer one
	resultShelf  = "r" // tasks of jobs that have left the list of finished tasks
	jobShelf     = "j" // jobs
	setupShelf   = "s" // see retention_setup.go
	failureShelf = "f" // parked tasks; the name of their queue follows, unless they are on the shared shelf
	lastingShelf = "u" // kept failures; their destination follows, see retention_lasting.go
)

// maxShelves is the number of shelves from which the failed tasks of further queues share one.
const maxShelves = MaxQueues + 3

const (
	shelfPrefix  = "FS/"
	expiryPrefix = "FX/"
	endPrefix    = "FE/"
	endedTasks   = endPrefix + "t/"
	timeBytes    = 8
)

// amount is a number of finished tasks or jobs, and their size.
type amount struct{ count, bytes uint64 }

// add adds by, which is 1 or -1, entries of a size.
func (a *amount) add(size uint64, by int) {
	a.count += uint64(by)
	a.bytes += uint64(by) * size
}

func (a amount) plus(b amount) amount { return amount{a.count + b.count, a.bytes + b.bytes} }

func (a amount) exceeds(limit amount) bool { return a.count > limit.count || a.bytes > limit.bytes }

func (a amount) reaches(limit amount) bool { return a.count >= limit.count || a.bytes >= limit.bytes }

// shelf is a shelf that is not empty.
type shelf struct {
	name string
	amount
	cut int64 // on a shelf of failed tasks: end of the newest one that was displaced, or 0

	// head has the entries that expire first, and at least one. Its length differs between replicas.
	head      []shelved
	dirty     bool
	heapIndex heap.Position
}

func (h *shelf) Before(o *shelf) bool {
	return cmp.Or(cmp.Compare(h.head[0].until, o.head[0].until), strings.Compare(h.name, o.name)) < 0
}

func (h *shelf) Position() *heap.Position { return &h.heapIndex }

func (h *shelf) hasFailures() bool { return strings.HasPrefix(h.name, failureShelf) }

// headSize returns the greatest length of head. It grows with the shelf, because each scan of the records has a high fixed cost.
func (h *shelf) headSize() int {
	const least, most, share = 16, 1024, 8
	return int(min(max(h.count/share, least), most))
}

// shelved is an entry of a shelf.
type shelved struct {
	listed
	until int64
	shelf string
}

func compareExpiry(a, b shelved) int {
	return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.subject(), b.subject()), strings.Compare(a.id, b.id))
}

// subject returns the letter with which the key of the finished task or job begins.
func (l *listed) subject() byte {
	if l.kind == listedJob {
		return listedJob
	}
	return listedTask
}

func (e *shelved) expiryKey() string {
	b := make([]byte, 0, 64)
	b = append(append(append(b, expiryPrefix...), e.shelf...), '/')
	b = append(binary.BigEndian.AppendUint64(b, uint64(e.until)), e.subject())
	return string(append(b, e.id...))
}

func (l *listed) endKey() string {
	b := make([]byte, 0, 64)
	b = append(append(b, endPrefix...), l.subject(), '/')
	return string(append(binary.BigEndian.AppendUint64(b, uint64(l.at)), l.id...))
}

// record returns the value of both records of the entry.
func (e *shelved) record() []byte {
	b := append(make([]byte, 0, 32+len(e.shelf)), recordVersion, e.kind)
	b = wire.AppendInt(wire.AppendInt(b, e.at), e.until)
	return wire.AppendString(wire.AppendUint(b, e.size), e.shelf)
}

// decodeShelved decodes either record of an entry.
func decodeShelved(key string, b []byte) (e shelved, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return e, &VersionError{"entry of a shelf", v, recordVersion}
	}
	e.kind, e.at, e.until, e.size, e.shelf = r.Byte(), r.Int(), r.Int(), r.Uint(), r.String()
	idStart := len(endedTasks) + timeBytes
	if strings.HasPrefix(key, expiryPrefix) {
		idStart = len(expiryPrefix) + len(e.shelf) + len("/") + timeBytes + len("t")
	}
	if idStart >= len(key) {
		return e, wire.ErrCorrupt
	}
	e.id = key[idStart:]
	return e, r.Done()
}

// mustShelved is like mustTask for an entry of a shelf.
func mustShelved(key string, b []byte) shelved {
	e, err := decodeShelved(key, b)
	if err != nil {
		panic("scheduler: entry of a shelf: " + err.Error())
	}
	return e
}

// load loads a shelf from its record.
func (a *shelves) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of a shelf", v, recordVersion}
	}
	h := &shelf{name: r.String(), amount: amount{r.Uint(), r.Uint()}, cut: r.Int()}
	a.byName[h.name] = h
	a.dirty = append(a.dirty, h)
	return r.Done()
}

// loaded reads the first entries of the shelves that load has found.
func (a *shelves) loaded() error {
	for _, h := range a.dirty {
		if err := a.readHead(h, ""); err != nil {
			return err
		}
		heap.Push(&a.byExpiry, h)
		if h.hasFailures() {
			a.failures = a.failures.plus(h.amount)
		}
		if isLastingShelf(h.name) {
			a.lasting = a.lasting.plus(h.amount)
			a.destinations++
		}
	}
	a.dirty = nil
	return nil
}

// readHead fills the empty head of a shelf. No entry has a key below from.
func (a *shelves) readHead(h *shelf, from string) (err error) {
	size := h.headSize()
	h.head = make([]shelved, 0, size)
	a.rec.Scan(expiryPrefix+h.name+"/", from, func(key string, b []byte) bool {
		var e shelved
		e, err = decodeShelved(key, b)
		h.head = append(h.head, e)
		return err == nil && len(h.head) < size
	})
	if len(h.head) == 0 {
		err = wire.ErrCorrupt
	}
	if err != nil {
		return fmt.Errorf("entries of record %q: %w", shelfPrefix+h.name, err)
	}
	return nil
}

// settle writes the totals of the changed shelves.
func (a *shelves) settle() {
	for _, h := range a.dirty {
		h.dirty = false
		if h.count > 0 {
			b := wire.AppendUint(wire.AppendString([]byte{recordVersion}, h.name), h.count)
			a.rec.Put(shelfPrefix+h.name, wire.AppendInt(wire.AppendUint(b, h.bytes), h.cut))
		}
	}
	clear(a.dirty)
	a.dirty = a.dirty[:0]
}

// count changes the totals of a shelf by an entry. by is 1 or -1.
func (a *shelves) count(h *shelf, size uint64, by int) {
	h.add(size, by)
	if h.hasFailures() {
		a.failures.add(size, by)
	}
	if isLastingShelf(h.name) {
		a.lasting.add(size, by)
		if isFirstOrLast := h.count == uint64(max(by, 0)); isFirstOrLast {
			a.destinations += by
		}
	}
	if !h.dirty {
		h.dirty = true
		a.dirty = append(a.dirty, h)
	}
}

// add adds an entry, and returns its shelf.
func (a *shelves) add(e shelved) *shelf {
	h := a.byName[e.shelf]
	if h == nil {
		h = &shelf{name: e.shelf}
		a.byName[h.name] = h
	}
	b := e.record()
	a.rec.Put(e.expiryKey(), b)
	a.rec.Put(e.endKey(), b)
	i, _ := slices.BinarySearchFunc(h.head, e, compareExpiry)
	headHasAll := uint64(len(h.head)) == h.count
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
func (a *shelves) remove(e shelved) {
	h, key := a.byName[e.shelf], e.expiryKey()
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
	if h.count == 0 {
		delete(a.byName, h.name)
		a.rec.Delete(shelfPrefix + h.name)
		return
	}
	if len(h.head) == 0 {
		if err := a.readHead(h, key); err != nil {
			panic("scheduler: " + err.Error())
		}
	}
	heap.Push(&a.byExpiry, h)
}

// take removes the task or job that has ended at a time, and reports whether it was on a shelf.
func (a *shelves) take(kind byte, id string, ended int64) bool {
	key := (&listed{kind: kind, at: ended, id: id}).endKey()
	b := a.rec.Get(key)
	if b != nil {
		a.remove(mustShelved(key, b))
	}
	return b != nil
}

// first returns the entry that expires next, or nil.
func (a *shelves) first() *shelved {
	if len(a.byExpiry) == 0 {
		return nil
	}
	return &a.byExpiry[0].head[0]
}

// total returns the amount on a shelf.
func (a *shelves) total(name string) amount {
	if h := a.byName[name]; h != nil {
		return h.amount
	}
	return amount{}
}

// forFailures returns the name of the shelf for a failed task of a queue.
func (a *shelves) forFailures(queue string) string {
	if name := failureShelf + queue; a.byName[name] != nil || len(a.byName)-a.destinations < maxShelves {
		return name
	}
	return failureShelf
}

// mostFailures returns the shelf of failed tasks with the greatest measure, or nil.
func (a *shelves) mostFailures(measure func(amount) uint64) (most *shelf) {
	for _, h := range a.byExpiry {
		if !h.hasFailures() {
			continue
		}
		if most == nil || cmp.Or(cmp.Compare(measure(h.amount), measure(most.amount)), strings.Compare(most.name, h.name)) > 0 {
			most = h
		}
	}
	return most
}

// tasksFrom returns up to limit tasks by their end and ID. It begins at a key, and stops after the time last.
func (a *shelves) tasksFrom(from string, last int64, limit int) (list []shelved) {
	a.rec.Scan(endedTasks, from, func(key string, b []byte) bool {
		e := mustShelved(key, b)
		if e.at > last {
			return false
		}
		list = append(list, e)
		return len(list) < limit
	})
	return list
}

// keySince returns the first key that a task can have which has ended at a time or later.
func keySince(at int64) string { return (&listed{kind: listedTask, at: at}).endKey() }

// keyAfter returns the first key that a task can have which follows the task of an entry.
func keyAfter(l *listed) string { return l.endKey() + "\x00" }

// tasksBehind returns the tasks that follow one in the order of FinishedFrom: at least limit of them, or all. Records can only be
// read forwards. So it goes back in spans of time, which become longer while they have few tasks.
func (a *shelves) tasksBehind(ended int64, id string, limit int) []shelved {
	if len(a.byName) == 0 {
		return nil
	}
	list := a.tasksFrom(keyAfter(&listed{kind: listedTask, at: ended, id: id}), ended, limit)
	for span := second; len(list) < limit && ended > 0; {
		span = min(span, ended)
		part := a.tasksFrom(keySince(ended-span), ended-1, limit)
		if len(part) == limit && span > 1 { // the newest ones may be missing
			span /= 2
			continue
		}
		slices.SortStableFunc(part, func(a, b shelved) int { return cmp.Compare(b.at, a.at) })
		list = append(list, part...)
		ended -= span
		span += min(span, ended)
	}
	return list
}
