package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/group"
	"farm/internal/work/source"
	"farm/scheduler/internal/ledger"
)

// AdoptWork lets all new work leave receipts, and gives them to a portion of the named tasks and loops that
// the farm still has. The leader proposes it from the level NamespaceReceipts on, until all have them.
//
// The marks of loops and the shelf of setups serve until then, and go afterwards. Nobody knows which names
// an earlier task has changed. So other work on any name that its namespace has now concerns its receipt.
type AdoptWork struct{}

// AppendTo implements Command.
func (c *AdoptWork) AppendTo(b []byte) []byte { return append(b, cmdAdoptWork) }

func (c *AdoptWork) row() row { return nodeRules.of(c) }

// adoptionKey is the key of the record of an adoption, which exists from the first AdoptWork on.
const adoptionKey = "Ia"

// adoptionPhase is the part of the records that an adoption is reading.
type adoptionPhase uint8

const (
	unadopted adoptionPhase = iota
	adoptingTasks
	adoptingLoops
	adoptingChanges
	removingMarks
	adopted
)

// adoptedAtOnce is the number of records that one AdoptWork reads. The group of a loop counts too.
const adoptedAtOnce = 4096

type adoption struct {
	phase adoptionPhase
	next  string // key of the next record of that phase
}

func (a *adoption) hasBegun() bool { return a.phase != unadopted }

// keepsMarks reports whether the rules from before the receipts still apply.
func (a *adoption) keepsMarks() bool { return a.phase < removingMarks }

func (a *adoption) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of the adoption", v, recordVersion}
	}
	*a = adoption{phase: adoptionPhase(r.Byte()), next: r.String()}
	return r.Done()
}

func (b *ledgers) adoptWork(at moment) Result {
	a := &b.steps.adoption
	switch {
	case at.level < NamespaceReceipts:
		return refuse(Invalid, "namespaces keep receipts only from feature level %d on", NamespaceReceipts)
	case a.phase == adopted:
		return Result{Code: Duplicate}
	}
	a.phase = max(a.phase, adoptingTasks)
	for budget := adoptedAtOnce; budget > 0 && a.phase < adopted; {
		prefix := [...]string{adoptingTasks: "t/", adoptingLoops: stepGroupPrefix, adoptingChanges: ledger.NamespacePrefix, removingMarks: marksPrefix}[a.phase]
		b.Settle() // the scan must find the new ledgers
		var keys []string
		b.rec.Scan(prefix, a.next, func(key string, _ []byte) bool {
			keys = append(keys, key)
			return len(keys) < budget
		})
		for _, key := range keys {
			if budget > 0 {
				budget -= b.adoptRecord(a.phase, key[len(prefix):])
				a.next = key + "\x00"
			}
		}
		if budget > 0 {
			a.phase, a.next = a.phase+1, ""
		}
	}
	b.rec.Put(adoptionKey, wire.AppendString([]byte{recordVersion, byte(a.phase)}, a.next))
	return Result{Code: OK}
}

// adoptRecord deals with one record of a phase, and returns its cost.
func (b *ledgers) adoptRecord(phase adoptionPhase, id string) (cost int) {
	switch root, _, _ := strings.Cut(id, "/"); {
	case phase == removingMarks:
		b.rec.Delete(marksPrefix + id)
	case phase == adoptingChanges:
		b.adoptChanges(b.namespaces.getOrEmpty(id))
		return HistoryVersions
	case !isChosen(root):
	case phase == adoptingTasks:
		b.adoptTask(b.tasks.find(id))
	default:
		x := b.steps.find(id)
		if x.isLoop() && !x.undone && !x.ending {
			b.adoptLoop(x)
			return len(x.group)
		}
	}
	return 1
}

// earlierAuthor returns the key and the home of a finished task of a client. The key is empty if it gets no receipt.
func (b *ledgers) earlierAuthor(t *TaskRecord) (key, home string, x *stepRecord) {
	k := t.link()
	if k == nil {
		key, home = b.authorOf(t)
		return key, home, nil
	}
	x = b.steps.find(k.id)
	switch {
	case k.inLoop || !isChosen(k.id):
		return "", "", nil
	case x != nil && x.serial == k.serial && x.undone:
		return "", "", nil
	case x != nil && x.serial == k.serial:
		return b.stepKey(x), x.group[0], x
	case k.id == t.ID:
		return k.id, t.Namespace, nil
	}
	if first := b.tasks.find(group.TaskID(k.id, 0)); first != nil {
		home = first.Namespace
	}
	return k.id + groupMark, cmp.Or(home, t.Namespace), nil
}

// hasKept reports whether a namespace has existed since a log time.
func (n *NamespaceRecord) hasKept(since int64) bool { return n.Exists() && n.Created <= since }

func (b *ledgers) adoptTask(t *TaskRecord) {
	if t.State != Succeeded || t.facts.hasReceipt || t.Job != "" {
		return
	}
	if t.Parent != "" {
		b.adoptSubtask(t)
		return
	}
	key, _, x := b.earlierAuthor(t)
	n := b.namespaces.getOrEmpty(t.Namespace)
	if key == "" || b.findOrFree(n.Name, key) != nil {
		return
	}
	if n.hasKept(t.Finished) {
		r := &ledger.Receipt{Key: key, Kind: ledger.Single, Order: t.Order, At: t.Finished, HasRun: true,
			Request: requestOf(t.ID, t.ReadBody(), t.Options), Result: resultOf(t)}
		w := t.ledgerWork()
		if d, err := DecodeDelta(t.Body); t.isSet() && err == nil {
			w = ledger.Work{IsSet: true, Cell: ledger.Cell{Defines: namesIn(&d)}}
		}
		if keep := t.timing().Keep; keep != 0 && keep < Retention { // the manual of release 0.11 has advised a longer one for setups
			r.Until = t.Finished + keep
		}
		w.Lasts = t.link() != nil
		if w.Lasts && (x == nil || !x.isSingle()) {
			r.Kind = ledger.Step
		}
		l := b.ledgerFor(n)
		l.Adopt(r, &w)
		l.Trim(b.lacksMemory())
	} else if t.Source() == source.Call || t.callsMethod() { // it may have removed the namespace itself
		return
	}
	if t.facts.source == 0 {
		t.facts = t.inferredFacts()
	}
	t.facts.hasReceipt = true
	if actsOutside(t.Needs()) {
		t.setEscaped()
	}
	b.rec.Put("t/"+t.ID, t.append(nil))
}

