package namespaces

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// The undo log of a namespace has one entry for each of its last steps and loops, with the items as
// they were before that step. So a user can undo a step that has made more versions than the
// history keeps. The rules of steps decide when an entry begins, and the functions here store it.

// UndoLogOf returns a copy of the undo log, which is empty if there is no record. It panics if that
// is damaged.
func (s *Store) UndoLogOf(n *record.Namespace) *record.UndoLog {
	if !n.HasUndoLog {
		return &record.UndoLog{Namespace: n.Name}
	}
	l, err := decodeUndoLog(s.rec.Get(record.UndoLogPrefix + n.Name))
	if err != nil {
		panic("scheduler: trail record: " + err.Error())
	}
	return l
}

// PutUndoLog stores the undo log of a namespace.
func (s *Store) PutUndoLog(n *record.Namespace, l *record.UndoLog) {
	b := wire.AppendUint(wire.AppendString([]byte{record.RecordVersion}, n.Name), l.Since)
	b = wire.AppendUint(b, uint64(len(l.Steps)))
	for _, x := range l.Steps {
		b = wire.AppendUint(wire.AppendUint(b, x.Serial), x.Base)
		b = wire.AppendBool(wire.AppendUint(b, x.InChunks), x.Complete)
	}
	if slices.ContainsFunc(l.Steps, func(x record.UndoLogStep) bool { return x.IsRepair }) {
		for _, x := range l.Steps {
			b = wire.AppendBool(b, x.IsRepair)
		}
	}
	s.rec.Put(record.UndoLogPrefix+n.Name, b)
	n.HasUndoLog = true
}

func (s *Store) loadUndoLog(b []byte) error {
	l, err := decodeUndoLog(b)
	if err != nil {
		return err
	}
	n := s.Get(l.Namespace)
	if n == nil {
		return wire.ErrCorrupt
	}
	n.HasUndoLog = true
	return nil
}

func decodeUndoLog(b []byte) (*record.UndoLog, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "record of a namespace's steps", Got: v, Want: record.RecordVersion}
	}
	l := &record.UndoLog{Namespace: r.String(), Since: r.Uint()}
	for range r.Count() {
		l.Steps = append(l.Steps, record.UndoLogStep{Serial: r.Uint(), Base: r.Uint(), InChunks: r.Uint(), Complete: r.Bool()})
	}
	if len(r.Rest()) > 0 {
		for i := range l.Steps {
			l.Steps[i].IsRepair = r.Bool()
		}
	}
	return l, r.Done()
}

// OnlyImports reports whether a delta only adds imports, as `import "fmt"; fmt.Println(x)` does.
// Such a cell only inspects the namespace, and counts as no work. It joins the newest step, and is
// undone with it.
func (s *Store) OnlyImports(n *record.Namespace, c *record.Delta) bool {
	// The keys of imports begin with "i/". The item "h/engine" has the name of the namespace's
	// engine.
	isWork := func(it record.Item) bool { return !strings.HasPrefix(it.Key, "i/") && it.Key != "h/engine" }
	return len(c.Delete) == 0 && !slices.ContainsFunc(c.Put, isWork) && s.newItems(n, c) == uint64(len(c.Put))
}

// SaveItems saves those items of a delta that the newest step has not changed yet, and stores the
// undo log.
func (s *Store) SaveItems(l *record.UndoLog, n *record.Namespace, c *record.Delta) {
	if !l.Newest().Complete {
		return
	}
	saved := s.SavedItems(l, len(l.Steps)-1)
	if added := s.unsavedItems(n, c, saved); len(added) > 0 {
		s.AddSaved(l, n, saved, added)
	}
}

// unsavedItems returns the present state of the items that a delta changes and a sorted list lacks.
func (s *Store) unsavedItems(n *record.Namespace, c *record.Delta, saved []record.Item) (list []record.Item) {
	add := func(key string) {
		if record.HasItem(saved, key) {
			return
		}
		it, _, there := s.Item(n.Name, key)
		if !there {
			it = record.Item{Key: key}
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

// AddSaved adds items to the saved ones of the newest step, and stores the undo log.
func (s *Store) AddSaved(l *record.UndoLog, n *record.Namespace, saved, added []record.Item) {
	step := l.Newest()
	// Base is the version before the step. With 0 the step has created the namespace, and cannot be
	// undone.
	u := &Undo{Complete: step.Base > 0 && !s.skipsUndo}
	all := record.Delta{Put: slices.Concat(saved, added)}
	all.Sort()
	for _, it := range all.Put {
		u.AddPrevious(it)
	}
	step.Complete, step.InChunks = u.Complete, u.previousInChunks
	if u.Complete {
		for _, it := range added {
			s.chunks.Pin(it.Manifest)
		}
		s.rec.Put(l.SavedKey(step.Serial), u.Record())
		s.changedBytes += uint64(u.size)
		l.Steps[len(l.Steps)-1] = step
	} else {
		s.CutUndoLog(l, 0, len(l.Steps))
		// The newest step cannot be undone, so neither can the earlier ones. Only its entry stays.
		l.Steps = append(l.Steps, step)
	}
	for l.IsTooLong() {
		s.CutUndoLog(l, 0, 1)
	}
	s.PutUndoLog(n, l)
}

// ResavedBytes returns the size of the saved items that a delta may make SaveItems write again.
func (s *Store) ResavedBytes(n *record.Namespace, c *record.Delta) uint64 {
	if !n.HasUndoLog {
		return 0
	}
	l := s.UndoLogOf(n)
	b := s.rec.Get(l.SavedKey(l.Newest().Serial))
	if b == nil || len(s.unsavedItems(n, c, MustUndo(b).Previous)) == 0 {
		return 0
	}
	return uint64(len(b))
}

// SavedItems returns the items of an entry, sorted by key.
func (s *Store) SavedItems(l *record.UndoLog, at int) []record.Item {
	if b := s.rec.Get(l.SavedKey(l.Steps[at].Serial)); b != nil {
		return MustUndo(b).Previous
	}
	return nil
}

// ContentBefore returns the items that the entries from an index on have changed, as they were
// before.
func (s *Store) ContentBefore(l *record.UndoLog, from int) map[string]record.Item {
	items := map[string]record.Item{}
	for at := len(l.Steps) - 1; at >= from; at-- {
		for _, it := range s.SavedItems(l, at) {
			items[it.Key] = it
		}
	}
	return items
}

// CutUndoLog removes a range of steps with their saved items. The caller stores the undo log.
func (s *Store) CutUndoLog(l *record.UndoLog, from, to int) {
	for _, x := range l.Steps[from:to] {
		if x.InChunks > 0 {
			s.unpinPrevious(MustUndo(s.rec.Get(l.SavedKey(x.Serial))))
		}
		s.rec.Delete(l.SavedKey(x.Serial))
	}
	l.Steps = slices.Delete(l.Steps, from, to)
}

// RemoveUndoLog removes the undo log of a namespace with its saved items.
func (s *Store) RemoveUndoLog(n *record.Namespace) {
	if !n.HasUndoLog {
		return
	}
	l := s.UndoLogOf(n)
	s.CutUndoLog(l, 0, len(l.Steps))
	s.rec.Delete(record.UndoLogPrefix + n.Name)
	n.HasUndoLog = false
}
