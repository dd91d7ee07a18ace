package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// Write is the change of one namespace in a transaction.
type Write struct {
	Namespace string
	Delta     Delta // without conditions
	// Drop removes the namespace first, so a Delta that is not empty begins a new one. It needs the level RemovingCommits.
	Drop bool
}

// Access lists the reads and writes of a transaction. It needs the level Transactions.
type Access struct {
	Reads  []Stamp
	Writes []Write // sorted by namespace
}

// AppendTo appends the encoded access. That is also the Body of a Commit task.
func (a *Access) AppendTo(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(a.Reads)))
	for _, r := range a.Reads {
		b = wire.AppendInt(wire.AppendUint(wire.AppendString(b, r.Namespace), r.Version), r.Changed)
	}
	b = wire.AppendUint(b, uint64(len(a.Writes)))
	for i := range a.Writes {
		w := &a.Writes[i]
		b = w.Delta.appendParts(w.Delta.append(wire.AppendString(b, w.Namespace)))
	}
	if a.drops() {
		b = append(b, cmdDrops)
		for i := range a.Writes {
			b = wire.AppendBool(b, a.Writes[i].Drop)
		}
	}
	return b
}

// drops reports whether the transaction removes a namespace.
func (a *Access) drops() bool {
	return slices.ContainsFunc(a.Writes, func(w Write) bool { return w.Drop })
}

// onlyDrops reports whether the write removes its namespace and begins no new one.
func (w *Write) onlyDrops() bool { return w.Drop && w.Delta.Empty() }

func readAccess(r *wire.Reader) *Access {
	a := &Access{}
	for range r.Count() {
		a.Reads = append(a.Reads, Stamp{r.String(), r.Uint(), r.Int()})
	}
	for range r.Count() {
		w := Write{Namespace: r.String(), Delta: readChange(r)}
		w.Delta.readParts(r)
		a.Writes = append(a.Writes, w)
	}
	if rest := r.Rest(); len(rest) > 0 && rest[0] == cmdDrops {
		r.Byte()
		for i := range a.Writes {
			a.Writes[i].Drop = r.Bool()
		}
	}
	return a
}

// decodeAccessed decodes an Access and the Complete to which it belongs.
func decodeAccessed(r *wire.Reader) (Command, error) {
	a, t := readAccess(r), r.Byte()
	c, err := readComplete(t, r)
	if err != nil {
		return nil, err
	}
	c.Access = a
	return c, r.Err()
}

// CommitTask returns the submission of a task that applies the writes if the reads are current.
func (a *Access) CommitTask(id string) *Submit {
	var t TaskRecord
	t.addImports(a)
	return &Submit{ID: id, Kind: Commit, Body: a.AppendTo(nil), Options: t.Options}
}

