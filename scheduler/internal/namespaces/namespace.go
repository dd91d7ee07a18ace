package namespaces

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/internal/work/resources"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/sorted"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Grows reports whether a submitted task can add data. Removing cannot, and neither can a patch
// whose items are no larger than the current ones.
func (d *Store) Grows(c *record.Submit) bool {
	if c.Kind != record.Patch {
		return c.Kind != record.Drop
	}
	x, err := record.DecodeDelta(c.Body)
	if err != nil {
		return true
	}
	was := 0
	for _, it := range x.Put {
		was += len(it.Key) + len(d.rec.Get(ItemKey(c.Namespace, it.Key)))
	}
	return x.Size() > was
}

func variableUseKey(namespace, variable string) string { return "fv/" + namespace + "/" + variable }

func (d *Store) VariableUse(namespace, variable string) record.VariableUse {
	b := d.rec.Get(variableUseKey(namespace, variable))
	if b == nil {
		return record.VariableUse{}
	}
	r := wire.NewReader(b[1:])
	u := record.VariableUse{Newest: record.JobChange{Job: r.String(), Seq: r.Uint()}, Reset: record.JobChange{Job: r.String(), Seq: r.Uint()}}
	if err := r.Done(); err != nil {
		panic("scheduler: the use of a variable by jobs: " + err.Error())
	}
	return u
}

func (d *Store) PutVariableUse(namespace, variable string, u record.VariableUse) {
	b := []byte{record.RecordVersion}
	for _, c := range [...]record.JobChange{u.Newest, u.Reset} {
		b = wire.AppendUint(wire.AppendString(b, c.Job), c.Seq)
	}
	d.rec.Put(variableUseKey(namespace, variable), b)
}

