package namespaces

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/internal/work/resources"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A large namespace stays on its home worker, even if the home worker is busy and another worker
// has capacity. The home worker gets the task in advance, and returns it when the task has waited
// as long as a move would take. After MaxStays such attempts, the task goes to any worker.
//
// That rule alone could leave all large namespaces on one worker, where they wait for each other in
// every step. So a namespace also moves if that spreads the large namespaces more evenly, and if
// the next steps will repay the move. Each such move reduces the imbalance, so the namespaces stop
// moving.

const (
	MaxStays      = 2   // attempts of a task that wait on a busy home worker, without failed attempts
	repayingSteps = 100 // steps whose saved waits must repay a move
)

// LostWith returns the namespaces whose placement ends with the loss of a worker. tasks are the
// tasks of that worker.
//
// From the level LastingHomeWorkers, these are only the namespaces in which it runs tasks. The
// others, which can be all namespaces, keep naming their home worker. No other incarnation matches
// that name, so their next task begins a new epoch. If the same incarnation returns first, it
// continues as after a broken connection.
func (d *Store) LostWith(w *record.Worker, tasks []*record.Task, level uint64) (lost []*record.Namespace) {
	if level >= since.LastingHomeWorkers {
		for _, t := range tasks {
			if d.Head(t.Home()) == t {
				lost = append(lost, d.Get(t.Home()))
			}
		}
	} else {
		for _, n := range d.byName { // sorted below
			if n.Worker == w.ID && n.Incarnation == w.Incarnation {
				lost = append(lost, n)
			}
		}
	}
	slices.SortFunc(lost, func(a, b *record.Namespace) int { return strings.Compare(a.Name, b.Name) })
	return lost
}

// Place makes a worker the home worker of a namespace without running tasks. A change of the worker
// begins a new epoch.
func (d *Store) SetHomeWorker(n *record.Namespace, w *record.Worker, lastEpoch *uint64) {
	if n.Worker != w.ID || n.Incarnation != w.Incarnation {
		*lastEpoch++
		n.Epoch = *lastEpoch
		n.Worker, n.Incarnation = w.ID, w.Incarnation
		d.Touch(n)
	}
}

// PreferHomeWorker returns the worker for the first task of a namespace. chosen is the choice of
// the placement. n and chosen can be nil.
func (d *Store) PreferHomeWorker(n *record.Namespace, t *record.Task, chosen *placement.Worker, prefer placement.Preference, level uint64) *placement.Worker {
	h := prefer.HomeWorker
	wouldMove := chosen != nil && h != nil && h != chosen
	if wouldMove && prefer.Bound {
		return h
	}
	if level < since.StayingNamespaces || !wouldMove || n.Bytes < d.largeBytes {
		return chosen
	}
	hasWaited := t.Attempt >= t.Failures+MaxStays
	canWait := h.CanQueue(&t.Placing, record.MaxPrefetch) && h.LetsQueue(&t.Placing, prefer.Loop)
	if hasWaited || prefer.Alone || slices.Contains(prefer.Unwanted, h.ID) || !canWait {
		return chosen
	}
	isOfLoop := level >= since.PlannedEnds && t.Link() != nil && t.Link().InLoop
	if isOfLoop && h.Owner.(*record.Worker).EndsBefore(prefer.Until) && !chosen.Owner.(*record.Worker).EndsBefore(prefer.Until) {
		return chosen
	}
	if d.spreadingPays(n, t.Placing.Pool(), h.Owner.(*record.Worker), chosen.Owner.(*record.Worker)) {
		return chosen
	}
	return h
}

