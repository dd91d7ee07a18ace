package scheduler

import (
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// The history of a namespace cannot undo a step: twelve messages to one receiver make twelve
// versions, and it keeps ten. So a namespace has a trail of the last steps that have changed it. For
// each step it saves the items as they were before that step first changed them. An undo takes the
// newest step off the trail, and the step before becomes the newest.
//
// Any other change empties the trail, because an undo would lose that work. A set, restore or
// removal even deletes the trail's record, by which a repeated step knows that its effect is gone.
// The repair of a loop is the exception, see steps_repair.go.
const (
	trailPrefix = "Sn/" // + namespace: the trail
	savedPrefix = "Su/" // + namespace, "/", serial: the saved items by key, in the format of undo

	maxTrailSteps = 8
)

// UndoBody returns the Body of a Restore task that takes back a step after UndoStep.
func UndoBody(step string) []byte { return wire.AppendString(RestoreBody(0), step) }

// undoneStep returns the argument of UndoBody, or "" for any other task.
func (t *TaskRecord) undoneStep(level uint64) string {
	if level < recordedSteps || t.Kind != Restore {
		return ""
	}
	r := wire.NewReader(t.Body)
	if r.Uint() != 0 {
		return ""
	}
	return r.String()
}

type trail struct {
	namespace string
	since     uint64      // counters.Order at the creation of the record
	steps     []trailStep // the oldest first
}

type trailStep struct {
	serial   uint64 // for a repair outside all steps, the Order of its task
	base     uint64 // version before the step
	inChunks uint64 // bytes of its saved values in chunks
	complete bool   // false: the items were too large, and none are saved
	isRepair bool
}

// newest returns the last step of the trail, or the zero value.
func (l *trail) newest() trailStep {
	if len(l.steps) == 0 {
		return trailStep{}
	}
	return l.steps[len(l.steps)-1]
}

func (l *trail) savedKey(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(savedPrefix+l.namespace+"/"), serial))
}

func decodeTrail(b []byte) (*trail, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return nil, &VersionError{"record of a namespace's steps", v, recordVersion}
	}
	l := &trail{namespace: r.String(), since: r.Uint()}
	for range r.Count() {
		l.steps = append(l.steps, trailStep{serial: r.Uint(), base: r.Uint(), inChunks: r.Uint(), complete: r.Bool()})
	}
	if len(r.Rest()) > 0 {
		for i := range l.steps {
			l.steps[i].isRepair = r.Bool()
		}
	}
	return l, r.Done()
}

func (d *namespaceStore) putTrail(n *NamespaceRecord, l *trail) {
	b := wire.AppendUint(wire.AppendString([]byte{recordVersion}, n.Name), l.since)
	b = wire.AppendUint(b, uint64(len(l.steps)))
	for _, x := range l.steps {
		b = wire.AppendUint(wire.AppendUint(b, x.serial), x.base)
		b = wire.AppendBool(wire.AppendUint(b, x.inChunks), x.complete)
	}
	if slices.ContainsFunc(l.steps, func(x trailStep) bool { return x.isRepair }) {
		for _, x := range l.steps {
			b = wire.AppendBool(b, x.isRepair)
		}
	}
	d.rec.Put(trailPrefix+n.Name, b)
	n.hasTrail = true
}

func (d *namespaceStore) loadTrail(b []byte) error {
	l, err := decodeTrail(b)
	if err != nil {
		return err
	}
	n := d.get(l.namespace)
	if n == nil {
		return wire.ErrCorrupt
	}
	n.hasTrail = true
	return nil
}

// trailOf returns a copy of the trail, which is empty if there is no record. It panics if that is damaged.
func (d *namespaceStore) trailOf(n *NamespaceRecord) *trail {
	if !n.hasTrail {
		return &trail{namespace: n.Name}
	}
	l, err := decodeTrail(d.rec.Get(trailPrefix + n.Name))
	if err != nil {
		panic("scheduler: trail record: " + err.Error())
	}
	return l
}

// cutTrail removes a range of steps with their saved items. The caller stores the trail.
func (d *namespaceStore) cutTrail(l *trail, from, to int) {
	for _, x := range l.steps[from:to] {
		if x.inChunks > 0 {
			d.unpinPrevious(mustUndo(d.rec.Get(l.savedKey(x.serial))))
		}
		d.rec.Delete(l.savedKey(x.serial))
	}
	l.steps = slices.Delete(l.steps, from, to)
}

func (d *namespaceStore) removeTrail(n *NamespaceRecord) {
	if !n.hasTrail {
		return
	}
	l := d.trailOf(n)
	d.cutTrail(l, 0, len(l.steps))
	d.rec.Delete(trailPrefix + n.Name)
	n.hasTrail = false
}