// adoptSubtask records the effect of a finished subtask outside the group of its command.
func (b *ledgers) adoptSubtask(t *TaskRecord) {
	rootID, _, _ := strings.Cut(t.ID, "/")
	root := b.tasks.find(rootID)
	if root == nil || root.Parent != "" || root.Order > t.Order || root.Namespace == t.Namespace {
		return
	}
	key, home, x := b.earlierAuthor(root)
	author, n := ledger.Author(key, home), b.namespaces.getOrEmpty(t.Namespace)
	switch {
	case key == "":
	case x != nil && slices.Contains(x.group, t.Namespace):
		b.steps.reopen(x, b.counters.Clock)
		x.trace.hasSent = true
	case t.Namespace == "", b.deployments.of(t.Namespace) != nil:
		b.markEscape(key)
	case !n.hasKept(t.Finished), b.findOrFree(n.Name, author) != nil:
	case b.Extend(author, n.Name):
		r := &ledger.Receipt{Key: author, Kind: ledger.Outside, Order: t.Order, At: t.Finished, HasRun: true}
		b.ledgerFor(n).Adopt(r, &ledger.Work{Lasts: t.link() != nil})
	default:
		b.markEscape(key)
	}
}

// adoptLoop gives a loop its receipts. It has kept none of its messages, so any could have left its group.
func (b *ledgers) adoptLoop(x *stepRecord) {
	key, isOpen := b.stepKey(x), b.steps.open[x.id] == x
	for position, name := range x.group {
		n := b.namespaces.getOrEmpty(name)
		if x.members[position]&memberReceipt != 0 || (x.round == 0 && x.members[position]&memberChanged == 0) {
			continue
		}
		if x.members[position]&memberChanged != 0 {
			x.members[position] |= memberReceipt
		}
		if !n.hasKept(x.active) || b.findOrFree(name, key) != nil {
			continue
		}
		x.members[position] |= memberReceipt
		_, _, importsFarm := b.namespaces.item(name, "i/farm")
		isMethod := callsMethod(name, "", x.task.Options)
		x.trace.escaped = x.trace.escaped || importsFarm || isMethod
		r := &ledger.Receipt{Key: key, Kind: ledger.Loop, Order: x.serial, At: x.active, Request: requestOf(x.id, x.task.Body, x.task.Options)}
		if !isOpen && b.tasks.find(x.partID(x.done, position)) == nil { // its command has printed no result since that part expired
			r.Rounds, r.HasRun = x.roundsAt(position), x.hasSucceeded()
		}
		l := b.ledgerFor(n)
		l.Adopt(r, &ledger.Work{Lasts: true})
		b.adoptMark(l, n, markOf(b.steps.marksIn(name), x))
	}
	if isOpen {
		b.steps.touch(x)
		return
	}
	b.saveRounds(x)
	b.rec.Put(closedStepPrefix+x.id, x.record())
}

// adoptMark passes on the variables that work without an ID has changed since a loop. m can be nil.
func (b *ledgers) adoptMark(l *ledger.Ledger, n *NamespaceRecord, m *loopMark) {
	if m == nil {
		return
	}
	spoil := func(key, task string, left contentSum) {
		if task != "" && group.LacksName(task) {
			change := ledger.Change{Name: key[len(variablePrefix):], Existed: true, Sums: func() (uint64, uint64) { return uint64(left), 0 }}
			l.ApplyOther(task, []ledger.Change{change}, n.Version)
		}
	}
	for _, v := range m.variables {
		spoil(v.key, v.culprit(), v.left)
	}
	for _, v := range m.others {
		if !v.isNew() {
			spoil(v.key, v.task, v.left)
		}
	}
}

// adoptChanges passes on the names that work without an ID has changed since the newest receipt of a namespace,
// as far as its history shows them. A loop has its mark for that.
func (b *ledgers) adoptChanges(n *NamespaceRecord) {
	l := b.Of(n.Name)
	newest := l.Newest()
	if newest == nil || !newest.IsAdopted() || newest.Kind == ledger.Loop {
		return
	}
	var keys []string
	left, culprits := map[string]Item{}, map[string]string{} // by the keys of items
	for _, v := range b.namespaces.history(n.Name) {
		if v.Made <= newest.At {
			break
		}
		for _, it := range b.namespaces.undoOf(n.Name, v.Number).previous {
			left[it.Key] = it
			if group.LacksName(v.Task) && culprits[it.Key] == "" {
				keys, culprits[it.Key] = append(keys, it.Key), v.Task
			}
		}
	}
	for _, key := range keys {
		name, _ := nameIn(key)
		before := left[key]
		now, _, _ := b.namespaces.item(n.Name, key)
		hasExisted := before.Value != nil || before.Manifest != nil
		if name != "" && hasExisted && !before.same(&now) {
			change := ledger.Change{Name: name, Existed: true, Sums: func() (uint64, uint64) { return uint64(sumOf(&before)), 0 }}
			l.ApplyOther(culprits[key], []ledger.Change{change}, n.Version)
		}
	}
}