// spreadingPays reports whether a large namespace should leave its busy home worker for a worker
// with fewer large namespaces.
func (d *Store) spreadingPays(n *record.Namespace, o placement.Pool, from, to *record.Worker) bool {
	fromSlots, toSlots := int64(from.Slots), int64(to.Slots)
	fromLarge, toLarge := d.LargeOn(from), d.LargeOn(to)
	crowded := fromLarge > fromSlots
	spreads := (toLarge+1)*fromSlots < fromLarge*toSlots
	wait := from.AverageIn(o) * int64(from.Place.LoadIn(o)) / fromSlots
	return crowded && spreads && wait >= resources.MoveCost(int64(n.Bytes))/repayingSteps
}

// AdaptLarge sets the size from which namespaces are large at a feature level, and counts them
// again if that size changes.
func (d *Store) AdaptLarge(level uint64) {
	if level < since.SmallerStays || d.largeBytes == resources.StayingBytes {
		return
	}
	d.largeBytes = resources.StayingBytes
	var large []string
	for name, n := range d.byName { // sorted below
		if n.Bytes >= d.largeBytes {
			large = append(large, name)
		}
	}
	slices.Sort(large)
	for _, name := range large {
		d.countLarge(d.byName[name])
	}
}

// countLarge updates LargeOn after a change of the size or the home worker of a namespace.
func (d *Store) countLarge(n *record.Namespace) {
	var was, is record.HomeWorkerKey
	if n.CountedOn != nil {
		was = *n.CountedOn
	}
	if n.Bytes >= d.largeBytes {
		is = record.HomeWorkerKey{Worker: n.Worker, Incarnation: n.Incarnation}
	}
	if is == was {
		return
	}
	d.largeOn[was]--
	if d.largeOn[was] <= 0 {
		delete(d.largeOn, was)
	}
	n.CountedOn = nil
	if is.Worker != "" {
		d.largeOn[is]++
		n.CountedOn = new(is)
	}
}

// CannotLoad reports whether a task uses a namespace with a variable that is too large for the
// release of a worker.
func (d *Store) CannotLoad(w *record.Worker, t *record.Task, level uint64) bool {
	if level < since.LargeVariables || w.Node != "" || w.ServesHandlers() {
		return false
	}
	tooLarge := func(name string) (found bool) {
		n := d.Get(name)
		if n == nil || n.ChunkedBytes <= record.EarlyVariableBytes || slices.Contains(w.Has, kinds.LevelCapability(since.LargeVariables)) {
			return false
		}
		d.EachItem(name, 0, func(it record.Item, _ uint64) { found = found || it.Size() > record.EarlyVariableBytes })
		return found
	}
	return tooLarge(t.Namespace) || slices.ContainsFunc(t.Options.ImportNames(), tooLarge)
}

// The members of a loop pass through states that no reader should see: c0 has sent ten coins, and
// c1 has yet to receive them. So before a round first changes an item, the namespace keeps a copy
// of its record. Readers get these copies in place of the items, and the end of the round removes
// the copies of all members at once. Nobody waits for a round, and the loop waits for no reader.
//
// The history could not serve these readers, because it has only ten versions, and drops large
// ones. The undo log has the content from before the first round. A store interval changes no item
// until its store, so it needs the copies only for a store that comes between two supersteps, or
// takes several entries.

// absentItem stands for an item that did not exist. No record has the format 0.
const absentItem = "\x00"

func readerCopyKey(namespace, item string) string {
	return record.ReaderCopyPrefix + namespace + "/" + item
}

// KeepShown copies the records that a delta is about to change, unless they have a copy.
func (d *Store) CopyForReaders(n *record.Namespace, c *record.Delta) {
	if d.rec.Get(readerCopyKey(n.Name, "")) == nil {
		d.rec.Put(readerCopyKey(n.Name, ""), n.Append(nil))
	}
	keep := func(item string) {
		key := readerCopyKey(n.Name, item)
		if d.rec.Get(key) != nil {
			return
		}
		entry := bytes.Clone(d.rec.Get(ItemKey(n.Name, item)))
		if entry == nil {
			entry = []byte(absentItem)
		}
		d.chunks.Pin(CopiedItem(key, entry).Manifest)
		d.rec.Put(key, entry)
		d.changedBytes += uint64(len(entry) + record.RecordBytes)
	}
	for _, item := range c.Delete {
		keep(item)
	}
	for i := range c.Put {
		keep(c.Put[i].Key)
	}
}