// variableUseKeys returns the keys of these records for a namespace.
func (d *Store) variableUseKeys(namespace string, level uint64) (keys []string) {
	if level < since.GuardedFolds {
		return nil
	}
	d.rec.Scan(variableUseKey(namespace, ""), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	return keys
}

// ChangedVariables returns the variables that a delta would remove or give another value.
func (d *Store) ChangedVariables(namespace string, c *record.Delta) (changed []string) {
	for _, key := range c.Delete {
		if name, ok := strings.CutPrefix(key, record.VariablePrefix); ok {
			changed = append(changed, name)
		}
	}
	for i := range c.Put {
		it := &c.Put[i]
		name, ok := strings.CutPrefix(it.Key, record.VariablePrefix)
		if ok && !d.hasItem(namespace, it) {
			changed = append(changed, name)
		}
	}
	return changed
}

// hasItem reports whether a namespace has an item with exactly this value.
func (d *Store) hasItem(namespace string, it *record.Item) bool {
	old, _, there := d.Item(namespace, it.Key)
	if old.Manifest != nil && it.Manifest != nil {
		return slices.Equal(old.Manifest.Chunks, it.Manifest.Chunks)
	}
	return there && old.Manifest == it.Manifest && bytes.Equal(old.Value, it.Value)
}

// ImportsOf returns the namespaces that the code in a namespace can use. The item of an import has
// a byte for its format, and then the path.
func (d *Store) ImportsOf(namespace string) (names []string) {
	d.rec.Scan(ItemKey(namespace, "i/"), "", func(_ string, record []byte) bool {
		it, _ := ReadItem(record)
		r := wire.NewReader(d.JoinChunks(&it))
		r.Byte()
		if name, isNamespace := strings.CutPrefix(r.String(), "ns/"); isNamespace {
			names = append(names, name)
		}
		return true
	})
	return names
}

// NamesOf returns the variables and declarations of a namespace.
func (d *Store) NamesOf(n *record.Namespace) (list []string) {
	if n.Items == 0 {
		return nil
	}
	prefix := ItemKey(n.Name, "")
	d.rec.Scan(prefix, "", func(key string, _ []byte) bool {
		if name, _ := record.NameIn(key[len(prefix):]); name != "" {
			list = append(list, name)
		}
		return true
	})
	return list
}

// ChangesOf returns the variables and declarations to which a delta gives another content.
func (d *Store) ChangesOf(n *record.Namespace, c *record.Delta) (list []ledger.Change) {
	add := func(key string, now *record.Item) {
		name, isDeclaration := record.NameIn(key)
		if name == "" {
			return
		}
		var before *record.Item
		if it, _, exists := d.Item(n.Name, key); exists {
			before = &it
		}
		isSame := before == now || (before != nil && now != nil && before.Same(now))
		if !isSame {
			sums := func() (uint64, uint64) { return uint64(record.SumOf(before)), uint64(record.SumOf(now)) }
			list = append(list, ledger.Change{Name: name, Existed: before != nil, IsDeclaration: isDeclaration, Sums: sums})
		}
	}
	for _, key := range c.Delete {
		add(key, nil)
	}
	for i := range c.Put {
		add(c.Put[i].Key, &c.Put[i])
	}
	return list
}

func (d *Store) Footprint() uint64 {
	return uint64(d.Count()*record.NamespaceMemory + record.Allocated(d.nameBytes))
}

// Store holds the namespaces with their items and their history:
//
//	n/<namespace>             the Namespace, which is in memory too
//	i/<namespace>/<item>      an item
//	u/<namespace>/<version>   the undo record of a version
//	fv/<namespace>/<variable> the last changes of a variable by jobs, see scheduler/job_fold.go
//	X                         see DroppedKey
//
// Only apply and clear change items. They keep the sizes in the Namespace, the undo records and the
// references to chunks in step with them. Neither can fail, so a command checks all its changes
// first.
//
// A Namespace also has the namespace queue of its tasks and its home worker. Those belong to the
// life of a task (see TaskState), which decides when a change has its turn.
//
// There can be a million namespaces, and the log waits for each command and query. So only Load may
// visit all of them, the loss of a worker below the level LastingHomeWorkers, and the raise to the
// level SmallerStays.
type Store struct {
	rec        record.Records
	chunks     *blobs.ChunkStore
	byName     map[string]*record.Namespace
	nameBytes  int // of the keys of ByName
	dirty      []*record.Namespace
	dropped    int64                          // see DroppedKey
	largeOn    map[record.HomeWorkerKey]int64 // number of large namespaces by their home worker, see holder.go
	largeBytes uint64                         // size from which a namespace is large

	changedBytes uint64
	skipsUndo    bool // the current change keeps no replaced values, see historyFits

	// Only queries read these indexes.
	existing sorted.Map[string, struct{}] // names of the namespaces that exist
	usage    namespaceUsage
}

func New(rec record.Records, chunks *blobs.ChunkStore) Store {
	return Store{rec: rec, chunks: chunks, byName: map[string]*record.Namespace{}, largeOn: map[record.HomeWorkerKey]int64{},
		largeBytes: resources.CostlyMoveBytes, usage: newNamespaceUsage()}
}

// Get returns a namespace, or nil.
func (d *Store) Get(name string) *record.Namespace { return d.byName[name] }

func (d *Store) Lacks(name string) bool { return d.byName[name] == nil }

// Count returns the number of namespaces, including those that only have waiting tasks.
func (d *Store) Count() int { return len(d.byName) }

// GetOrEmpty returns a namespace, or an empty one that is not in the store.
func (d *Store) GetOrEmpty(name string) *record.Namespace {
	if n := d.byName[name]; n != nil {
		return n
	}
	return &record.Namespace{Name: name}
}

// Open returns a namespace, and creates it if necessary.
func (d *Store) Open(name string, now int64) *record.Namespace {
	n := d.byName[name]
	if n == nil {
		n = &record.Namespace{Name: name, Created: now}
		d.byName[name] = n
		d.nameBytes += len(name)
		d.Touch(n)
	}
	return n
}

// Remove removes a namespace that has neither items nor tasks.
func (d *Store) Remove(n *record.Namespace) {
	n.Gone = true
	delete(d.byName, n.Name)
	d.nameBytes -= len(n.Name)
	d.rec.Delete("n/" + n.Name)
}

// Head returns the first task in the queue of a namespace, or nil.
func (d *Store) Head(ns string) *record.Task {
	if n := d.byName[ns]; n != nil && len(n.Tasks) > 0 {
		return n.Tasks[0]
	}
	return nil
}

func (d *Store) Touch(n *record.Namespace) {
	d.countLarge(n)
	if !n.Dirty {
		n.Dirty = true
		d.dirty = append(d.dirty, n)
	}
}

// Settle writes the changed namespaces to the records.
func (d *Store) Settle() {
	for _, n := range d.dirty {
		n.Dirty = false
		if !n.Gone {
			d.rec.Put("n/"+n.Name, n.Append(nil))
		}
	}
	d.dirty = active.Emptied(d.dirty)
}

func (d *Store) loadNamespace(b []byte) error {
	r := wire.NewReader(b)
	v := r.Byte()
	if v != record.RecordVersion && v != record.PartsVersion {
		return &record.VersionError{What: "namespace record", Got: v, Want: record.PartsVersion}
	}
	n := &record.Namespace{Name: r.String(), Version: r.Uint(), Epoch: r.Uint(), Worker: r.String(), Incarnation: r.Uint(),
		Items: r.Uint(), Bytes: r.Uint(), Cleared: r.Uint(), Created: r.Int(), Changed: r.Int()}
	if v == record.PartsVersion {
		n.ChunkedBytes = r.Uint()
	}
	d.byName[n.Name] = n
	d.nameBytes += len(n.Name)
	if n.Exists() {
		sorted.Put(&d.existing, n.Name, struct{}{})
	}
	d.usage.countSize(n, size{})
	d.countLarge(n)
	return r.Done()
}

func (d *Store) ChangeFits(n *record.Namespace, c *record.Delta) record.Result {
	if n.Items+uint64(len(c.Put)) > record.MaxItems && n.Items+d.newItems(n, c) > record.MaxItems {
		return record.Refuse(record.Limit, "namespace %s has %d items, the limit is %d", n.Name, n.Items, record.MaxItems)
	}
	after, whole := n.Bytes+c.Total(), n.Bytes-n.ChunkedBytes+uint64(c.Size())
	if after <= record.MaxNamespaceBytes && whole <= record.MaxWholeBytes {
		return record.Result{Code: record.OK}
	}
	less, lessWhole := d.Replaced(n, c)
	after -= less
	if after > record.MaxNamespaceBytes {
		return record.Refuse(record.Limit, "namespace %s holds %d bytes and would hold %d, the limit is %d", n.Name, n.Bytes, after, record.MaxNamespaceBytes)
	}
	whole -= lessWhole
	if whole > record.MaxWholeBytes && whole > n.Bytes-n.ChunkedBytes {
		return record.Refuse(record.Limit, "namespace %s would hold %d bytes of values that are not in parts, the limit is %d", n.Name, whole, record.MaxWholeBytes)
	}
	return record.Result{Code: record.OK}
}

// Replaced returns the bytes of the items that a change removes or replaces. whole counts only
// items that are not in chunks.
func (d *Store) Replaced(n *record.Namespace, c *record.Delta) (bytes, whole uint64) {
	count := func(key string) {
		if it, _, there := d.Item(n.Name, key); there {
			bytes += uint64(len(key)) + it.Size()
			whole += uint64(len(key) + len(it.Value))
		}
	}
	for _, k := range c.Delete {
		count(k)
	}
	for i := range c.Put {
		if k := c.Put[i].Key; !slices.Contains(c.Delete, k) {
			count(k)
		}
	}
	return bytes, whole
}

// newItems returns the number of put items that the namespace does not have yet.
func (d *Store) newItems(n *record.Namespace, c *record.Delta) (count uint64) {
	for _, it := range c.Put {
		if d.rec.Get(ItemKey(n.Name, it.Key)) == nil {
			count++
		}
	}
	return count
}

// Apply makes the next version of a namespace from the delta of a task. The delta must have been
// checked.
func (d *Store) Apply(n *record.Namespace, task string, c *record.Delta, now int64) {
	if !n.Exists() {
		sorted.Put(&d.existing, n.Name, struct{}{})
	}
	before := sizeOf(n)
	n.Version++
	n.Changed = d.changeTime(now)
	u := &Undo{made: now, Task: task, Complete: !d.skipsUndo, skipped: d.skipsUndo}
	for _, k := range c.Delete {
		if old, _, there := d.Item(n.Name, k); there {
			u.AddPrevious(old)
			d.rec.Delete(ItemKey(n.Name, k))
			countItem(n, &old, -1)
			d.chunks.Unpin(old.Manifest)
			n.Cleared = n.Version
		}
	}
	for i := range c.Put {
		it := &c.Put[i]
		d.chunks.Pin(it.Manifest)
		old, _, there := d.Item(n.Name, it.Key)
		if there {
			countItem(n, &old, -1)
			d.chunks.Unpin(old.Manifest)
		} else {
			old = record.Item{Key: it.Key}
		}
		u.AddPrevious(old)
		countItem(n, it, 1)
		d.rec.Put(ItemKey(n.Name, it.Key), it.Record(n.Version))
	}
	d.changedBytes += uint64(c.Size() + u.size + (u.changed+1)*record.RecordBytes)
	d.addUndo(n, u)
	d.usage.countSize(n, before)
	d.Touch(n)
}

// Plan returns the change that a task of the kind Patch, PatchChunks or Restore asks for.
func (d *Store) Plan(n *record.Namespace, t *record.Task, level uint64) (record.Delta, record.Result) {
	if t.Kind == record.Restore {
		return d.planRestore(n, t, level)
	}
	return d.PlanPatch(n, t, level)
}

// PlanPatch returns the change in the body of a task if its conditions hold.
func (d *Store) PlanPatch(n *record.Namespace, t *record.Task, level uint64) (record.Delta, record.Result) {
	c, err := record.DecodeDelta(t.Body)
	if err != nil || c.HasChunks() != (t.Kind == record.PatchChunks) {
		return record.Delta{}, record.Refuse(record.Invalid, "the patch is malformed")
	}
	if r := c.Check(record.MaxImportBytes, level); r.Code != record.OK {
		return record.Delta{}, r
	}
	if r := d.ChangeFits(n, &c); r.Code != record.OK {
		return record.Delta{}, r
	}
	if c.At == 1 && n.Exists() {
		return record.Delta{}, record.Refuse(record.Conflict, "namespace %s exists", n.Name)
	}
	if !d.conditionsHold(n, &c) {
		return record.Delta{}, record.Refuse(record.Conflict, "the namespace was changed meanwhile")
	}
	return c, record.Result{Code: record.OK}
}

// conditionsHold reports whether a namespace is as a delta requires it.
func (d *Store) conditionsHold(n *record.Namespace, c *record.Delta) bool {
	for _, it := range c.Require {
		is, _, there := d.Item(n.Name, it.Key)
		if there != (it.Value != nil) || there && !d.HasPrefix(&is, it.Value) {
			return false
		}
	}
	return c.At == 0 || c.At == n.Version+1
}

// Clear removes the items and the history of a namespace, and ends its placement.
func (d *Store) Clear(n *record.Namespace, now int64, level uint64) {
	if n.Exists() {
		d.retireContentVersion(n, now, level)
		sorted.Delete(&d.existing, n.Name)
		if watcher, ok := d.rec.(removalWatcher); ok {
			watcher.NamespaceRemoved(n.Name)
		}
	}
	d.RemoveUndoLog(n)
	keys := d.variableUseKeys(n.Name, level)
	var held []record.Item
	d.rec.Scan(ItemKey(n.Name, ""), "", func(k string, rec []byte) bool {
		keys = append(keys, k)
		d.changedBytes += uint64(len(rec) + record.RecordBytes)
		if rec[0] == record.PartsVersion {
			it, _ := ReadItem(rec)
			held = append(held, it)
		}
		return true
	})
	d.rec.Scan("u/"+n.Name+"/", "", func(k string, rec []byte) bool {
		keys = append(keys, k)
		d.changedBytes += uint64(len(rec) + record.RecordBytes)
		if rec[0] == record.PartsVersion {
			held = append(held, MustUndo(rec).Previous...)
		}
		return true
	})
	for _, k := range keys {
		d.rec.Delete(k)
	}
	for i := range held {
		d.chunks.Unpin(held[i].Manifest)
	}
	before := sizeOf(n)
	n.Version, n.Items, n.Bytes, n.ChunkedBytes, n.Cleared = 0, 0, 0, 0, 0
	d.usage.countSize(n, before)
	n.Worker, n.Incarnation = "", 0
	d.Touch(n)
}

func ItemKey(ns, item string) string { return "i/" + ns + "/" + item }

// ReadItem decodes the record of an item, which does not contain the key. Value refers to rec,
// and is nil only for values in chunks.
func ReadItem(rec []byte) (it record.Item, version uint64) {
	r := wire.NewReader(rec)
	switch v := r.Byte(); v {
	case record.RecordVersion:
		version = r.Uint()
		it.Value = r.Rest()
		if it.Value == nil {
			it.Value = []byte{}
		}
	case record.PartsVersion:
		version = r.Uint()
		m := chunk.ReadManifest(r)
		it.Manifest = &m
		if r.Done() != nil {
			panic("scheduler: item record: " + r.Err().Error())
		}
	default:
		panic(&record.VersionError{What: "item record", Got: v, Want: record.PartsVersion})
	}
	return it, version
}

// Item returns an item of a namespace and the version that last changed it.
func (d *Store) Item(ns, key string) (it record.Item, version uint64, there bool) {
	rec := d.rec.Get(ItemKey(ns, key))
	if rec == nil {
		return it, 0, false
	}
	it, version = ReadItem(rec)
	it.Key = key
	return it, version, true
}

// HasPrefix reports whether the value of an item begins with the given bytes. For a value in
// chunks, it reads only the first chunk. The leader never puts that of a variable into a file.
func (d *Store) HasPrefix(it *record.Item, with []byte) bool {
	if it.Manifest == nil {
		return bytes.HasPrefix(it.Value, with)
	}
	return bytes.HasPrefix(d.chunks.Read(it.Manifest.Chunks[0]), with)
}

// JoinChunks returns the complete value of an item.
func (d *Store) JoinChunks(it *record.Item) []byte {
	if it.Manifest == nil {
		return it.Value
	}
	b, err := chunk.Join(*it.Manifest, it.Manifest.Size, d.chunks.ReadAnywhere)
	if err != nil {
		panic("scheduler: item " + it.Key + ": " + err.Error())
	}
	return b
}

// EachItem calls fn for the items of a namespace that changed after version since, by key.
func (d *Store) EachItem(ns string, since uint64, fn func(it record.Item, version uint64)) {
	prefix := ItemKey(ns, "")
	d.rec.Scan(prefix, "", func(k string, rec []byte) bool {
		if it, v := ReadItem(rec); v > since {
			it.Key = k[len(prefix):]
			fn(it, v)
		}
		return true
	})
}

// ContentVersion returns the version of the current content of a namespace.
func (d *Store) ContentVersion(name string) record.ContentVersion {
	if n := d.byName[name]; n != nil && n.Exists() {
		return record.ContentVersion{Namespace: name, Version: n.Version, Changed: n.Changed}
	}
	return record.ContentVersion{Namespace: name}
}

// DroppedKey is the record with the greatest Namespace.Changed of a namespace that was dropped
// while the clock stood still. Later changes get a greater value, so that no content version occurs
// twice.
const droppedKey = "X"

// retireContentVersion keeps the content version of a namespace that is about to be cleared from
// occurring again.
func (d *Store) retireContentVersion(n *record.Namespace, now int64, level uint64) {
	if level >= since.Transactions && n.Changed >= d.changeTime(now) {
		d.dropped = n.Changed
		d.rec.Put(droppedKey, wire.AppendInt([]byte{record.RecordVersion}, d.dropped))
	}
}

func (d *Store) loadDropped(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "drop record", Got: v, Want: record.RecordVersion}
	}
	d.dropped = r.Int()
	return r.Done()
}

