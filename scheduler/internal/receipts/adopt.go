package receipts

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/group"
	"farm/internal/work/source"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// adoptionKey is the key of the record of an adoption, which exists from the first AdoptWork on.
const adoptionKey = "Ia"

// adoptedAtOnce is the number of records that one AdoptWork reads. The group of a loop counts too.
const adoptedAtOnce = 4096

// AdoptWork carries out a [record.AdoptWork]. It adopts a portion of the work that has run before
// the farm had receipts, which means giving it receipts, and stores its progress. The phases read
// the finished tasks, the loops and the histories of the namespaces, and finally remove the loop
// markers.
func (b *Book) AdoptWork(at record.Moment) record.Result {
	a := &b.steps.Adoption
	switch {
	case at.Level < since.NamespaceReceipts:
		return record.Refuse(record.Invalid, "namespaces keep receipts only from feature level %d on", since.NamespaceReceipts)
	case a.Phase == record.Adopted:
		return record.Result{Code: record.Duplicate}
	}
	a.Phase = max(a.Phase, record.AdoptingTasks)
	for budget := adoptedAtOnce; budget > 0 && a.Phase < record.Adopted; {
		// Each phase scans the records with one prefix.
		prefix := [...]string{record.AdoptingTasks: "t/", record.AdoptingLoops: loops.StepGroupPrefix, record.AdoptingChanges: ledger.NamespacePrefix, record.RemovingMarks: record.MarkersPrefix}[a.Phase]
		b.Settle() // the scan must find the new ledgers
		var keys []string
		b.rec.Scan(prefix, a.Next, func(key string, _ []byte) bool {
			keys = append(keys, key)
			return len(keys) < budget
		})
		for _, key := range keys {
			if budget > 0 {
				budget -= b.adoptRecord(a.Phase, key[len(prefix):])
				a.Next = key + "\x00"
			}
		}
		if budget > 0 {
			a.Phase, a.Next = a.Phase+1, ""
		}
	}
	b.rec.Put(adoptionKey, wire.AppendString([]byte{record.RecordVersion, byte(a.Phase)}, a.Next))
	return record.Result{Code: record.OK}
}

// adoptRecord deals with one record of a phase, and returns its cost.
func (b *Book) adoptRecord(phase record.AdoptionPhase, id string) (cost int) {
	switch root, _, _ := strings.Cut(id, "/"); {
	case phase == record.RemovingMarks:
		b.rec.Delete(record.MarkersPrefix + id)
	case phase == record.AdoptingChanges:
		b.adoptChanges(b.namespaces.GetOrEmpty(id))
		return record.HistoryVersions
	// Work with a generated ID gets no receipt.
	case !record.IsChosen(root):
	case phase == record.AdoptingTasks:
		b.adoptTask(b.tasks.Find(id))
	default:
		x := b.steps.Find(id)
		if x.IsLoop() && !x.Undone && !x.Ending {
			b.adoptLoop(x)
			return len(x.Group)
		}
	}
	return 1
}

