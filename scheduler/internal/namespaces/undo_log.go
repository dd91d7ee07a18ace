package namespaces

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

// The undo log of a namespace has one entry for each of its last steps and loops, with the items as
// they were before that step. So a user can undo a step that has made more versions than the
// history keeps. Package loops decides when an entry begins, and the functions here store it. One
// record lists the entries, and each entry has a further record with its saved items, in the
// encoding of [Undo].

// UndoLogOf returns a copy of the undo log, which is empty if there is no record. It panics if the
// record is damaged.
func (s *Store) UndoLogOf(ns *record.Namespace) *record.UndoLog {
	if !ns.HasUndoLog {
		return &record.UndoLog{Namespace: ns.Name}
	}
	log, err := decodeUndoLog(s.records.Get(record.UndoLogPrefix + ns.Name))
	if err != nil {
		panic("scheduler: trail record: " + err.Error())
	}
	return log
}

// PutUndoLog stores the undo log of a namespace.
func (s *Store) PutUndoLog(ns *record.Namespace, log *record.UndoLog) {
	b := wire.AppendString([]byte{record.RecordVersion}, ns.Name)
	b = wire.AppendUint(b, log.Since)
	b = wire.AppendUint(b, uint64(len(log.Steps)))
	for _, entry := range log.Steps {
		b = wire.AppendUint(b, entry.Serial)
		b = wire.AppendUint(b, entry.Base)
		b = wire.AppendUint(b, entry.InChunks)
		b = wire.AppendBool(b, entry.Complete)
	}
	// An entry can be the user's repair of a failed loop. Without one, the record omits these
	// flags.
	if slices.ContainsFunc(log.Steps, func(entry record.UndoLogStep) bool { return entry.IsRepair }) {
		for _, entry := range log.Steps {
			b = wire.AppendBool(b, entry.IsRepair)
		}
	}
	s.records.Put(record.UndoLogPrefix+ns.Name, b)
	ns.HasUndoLog = true
}

// loadUndoLog checks a record during Load, and sets HasUndoLog in its namespace.
func (s *Store) loadUndoLog(b []byte) error {
	log, err := decodeUndoLog(b)
	if err != nil {
		return err
	}
	ns := s.Get(log.Namespace)
	if ns == nil {
		return wire.ErrCorrupt
	}
	ns.HasUndoLog = true
	return nil
}

func decodeUndoLog(b []byte) (*record.UndoLog, error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return nil, &record.VersionError{What: "record of a namespace's steps", Got: v, Want: record.RecordVersion}
	}
	log := &record.UndoLog{Namespace: r.String(), Since: r.Uint()}
	for range r.Count() {
		log.Steps = append(log.Steps, record.UndoLogStep{Serial: r.Uint(), Base: r.Uint(), InChunks: r.Uint(), Complete: r.Bool()})
	}
	if len(r.Rest()) > 0 {
		for i := range log.Steps {
			log.Steps[i].IsRepair = r.Bool()
		}
	}
	return log, r.Done()
}

// OnlyImports reports whether a delta only adds imports, as `import "fmt"; fmt.Println(x)` does.
// Such a cell only inspects the namespace, and counts as no work. It joins the newest step, and is
// undone with it.
func (s *Store) OnlyImports(ns *record.Namespace, delta *record.Delta) bool {
	isWork := func(item record.Item) bool {
		return !strings.HasPrefix(item.Key, importItemPrefix) && item.Key != engineItem
	}
	if len(delta.Delete) > 0 || slices.ContainsFunc(delta.Put, isWork) {
		return false
	}
	return s.countNewItems(ns, delta) == uint64(len(delta.Put))
}

// SaveItems saves the present state of the items that a delta is about to change, unless the newest
// step has saved them already. If it saves an item, it also stores the undo log.
func (s *Store) SaveItems(log *record.UndoLog, ns *record.Namespace, delta *record.Delta) {
	if !log.Newest().Complete {
		return
	}
	saved := s.SavedItems(log, len(log.Steps)-1)
	if added := s.unsavedItems(ns, delta, saved); len(added) > 0 {
		s.AddSaved(log, ns, saved, added)
	}
}