// changeTime returns the value of Namespace.Changed for a change that happens now.
func (d *Store) changeTime(now int64) int64 {
	if d.dropped == 0 {
		return now
	}
	return max(now, d.dropped+1)
}

// Outdated returns the first namespace that has changed since it was read, or "".
func (d *Store) Outdated(reads []record.ContentVersion) string {
	for _, r := range reads {
		if d.ContentVersion(r.Namespace) != r {
			return r.Namespace
		}
	}
	return ""
}

// namespaceUsage has the fullest namespaces for the limits of Store.
type namespaceUsage struct{ tasks, items, bytes, wholeBytes record.Fullest }

func newNamespaceUsage() namespaceUsage {
	return namespaceUsage{
		tasks:      record.Fullest{Limit: record.MaxNamespaceQueue},
		items:      record.Fullest{Limit: record.MaxItems},
		bytes:      record.Fullest{Limit: record.MaxNamespaceBytes},
		wholeBytes: record.Fullest{Limit: record.MaxWholeBytes},
	}
}

// countSize records the size of a namespace after a change of its items.
func (u *namespaceUsage) countSize(n *record.Namespace, before size) {
	now := sizeOf(n)
	u.items.Move(n.Name, before.items, now.items)
	u.bytes.Move(n.Name, before.bytes, now.bytes)
	u.wholeBytes.Move(n.Name, before.wholeBytes, now.wholeBytes)
}