// adoptTask gives a finished task its receipt, if its namespace still has its effect.
func (b *Book) adoptTask(t *record.Task) {
	if t.State != record.Succeeded || t.Facts.HasReceipt || t.Job != "" {
		return
	}
	if t.Parent != "" {
		b.adoptSubtask(t)
		return
	}
	key, _, x := b.earlierAuthor(t)
	n := b.namespaces.GetOrEmpty(t.Namespace)
	if key == "" || b.findOrFree(n.Name, key) != nil {
		return
	}
	if existsSince(n, t.Finished) {
		r := &ledger.Receipt{Key: key, Kind: ledger.Single, Order: t.Order, At: t.Finished, HasRun: true,
			Request: requestOf(t.ID, t.ReadBody(), t.Options), Result: record.ResultOf(t)}
		w := workOfTask(t)
		if d, err := record.DecodeDelta(t.Body); t.IsSet() && err == nil {
			w = ledger.Work{IsSet: true, Cell: ledger.Cell{Defines: loops.NamesIn(&d)}}
		}
		if keep := t.Timing().Keep; keep != 0 && keep < record.Retention { // the manual of release 0.11 has advised a longer one for setups
			r.Until = t.Finished + keep
		}
		// No limit may displace the receipt of a step's task.
		w.Lasts = t.Link() != nil
		if w.Lasts && (x == nil || !x.IsSingle()) {
			r.Kind = ledger.Step
		}
		l := b.ledgerFor(n)
		l.Adopt(r, &w)
		l.Trim(b.lacksMemory())
	} else if t.Source() == source.Call || t.CallsMethod() { // it may have removed the namespace itself
		return
	}
	// The record is from a level that stored no facts.
	if t.Facts.Source == 0 {
		t.Facts = t.InferredFacts()
	}
	t.Facts.HasReceipt = true
	if record.ActsOutside(t.Needs()) {
		setEscaped(t)
	}
	b.rec.Put("t/"+t.ID, t.Append(nil))
}

// earlierAuthor is like authorOf for a finished task of a client. It returns the key of the
// receipt, the first namespace of the group, and the step if the farm still has it. The key is
// empty if it gets no receipt.
func (b *Book) earlierAuthor(t *record.Task) (key, home string, x *loops.Step) {
	k := t.Link()
	if k == nil {
		key, home = b.authorOf(t)
		return key, home, nil
	}
	x = b.steps.Find(k.ID)
	switch {
	case k.InLoop || !record.IsChosen(k.ID):
		return "", "", nil
	case x != nil && x.Serial == k.Serial && x.Undone:
		return "", "", nil
	case x != nil && x.Serial == k.Serial:
		return b.stepKey(x), x.Group[0], x
	case k.ID == t.ID:
		return k.ID, t.Namespace, nil
	}
	if first := b.tasks.Find(group.TaskID(k.ID, 0)); first != nil {
		home = first.Namespace
	}
	return k.ID + groupSuffix, cmp.Or(home, t.Namespace), nil
}

// existsSince reports whether a namespace has existed since a log time.
func existsSince(n *record.Namespace, since int64) bool { return n.Exists() && n.Created <= since }

// adoptSubtask records the effect of a finished subtask outside the group of its command.
func (b *Book) adoptSubtask(t *record.Task) {
	rootID, _, _ := strings.Cut(t.ID, "/")
	root := b.tasks.Find(rootID)
	if root == nil || root.Parent != "" || root.Order > t.Order || root.Namespace == t.Namespace {
		return
	}
	key, home, x := b.earlierAuthor(root)
	author, n := ledger.Author(key, home), b.namespaces.GetOrEmpty(t.Namespace)
	switch {
	case key == "":
	case x != nil && slices.Contains(x.Group, t.Namespace):
		b.steps.Reopen(x, b.counters.Clock)
		x.Trace.HasSent = true
	case t.Namespace == "", b.deployments.Of(t.Namespace) != nil:
		b.markEscape(key)
	case !existsSince(n, t.Finished), b.findOrFree(n.Name, author) != nil:
	case b.ledgers.Extend(author, n.Name):
		r := &ledger.Receipt{Key: author, Kind: ledger.Outside, Order: t.Order, At: t.Finished, HasRun: true}
		b.ledgerFor(n).Adopt(r, &ledger.Work{Lasts: t.Link() != nil})
	default:
		b.markEscape(key)
	}
}