// unsavedItems returns the present state of the items that a delta changes, without those in the
// sorted list saved. An item that does not exist gets only its key.
func (s *Store) unsavedItems(ns *record.Namespace, delta *record.Delta, saved []record.Item) (unsaved []record.Item) {
	add := func(key string) {
		if record.HasItem(saved, key) {
			return
		}
		item, _, exists := s.Item(ns.Name, key)
		if !exists {
			item = record.Item{Key: key}
		}
		unsaved = append(unsaved, item)
	}
	for _, key := range delta.Delete {
		add(key)
	}
	for i := range delta.Put {
		add(delta.Put[i].Key)
	}
	return unsaved
}

// AddSaved adds items to the saved items of the newest step, and stores the undo log.
func (s *Store) AddSaved(log *record.UndoLog, ns *record.Namespace, saved, added []record.Item) {
	entry := log.Newest()
	// Base is the version before the step. A step that has created the namespace cannot be undone.
	existedBefore := entry.Base > 0
	undo := &Undo{Complete: existedBefore && !s.skipsUndo}
	all := record.Delta{Put: slices.Concat(saved, added)}
	all.Sort()
	for _, item := range all.Put {
		undo.AddPrevious(item) // clears Complete if the items are too large
	}
	entry.Complete, entry.InChunks = undo.Complete, undo.previousInChunks
	if undo.Complete {
		for _, item := range added {
			s.chunks.Pin(item.Manifest)
		}
		s.records.Put(log.SavedKey(entry.Serial), undo.Record())
		s.changedBytes += uint64(undo.size)
		log.Steps[len(log.Steps)-1] = entry
	} else {
		// The newest step cannot be undone, so neither can the earlier ones. Only its entry stays.
		s.CutUndoLog(log, 0, len(log.Steps))
		log.Steps = append(log.Steps, entry)
	}
	for log.IsTooLong() {
		s.CutUndoLog(log, 0, 1)
	}
	s.PutUndoLog(ns, log)
}

// ResavedBytes returns the size of the saved items that SaveItems would write again for a delta.
// One further item makes it rewrite the whole record of the newest step.
func (s *Store) ResavedBytes(ns *record.Namespace, delta *record.Delta) uint64 {
	if !ns.HasUndoLog {
		return 0
	}
	log := s.UndoLogOf(ns)
	b := s.records.Get(log.SavedKey(log.Newest().Serial))
	if b == nil || len(s.unsavedItems(ns, delta, MustDecodeUndo(b).Previous)) == 0 {
		return 0
	}
	return uint64(len(b))
}

// SavedItems returns the saved items of the entry at an index, sorted by key.
func (s *Store) SavedItems(log *record.UndoLog, index int) []record.Item {
	if b := s.records.Get(log.SavedKey(log.Steps[index].Serial)); b != nil {
		return MustDecodeUndo(b).Previous
	}
	return nil
}

// ContentBefore returns the items that an entry and all later entries have changed, as they were
// before that entry. from is its index.
func (s *Store) ContentBefore(log *record.UndoLog, from int) map[string]record.Item {
	items := map[string]record.Item{}
	for i := len(log.Steps) - 1; i >= from; i-- {
		for _, item := range s.SavedItems(log, i) {
			items[item.Key] = item
		}
	}
	return items
}

// CutUndoLog removes the entries log.Steps[from:to] with their saved items. The caller stores the
// undo log.
func (s *Store) CutUndoLog(log *record.UndoLog, from, to int) {
	for _, entry := range log.Steps[from:to] {
		if entry.InChunks > 0 {
			s.unpinPrevious(MustDecodeUndo(s.records.Get(log.SavedKey(entry.Serial))))
		}
		s.records.Delete(log.SavedKey(entry.Serial))
	}
	log.Steps = slices.Delete(log.Steps, from, to)
}

// RemoveUndoLog removes the undo log of a namespace with its saved items.
func (s *Store) RemoveUndoLog(ns *record.Namespace) {
	if !ns.HasUndoLog {
		return
	}
	log := s.UndoLogOf(ns)
	s.CutUndoLog(log, 0, len(log.Steps))
	s.records.Delete(record.UndoLogPrefix + ns.Name)
	ns.HasUndoLog = false
}