// CountLine records the length of a namespace queue that may have changed.
func (d *Store) CountQueue(n *record.Namespace) {
	d.usage.tasks.Move(n.Name, uint64(n.CountedTasks), uint64(len(n.Tasks)))
	n.CountedTasks = int32(len(n.Tasks))
	if len(n.Tasks) == 0 {
		n.Tasks = nil // an idle namespace must not keep the array of its longest namespace queue
	}
}

// FollowsPostponed reports whether a running task is in a namespace queue whose first report must
// come again.
func (d *Store) FollowsPostponed(t *record.Task) bool {
	n := t.BehindIn()
	if t.Home() != "" {
		n = d.Get(t.Home())
	}
	if n == nil {
		return false
	}
	first := n.Tasks[0]
	return first != t && first.State == record.Running && first.IsPostponed()
}

// Acceptance returns the effect that answers the report of a running task, with the version that
// its namespace has now.
func (d *Store) Acceptance(t *record.Task) record.Effect {
	e := record.Effect{Kind: record.ReportAccepted, Task: t, Worker: t.Worker, Incarnation: t.Incarnation, Attempt: t.Attempt, Namespace: t.Home()}
	if n := d.Get(t.Home()); n != nil {
		e.Version = n.Version
	}
	return e
}

// CountAwaiting adds by to the numbers of tasks that wait for others, in the queue and in the
// namespace of a task.
func (d *Store) CountAwaiting(t *record.Task, by int) {
	t.Placing.CountDeferred(by)
	if n := d.Get(t.Home()); n != nil {
		n.Delayed += int32(by)
	}
}