// adoptLoop gives a loop its receipts. It has kept none of its messages, so any could have left its
// group.
func (b *Book) adoptLoop(x *loops.Step) {
	key, isOpen := b.stepKey(x), b.steps.IsOpen(x)
	for position, name := range x.Group {
		n := b.namespaces.GetOrEmpty(name)
		if x.Members[position]&loops.MemberReceipt != 0 || (x.Round == 0 && x.Members[position]&loops.MemberChanged == 0) {
			continue
		}
		if x.Members[position]&loops.MemberChanged != 0 {
			x.Members[position] |= loops.MemberReceipt
		}
		if !existsSince(n, x.Active) || b.findOrFree(name, key) != nil {
			continue
		}
		x.Members[position] |= loops.MemberReceipt
		// Code can send messages only if it imports package farm, or is a method.
		_, _, importsFarm := b.namespaces.Item(name, "i/farm")
		isMethod := record.CallsMethod(name, "", x.Task.Options)
		x.Trace.Escaped = x.Trace.Escaped || importsFarm || isMethod
		r := &ledger.Receipt{Key: key, Kind: ledger.Loop, Order: x.Serial, At: x.Active, Request: requestOf(x.ID, x.Task.Body, x.Task.Options)}
		if !isOpen && b.tasks.Find(x.PartID(x.Done, position)) == nil { // its command has printed no result since that part expired
			r.Rounds, r.HasRun = x.RoundsAt(position), x.HasSucceeded()
		}
		l := b.ledgerFor(n)
		l.Adopt(r, &ledger.Work{Lasts: true})
		b.adoptMark(l, n, loops.MarkerOf(b.steps.MarkersIn(name), x))
	}
	if isOpen {
		b.steps.Touch(x)
		return
	}
	b.SaveRounds(x)
	b.rec.Put(loops.ClosedStepPrefix+x.ID, x.Record())
}

// adoptMark tells a ledger which variables work without an ID has changed since a loop, according
// to the marker of that loop. m can be nil.
func (b *Book) adoptMark(l *ledger.Ledger, n *record.Namespace, m *record.LoopMarker) {
	if m == nil {
		return
	}
	// LacksName is true for a task with a generated ID. left is the checksum of the content that
	// the loop had left.
	spoil := func(key, task string, left record.ContentSum) {
		if task != "" && group.LacksName(task) {
			change := ledger.Change{Name: key[len(record.VariablePrefix):], Existed: true, Sums: func() (uint64, uint64) { return uint64(left), 0 }}
			l.ApplyOther(task, []ledger.Change{change}, n.Version)
		}
	}
	for _, v := range m.Variables {
		spoil(v.Key, v.Culprit(), v.Left)
	}
	for _, v := range m.Others {
		if !v.IsNew() {
			spoil(v.Key, v.Task, v.Left)
		}
	}
}

// adoptChanges passes on the names that work without an ID has changed since the newest receipt of
// a namespace, as far as its history shows them. A loop has its marker for that.
func (b *Book) adoptChanges(n *record.Namespace) {
	l := b.ledgers.Of(n.Name)
	newest := l.Newest()
	if newest == nil || !newest.IsAdopted() || newest.Kind == ledger.Loop {
		return
	}
	var keys []string
	left, culprits := map[string]record.Item{}, map[string]string{} // by the keys of items
	for _, v := range b.namespaces.History(n.Name) {
		if v.Made <= newest.At {
			break
		}
		for _, it := range b.namespaces.UndoOf(n.Name, v.Number).Previous {
			left[it.Key] = it
			if group.LacksName(v.Task) && culprits[it.Key] == "" {
				keys, culprits[it.Key] = append(keys, it.Key), v.Task
			}
		}
	}
	for _, key := range keys {
		name, _ := record.NameIn(key)
		before := left[key]
		now, _, _ := b.namespaces.Item(n.Name, key)
		hasExisted := before.Value != nil || before.Manifest != nil
		if name != "" && hasExisted && !before.Same(&now) {
			change := ledger.Change{Name: name, Existed: true, Sums: func() (uint64, uint64) { return uint64(record.SumOf(&before)), 0 }}
			l.ApplyOther(culprits[key], []ledger.Change{change}, n.Version)
		}
	}
}