// RemovalOf returns the delta that removes all items of a namespace.
func (d *Store) RemovalOf(n *record.Namespace) *record.Delta {
	c := &record.Delta{}
	d.EachItem(n.Name, 0, func(it record.Item, _ uint64) { c.Delete = append(c.Delete, it.Key) })
	return c
}

// ShownItem returns the item in a record with ShownPrefix, or the zero value if it has none.
func CopiedItem(key string, entry []byte) (it record.Item) {
	_, item, _ := strings.Cut(key[len(record.ReaderCopyPrefix):], "/")
	if item != "" && string(entry) != absentItem {
		it, _ = ReadItem(entry)
	}
	return it
}

// ShowPresent removes the copies of a namespace.
func (d *Store) DropReaderCopies(name string) {
	if d.rec.Get(readerCopyKey(name, "")) == nil {
		return
	}
	var keys []string
	var large []*chunk.Manifest
	d.rec.Scan(readerCopyKey(name, ""), "", func(key string, record []byte) bool {
		keys, large = append(keys, key), append(large, CopiedItem(key, record).Manifest)
		return true
	})
	for i, key := range keys {
		d.rec.Delete(key)
		d.chunks.Unpin(large[i])
	}
}

// Shown returns a store that has only the named namespaces, as their readers see them. It returns
// nil if they see the present content. Nothing may change that store.
func (d *Store) ReaderView(names []string, isExposed func(string) bool) *Store {
	records := readerRecords{Records: d.rec, hasCopies: map[string]bool{}}
	for _, name := range names {
		if d.rec.Get(readerCopyKey(name, "")) != nil && !isExposed(name) {
			records.hasCopies[name] = true
		}
	}
	if len(records.hasCopies) == 0 {
		return nil
	}
	view := New(records, d.chunks)
	for _, name := range names {
		switch n := d.Get(name); {
		case view.Get(name) != nil:
		case records.hasCopies[name]:
			if err := view.loadNamespace(d.rec.Get(readerCopyKey(name, ""))); err != nil {
				panic("scheduler: copy of a namespace record: " + err.Error())
			}
		case n != nil:
			view.byName[name] = n
		}
	}
	return &view
}

// shownRecords reads the copies of some namespaces in place of their items.
type readerRecords struct {
	record.Records
	hasCopies map[string]bool
}

// keyOfCopy returns the key that the copy of an item would have, or "" if the record needs none. It
// also converts the prefix of a namespace's items.
func (r readerRecords) keyOfCopy(key string) string {
	rest, isItem := strings.CutPrefix(key, "i/")
	if name, _, _ := strings.Cut(rest, "/"); isItem && r.hasCopies[name] {
		return record.ReaderCopyPrefix + rest
	}
	return ""
}

// Get implements Records.
func (r readerRecords) Get(key string) []byte {
	var record []byte
	if other := r.keyOfCopy(key); other != "" {
		record = r.Records.Get(other)
	}
	switch string(record) {
	case "":
		return r.Records.Get(key)
	case absentItem:
		return nil
	}
	return record
}

// Scan implements Records for the prefix of one namespace's items.
func (r readerRecords) Scan(prefix, from string, fn func(key string, value []byte) bool) {
	copies := r.keyOfCopy(prefix)
	if copies == "" {
		r.Records.Scan(prefix, from, fn)
		return
	}
	var keys []string
	for _, source := range []string{prefix, copies} {
		r.Records.Scan(source, "", func(key string, _ []byte) bool {
			if item := key[len(source):]; item != "" && prefix+item >= from {
				keys = append(keys, prefix+item)
			}
			return true
		})
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if record := r.Get(key); record != nil && !fn(key, record) {
			return
		}
	}
}