// MarkOwnMessage marks a new subtask if a task sends it to its own namespace. The record of the
// parent expires long before a yearly timer, so it cannot tell that later.
func (d *Store) MarkOwnMessage(t, parent *record.Task, level uint64) {
	if t.Namespace == "" || t.Namespace != parent.Namespace {
		return
	}
	betweenMethods := t.CallsMethod() && parent.CallsMethod()
	if (level >= since.Deployments && betweenMethods) || (level >= since.EndedTimers && t.Job == "") {
		t.EnsureOptions().OwnMessage = true
	}
	if level >= since.FinalAnswers && betweenMethods && d.ContentVersion(t.Namespace).Version > 0 {
		t.Options.Caller |= record.CallerHasItems
	}
}

// OutlastsObject reports whether an object has sent a task to itself, and has been removed since.
// An object that has never had items looks like a removed one, so the task records that difference.
func (d *Store) OutlastsObject(t *record.Task) bool {
	n := d.Get(t.Namespace)
	isTheSame := n != nil && n.Exists() && n.Created <= t.Submitted
	return t.CallerIs(record.CallerHasItems) && !isTheSame
}

func (d *Store) RetryCreatesNamespace(t *record.Task) bool {
	if t.Namespace == "" || t.Kind == record.Drop {
		return false
	}
	n := d.Get(t.Namespace)
	return n == nil || !n.Exists()
}