// followChange updates the trail before a task changes a namespace.
func (s *State) followChange(n *NamespaceRecord, t *TaskRecord, c *Delta) {
	d, x := &s.namespaces, s.steps.of(t)
	if (x == nil && !n.hasTrail) || t.undoneStep(s.Level) != "" {
		return
	}
	l := d.trailOf(n)
	isLook := t.Kind == Run && len(l.steps) > 0 && d.onlyImports(n, c)
	switch {
	case !isLook && x == nil && s.steps.countsAsRepair(l, t, s.Level):
		l.addRepair(n, t, s.Order)
		d.saveItems(l, n, c)
	case t.Kind != Run:
		d.removeTrail(n)
	case isLook, x != nil && s.extendTrail(l, n, x, t):
		d.saveItems(l, n, c)
	case len(l.steps) > 0:
		d.cutTrail(l, 0, len(l.steps))
		d.putTrail(n, l)
	}
}

// followOwnRemoval updates the step of a method that is about to remove its namespace. The trail
// goes with the namespace, and wasReset must not take that for the work of somebody else.
func (s *State) followOwnRemoval(t *TaskRecord) {
	s.ledgers.followOwnRemoval(t)
	x := s.steps.of(t)
	if x == nil {
		return
	}
	position, inGroup := x.positions[t.Namespace]
	if !inGroup {
		return
	}
	if s.namespaces.wasReset(x, position) {
		x.members[position] |= memberReset
	}
	x.members[position] &^= memberChanged
	x.members[position] |= memberRemoved
}

// onlyImports reports whether a delta only adds imports, as `import "fmt"; fmt.Println(x)` does.
// Such a look is no work. It joins the newest step, and is undone with it.
func (d *namespaceStore) onlyImports(n *NamespaceRecord, c *Delta) bool {
	isWork := func(it Item) bool { return !strings.HasPrefix(it.Key, "i/") && it.Key != "h/engine" }
	return len(c.Delete) == 0 && !slices.ContainsFunc(c.Put, isWork) && d.newItems(n, c) == uint64(len(c.Put))
}

// extendTrail records that a step changes a namespace. It reports whether the step is the newest on
// the trail, which it cannot become again after other work.
func (s *State) extendTrail(l *trail, n *NamespaceRecord, x *stepRecord, t *TaskRecord) bool {
	position, inGroup := x.positions[n.Name]
	if !inGroup {
		return false
	}
	if x.members[position]&memberChanged != 0 {
		if !n.hasTrail || l.since > x.lastChange {
			x.members[position] |= memberReset
		}
		s.namespaces.joinRepairs(l, n, x)
		return l.newest().serial == x.serial
	}
	x.members[position] |= memberChanged
	x.lastChange = s.Order
	if !n.hasTrail {
		l.since = s.Order
	}
	isRepair := !x.isLoop() && s.steps.countsAsRepair(l, t, s.Level)
	l.steps = append(l.steps, trailStep{serial: x.serial, base: n.Version, complete: true, isRepair: isRepair})
	return true
}

// saveItems saves those items of a delta that the newest step has not changed yet, and stores the trail.
func (d *namespaceStore) saveItems(l *trail, n *NamespaceRecord, c *Delta) {
	if !l.newest().complete {
		return
	}
	saved := d.savedItems(l, len(l.steps)-1)
	if added := d.unsavedItems(n, c, saved); len(added) > 0 {
		d.addSaved(l, n, saved, added)
	}
}

// savedItems returns the items of an entry, sorted by key.
func (d *namespaceStore) savedItems(l *trail, at int) []Item {
	if b := d.rec.Get(l.savedKey(l.steps[at].serial)); b != nil {
		return mustUndo(b).previous
	}
	return nil
}

// contentBefore returns the items that the entries from an index on have changed, as they were before.
func (d *namespaceStore) contentBefore(l *trail, from int) map[string]Item {
	items := map[string]Item{}
	for at := len(l.steps) - 1; at >= from; at-- {
		for _, it := range d.savedItems(l, at) {
			items[it.Key] = it
		}
	}
	return items
}

func hasItem(sorted []Item, key string) bool {
	_, found := slices.BinarySearchFunc(sorted, key, func(it Item, key string) int { return strings.Compare(it.Key, key) })
	return found
}

// addSaved adds items to the saved ones of the newest step, and stores the trail.
func (d *namespaceStore) addSaved(l *trail, n *NamespaceRecord, saved, added []Item) {
	step := l.newest()
	u := &undo{complete: step.base > 0 && !d.skipsUndo}
	all := Delta{Put: slices.Concat(saved, added)}
	all.Sort()
	for _, it := range all.Put {
		u.addPrevious(it)
	}
	step.complete, step.inChunks = u.complete, u.previousInChunks
	if u.complete {
		for _, it := range added {
			d.chunks.pin(it.Manifest)
		}
		d.rec.Put(l.savedKey(step.serial), u.record())
		d.changedBytes += uint64(u.size)
		l.steps[len(l.steps)-1] = step
	} else {
		d.cutTrail(l, 0, len(l.steps))
		l.steps = append(l.steps, step)
	}
	for l.isTooLong() {
		d.cutTrail(l, 0, 1)
	}
	d.putTrail(n, l)
}