// newNames returns the namespaces of the access that a task does not use yet.
func (a *Access) newNames(t *TaskRecord) (names []string) {
	add := func(name string) {
		if name == "" || !t.uses(name) {
			names = append(names, name)
		}
	}
	for _, r := range a.Reads {
		add(r.Namespace)
	}
	for i := range a.Writes {
		add(a.Writes[i].Namespace)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// accessAllowed checks that a task may use the namespaces of an access, and that the writes are valid.
func (s *State) accessAllowed(t *TaskRecord, a *Access) Result {
	if a.drops() && s.Level < RemovingCommits {
		return malformedTransaction() // as for earlier releases, which cannot read it
	}
	names := a.newNames(t)
	if n := len(t.Options.imports()) + len(names); n > MaxImports {
		return tooManyImports(n)
	}
	for _, name := range names {
		if !ValidName(name) {
			return refuse(Invalid, "the task uses %q, which is not a valid name of a namespace", name)
		}
		if r := s.PermitsNamespace(t.By, name); r.Code != OK {
			return r
		}
	}
	size, total := 0, uint64(0)
	for i := range a.Writes {
		w := &a.Writes[i]
		if i > 0 && a.Writes[i-1].Namespace >= w.Namespace {
			return refuse(Invalid, "the changed namespaces are not sorted")
		}
		if r := w.Delta.check(maxTransactionBytes, s.Level); r.Code != OK {
			return r
		}
		size, total = size+w.Delta.Size(), total+w.Delta.Total()
	}
	if size > MaxChangeBytes || total > maxTransactionBytes {
		return refuse(Limit, "the transaction changes %d bytes, of which %d are in small values; the limits are %d and %d", total, size, maxTransactionBytes, MaxChangeBytes)
	}
	return s.removalsFit(a)
}

func malformedTransaction() Result { return refuse(Invalid, "the transaction is malformed") }

// conflict returns a namespace that keeps a task from committing, or "". A task can write to a
// namespace without a place in its line if the line is empty.
func (d *namespaceStore) conflict(t *TaskRecord, a *Access) string {
	for i := range a.Writes {
		w := &a.Writes[i]
		if first := d.head(w.Namespace); first != nil && first != t {
			return w.Namespace
		}
	}
	return d.outdated(a.Reads)
}

// writesFit checks that the state has room for the writes, and has their chunks.
func (d *namespaceStore) writesFit(a *Access, level uint64) Result {
	count := len(d.byName)
	for i := range a.Writes {
		w := &a.Writes[i]
		if w.onlyDrops() {
			continue
		}
		if d.byName[w.Namespace] == nil {
			count++
		}
		n := d.getOrEmpty(w.Namespace)
		if !n.Exists() && count > maxNamespaces(level) {
			return refuse(Limit, "there are %d namespaces, which is the limit", maxNamespaces(level))
		}
		if w.Drop {
			n = &NamespaceRecord{} // none of the present items counts
		}
		if r := firstRefusal(d.changeFits(n, &w.Delta), d.chunks.deltaExists(&w.Delta)); r.Code != OK {
			return r
		}
	}
	return Result{Code: OK}
}

// applyWrites applies the writes of a task that is about to succeed.
func (s *State) applyWrites(t *TaskRecord, a *Access) {
	s.namespaces.skipsUndo = !s.historyFits(t, a)
	for i := range a.Writes {
		w := &a.Writes[i]
		if w.Drop {
			s.dropInCommit(t, w.Namespace)
			s.remarkOnRemoval(t, w.Namespace)
		}
		if !w.Delta.Empty() {
			s.change(s.namespaces.open(w.Namespace, s.Clock), t, &w.Delta)
		}
	}
	s.namespaces.skipsUndo = false
	t.addImports(a)
}

// dropInCommit removes a namespace for a transaction. conflict has checked that no other task is first in its line, so
// none runs there. The tasks that wait in the line continue in an empty namespace, as after a task of the kind Drop.
func (s *State) dropInCommit(t *TaskRecord, name string) {
	s.endOwnWork(name, t)
	n := s.namespaces.get(name)
	if n == nil || !n.Exists() {
		return
	}
	s.clearNamespace(n, t)
	n.Created = s.Clock // of the next namespace with this name, if the record stays
	s.removeIfUnused(n)
	s.access.auditDrop(t, name, s.moment())
}

// auditDrop adds the event for a namespace that a transaction has removed. The command can have another token than the task.
func (a *accessControl) auditDrop(t *TaskRecord, name string, at moment) {
	if a.trust.Stage != StageOpen {
		a.auditLog.add(userEvents, AuditEvent{Time: at.today, By: t.By, Action: "namespace." + auditedKinds[Drop], Object: name, Detail: "task " + t.ID})
	}
}

// commitGrows reports whether the Body of a Commit can add data. It cannot if it only removes namespaces.
func commitGrows(body []byte, level uint64) bool {
	a := readAccess(wire.NewReader(body))
	if level < RemovingCommits || !a.drops() {
		return true
	}
	return slices.ContainsFunc(a.Writes, func(w Write) bool { return !w.onlyDrops() })
}

// commit carries out a task of the kind Commit.
func (s *State) commit(t *TaskRecord) Result {
	r := wire.NewReader(t.Body)
	a := readAccess(r)
	if r.Done() != nil {
		return malformedTransaction()
	}
	if r := s.accessAllowed(t, a); r.Code != OK {
		return r
	}
	if name := s.conflict(t, a); name != "" {
		return refuse(Conflict, "namespace %s was changed meanwhile", name)
	}
	if r := s.namespaces.writesFit(a, s.Level); r.Code != OK {
		return r
	}
	s.applyWrites(t, a)
	return Result{Code: OK}
}