// Conflict returns a namespace that keeps a task from committing, or "". A task can write to a
// namespace without a place in its namespace queue if the namespace queue is empty.
func (d *Store) Conflict(t *record.Task, a *record.Access) string {
	for i := range a.Writes {
		w := &a.Writes[i]
		if first := d.Head(w.Namespace); first != nil && first != t {
			return w.Namespace
		}
	}
	return d.Outdated(a.Reads)
}

// WritesFit checks that the state has room for the writes, and has their chunks.
func (d *Store) WritesFit(a *record.Access, level uint64) record.Result {
	count := len(d.byName)
	for i := range a.Writes {
		w := &a.Writes[i]
		if w.OnlyDrops() {
			continue
		}
		if d.byName[w.Namespace] == nil {
			count++
		}
		n := d.GetOrEmpty(w.Namespace)
		if !n.Exists() && count > record.NamespaceLimit(level) {
			return record.Refuse(record.Limit, "there are %d namespaces, which is the limit", record.NamespaceLimit(level))
		}
		if w.Drop {
			n = &record.Namespace{} // none of the present items counts
		}
		if r := record.FirstRefusal(d.ChangeFits(n, &w.Delta), d.chunks.DeltaExists(&w.Delta)); r.Code != record.OK {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// CompleteContentVersions adds the times of the changes to the reads of an attempt that continues
// its series. Its worker cannot know them.
func (d *Store) CompleteContentVersions(t *record.Task, a *record.Access) {
	if a == nil {
		return
	}
	for i, r := range a.Reads {
		if now := d.ContentVersion(r.Namespace); now.Version == r.Version && t.Uses(r.Namespace) {
			a.Reads[i] = now
		}
	}
}

// CompleteBasis does the same for the basis of a checkpoint. It returns the basis that the worker
// computes for a transaction that was not assigned in advance, so that both kinds of attempt find
// the same checkpoints.
func (d *Store) CompleteBasis(t *record.Task, basis []byte) []byte {
	var b []byte
	for _, name := range t.Namespaces() {
		r := d.ContentVersion(name)
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, name), r.Version), uint64(r.Changed))
	}
	sum := chunk.HashOf(append(b, basis...))
	return sum[:]
}