// resavedBytes returns the size of the saved items that a delta may make saveItems write again.
func (d *namespaceStore) resavedBytes(n *NamespaceRecord, c *Delta) uint64 {
	if !n.hasTrail {
		return 0
	}
	l := d.trailOf(n)
	b := d.rec.Get(l.savedKey(l.newest().serial))
	if b == nil || len(d.unsavedItems(n, c, mustUndo(b).previous)) == 0 {
		return 0
	}
	return uint64(len(b))
}

// unsavedItems returns the present state of the items that a delta changes and a sorted list lacks.
func (d *namespaceStore) unsavedItems(n *NamespaceRecord, c *Delta, saved []Item) (list []Item) {
	add := func(key string) {
		if hasItem(saved, key) {
			return
		}
		it, _, there := d.item(n.Name, key)
		if !there {
			it = Item{Key: key}
		}
		list = append(list, it)
	}
	for _, key := range c.Delete {
		add(key)
	}
	for i := range c.Put {
		add(c.Put[i].Key)
	}
	return list
}

func (l *trail) isTooLong() bool {
	var inChunks uint64
	for _, x := range l.steps {
		inChunks += x.inChunks
	}
	return len(l.steps) > maxTrailSteps || inChunks > MaxPastBytes
}

// canUndo checks that an existing namespace can return to its content before a step.
func (d *namespaceStore) canUndo(n *NamespaceRecord, x *stepRecord, level uint64) Result {
	l := d.trailOf(n)
	at := l.entryToUndo(x)
	if at < 0 {
		return d.refuseLossOfWork(n, x, level)
	}
	switch step := l.steps[at]; {
	case step.base == 0:
		return refuse(Conflict, "it has no version from before the step, which has created it")
	case !step.complete:
		return refuse(Conflict, "the step has overwritten more data than the history keeps")
	}
	return Result{Code: OK}
}

// refuseLossOfWork names the newest task of a namespace, unless that is one of the loop's own.
func (d *namespaceStore) refuseLossOfWork(n *NamespaceRecord, x *stepRecord, level uint64) Result {
	newest := d.undoOf(n.Name, n.Version).task
	if level >= undoneRepairs && x.isLoop() && strings.HasPrefix(newest, x.id+"/") {
		return refuse(Conflict, "other work has changed it between the tasks of the loop, and would be lost: "+
			"only the cells and sets that repair a failed loop are undone with it")
	}
	return refuse(Conflict, "the later work of task %s would be lost: farm undoes at most the last %d steps, the newest first, and none before other work",
		newest, maxTrailSteps)
}

// planChange is namespaceStore.plan, also for a task that undoes a step.
func (s *State) planChange(n *NamespaceRecord, t *TaskRecord) (Delta, Result) {
	d, id := &s.namespaces, t.undoneStep(s.Level)
	switch {
	case t.Kind == Fork:
		return d.planFork(n, t, &s.gate)
	case id == "":
		return d.plan(n, t, s.Level)
	}
	x := s.steps.find(id)
	switch {
	case x == nil || !x.undone:
		return Delta{}, refuse(Conflict, "step %.200s is not being undone", id)
	case !n.Exists():
		return Delta{}, refuse(NotFound, "there is no namespace %s", n.Name)
	}
	if r := d.canUndo(n, x, s.Level); r.Code != OK {
		return Delta{}, r
	}
	l := d.trailOf(n)
	return d.difference(n, d.contentBefore(l, l.entryToUndo(x))), Result{Code: OK}
}

// finishUndo takes a step off the trail if the task has just undone it.
func (d *namespaceStore) finishUndo(n *NamespaceRecord, t *TaskRecord, steps *stepStore, at moment) {
	id := t.undoneStep(at.level)
	if id == "" {
		return
	}
	l, x := d.trailOf(n), steps.find(id)
	d.cutTrail(l, l.entryToUndo(x), len(l.steps))
	d.putTrail(n, l)
	steps.reopen(x, at.now)
	x.sealed = false
	x.members[x.positions[n.Name]] &^= memberChanged
}

// wasReset reports whether a namespace of the group was set, restored or removed after the step had changed it.
func (d *namespaceStore) wasReset(x *stepRecord, position int) bool {
	flags, n := x.members[position], d.getOrEmpty(x.group[position])
	if flags&memberChanged == 0 {
		return flags&memberRemoved != 0 && flags&memberReset != 0
	}
	return flags&memberReset != 0 || !n.hasTrail || d.trailOf(n).since > x.lastChange
}

// markResets stores the results of wasReset before a step continues. Its first change of another
// namespace would raise lastChange, and hide a set after which another step has begun a new trail.
func (d *namespaceStore) markResets(x *stepRecord) {
	for position := range x.members {
		if d.wasReset(x, position) {
			x.members[position] |= memberReset
		}
	}
}