// FirstInSlot returns the first of the running tasks that share a slot with a running one.
func (d *Store) FirstInSlot(t *record.Task) *record.Task {
	switch {
	case t.InAdvance():
		return t.Places[0].Tasks[0]
	case t.Home() != "":
		return d.Head(t.Namespace)
	}
	return t
}

// Follows reports whether a running task is behind another one in its namespace or series.
func (d *Store) FollowsInSlot(t *record.Task) bool { return d.FirstInSlot(t) != t }

// ContentVersionsOf returns the value for Resumable.ContentVersions.
func (d *Store) ContentVersionsOf(t *record.Task) string {
	if t.Namespace == "" && !t.IsTransaction() {
		return ""
	}
	return string(d.CompleteBasis(t, nil))
}

// Load reads the namespaces. each calls its function for every record with a prefix.
func (d *Store) Load(each func(prefix string, load func([]byte) error)) {
	each("n/", d.loadNamespace)
	each(droppedKey, d.loadDropped)
	each(record.UndoLogPrefix, d.loadUndoLog)
}

// Loaded completes Load, once the live tasks are in their namespace queues.
func (d *Store) Loaded(level uint64) {
	for _, n := range d.byName { // only maxima
		d.CountQueue(n)
	}
	d.AdaptLarge(level)
}

// LoadOnly reads the named namespaces, for a store that only answers queries about their content.
func (d *Store) LoadOnly(names []string) error {
	for _, name := range names {
		if b := d.rec.Get("n/" + name); b != nil {
			if err := d.loadNamespace(b); err != nil {
				return fmt.Errorf("namespace %s: %w", name, err)
			}
		}
	}
	return nil
}

// Unsettled returns the number of namespaces that the next Settle writes.
func (d *Store) Unsettled() int { return len(d.dirty) }

// Records returns the records as the store reads them. Those of a [Store.Shown] differ from the
// present ones.
func (d *Store) Records() record.Records { return d.rec }

// TableForTests returns the map of all namespaces. Tests visit it to check invariants, and fill it
// to reach a limit. No rule may use it.
func (d *Store) TableForTests() map[string]*record.Namespace { return d.byName }

// List returns up to limit existing namespaces in the order of their names. The first one is from,
// or the next one after it.
func (d *Store) List(from string, limit int) (list []*record.Namespace) {
	for _, name := range sorted.Keys(&d.existing, from, limit) {
		list = append(list, d.Get(name))
	}
	return list
}

// ChangedBytes returns a counter that grows with each record that a change writes or deletes. The
// work budget of a log entry reads it. It begins at 0 after Load, so rules use only differences.
func (d *Store) ChangedBytes() uint64 { return d.changedBytes }

// CountChangedBytes adds the bytes of other records that change together with a namespace.
func (d *Store) CountChangedBytes(bytes int) { d.changedBytes += uint64(bytes) }

// SkipUndo sets whether the following changes drop the values that they replace, so that nobody can
// undo them. A transaction skips them if the nodes have too little memory for its history.
func (d *Store) SkipUndo(skip bool) { d.skipsUndo = skip }

// IsLarge reports whether a move of a namespace costs so much that its tasks rather wait.
func (d *Store) IsLarge(n *record.Namespace) bool { return n.Bytes >= d.largeBytes }

// LargeOn returns the number of large namespaces of which a worker is the home worker.
func (d *Store) LargeOn(w *record.Worker) int64 {
	return d.largeOn[record.HomeWorkerKey{Worker: w.ID, Incarnation: w.Incarnation}]
}

// Usages returns the greatest use that a namespace makes of each limit. blocked has the numbers of
// blocked tasks. The token is as for [record.Fullest.Usage].
func (d *Store) Usages(blocked record.LimitUsage, t *record.Token) []record.LimitUsage {
	u := &d.usage
	return []record.LimitUsage{
		u.tasks.Usage("namespace_tasks", t),
		blocked,
		u.items.Usage("namespace_items", t),
		u.bytes.Usage("namespace_bytes", t),
		u.wholeBytes.Usage("namespace_unchunked_bytes", t),
	}
}

// FirstKey returns the key that sorts first among the items of a namespace, or "" if it has none.
func (d *Store) FirstKey(ns string) (key string) {
	prefix := ItemKey(ns, "")
	d.rec.Scan(prefix, "", func(k string, _ []byte) bool {
		key = k[len(prefix):]
		return false
	})
	return key
}

// countItem adds an item to the sizes of the namespace (sign 1) or subtracts it (-1).
func countItem(n *record.Namespace, it *record.Item, sign int64) {
	n.Items += uint64(sign)
	n.Bytes += uint64(sign * int64(uint64(len(it.Key))+it.Size()))
	if it.Manifest != nil {
		n.ChunkedBytes += uint64(sign * int64(it.Manifest.Size))
	}
}

// size has the amounts of a namespace that depend on its items.
type size struct{ items, bytes, wholeBytes uint64 }

func sizeOf(n *record.Namespace) size {
	return size{n.Items, n.Bytes, n.Bytes - n.ChunkedBytes}
}
