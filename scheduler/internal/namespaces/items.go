package namespaces

import (
	"bytes"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/internal/ledger"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// This file reads the items of a namespace, and compares deltas with them. Each item is one record.
// A large value is in chunks, and the record then has only its manifest.

// itemPrefix begins the key of an item's record. See ItemKey.
const itemPrefix = "i/"

// The engine of a namespace chooses the keys of its items, and a prefix tells their kind. See
// record.NameIn for variables and declarations.
const (
	importItemPrefix = "i/"       // an import; the match with itemPrefix has no meaning
	engineItem       = "h/engine" // the name of the engine
)

// Item returns an item of a namespace and the version that last changed it.
func (s *Store) Item(namespace, key string) (item record.Item, version uint64, exists bool) {
	rec := s.records.Get(ItemKey(namespace, key))
	if rec == nil {
		return item, 0, false
	}
	item, version = ReadItem(rec)
	item.Key = key
	return item, version, true
}

// EachItem calls fn for the items of a namespace whose last change is newer than afterVersion, in
// the order of their keys. With 0, it visits all items.
func (s *Store) EachItem(namespace string, afterVersion uint64, fn func(item record.Item, version uint64)) {
	prefix := ItemKey(namespace, "")
	s.records.Scan(prefix, "", func(key string, rec []byte) bool {
		if item, v := ReadItem(rec); v > afterVersion {
			item.Key = key[len(prefix):]
			fn(item, v)
		}
		return true
	})
}

// FirstKey returns the key that sorts first among the items of a namespace, or "" if it has none.
func (s *Store) FirstKey(namespace string) (key string) {
	prefix := ItemKey(namespace, "")
	s.records.Scan(prefix, "", func(recordKey string, _ []byte) bool {
		key = recordKey[len(prefix):]
		return false
	})
	return key
}

// ItemKey returns the key of the record of an item. With an empty item, it returns the prefix of
// all items of a namespace.
func ItemKey(namespace, item string) string { return itemPrefix + namespace + "/" + item }

// ReadItem decodes the record of an item, which does not contain the key. Value refers to rec,
// and is nil only for values in chunks.
func ReadItem(rec []byte) (item record.Item, version uint64) {
	r := wire.NewReader(rec)
	switch format := r.Byte(); format {
	case record.RecordVersion:
		version = r.Uint()
		item.Value = r.Rest()
		if item.Value == nil {
			item.Value = []byte{}
		}
	case record.PartsVersion: // the value is in chunks
		version = r.Uint()
		item.Manifest = new(chunk.ReadManifest(r))
		if r.Done() != nil {
			panic("scheduler: item record: " + r.Err().Error())
		}
	default:
		panic(&record.VersionError{What: "item record", Got: format, Want: record.PartsVersion})
	}
	return item, version
}

// JoinChunks returns the complete value of an item.
func (s *Store) JoinChunks(item *record.Item) []byte {
	if item.Manifest == nil {
		return item.Value
	}
	b, err := chunk.Join(*item.Manifest, item.Manifest.Size, s.chunks.ReadAnywhere)
	if err != nil {
		panic("scheduler: item " + item.Key + ": " + err.Error())
	}
	return b
}

// HasPrefix reports whether the value of an item begins with the given bytes. For a value in
// chunks, it reads only the first chunk. The leader never puts the first chunk of a variable into a
// file, so every node can read it.
func (s *Store) HasPrefix(item *record.Item, prefix []byte) bool {
	if item.Manifest == nil {
		return bytes.HasPrefix(item.Value, prefix)
	}
	return bytes.HasPrefix(s.chunks.Read(item.Manifest.Chunks[0]), prefix)
}

// ImportsOf returns the namespaces that the code in a namespace imports.
func (s *Store) ImportsOf(namespace string) (names []string) {
	s.records.Scan(ItemKey(namespace, importItemPrefix), "", func(_ string, encoded []byte) bool {
		item, _ := ReadItem(encoded)
		// The value has a byte for its format, and then the import path, such as "fmt" or
		// "ns/bank".
		r := wire.NewReader(s.JoinChunks(&item))
		r.Byte()
		if name, isNamespace := strings.CutPrefix(r.String(), "ns/"); isNamespace {
			names = append(names, name)
		}
		return true
	})
	return names
}

// NamesOf returns the variables and declarations of a namespace.
func (s *Store) NamesOf(ns *record.Namespace) (names []string) {
	if ns.Items == 0 {
		return nil
	}
	prefix := ItemKey(ns.Name, "")
	s.records.Scan(prefix, "", func(key string, _ []byte) bool {
		if name, _ := record.NameIn(key[len(prefix):]); name != "" {
			names = append(names, name)
		}
		return true
	})
	return names
}

// ChangesOf returns the variables and declarations to which a delta gives another content.
func (s *Store) ChangesOf(ns *record.Namespace, delta *record.Delta) (changes []ledger.Change) {
	add := func(key string, after *record.Item) {
		name, isDeclaration := record.NameIn(key)
		if name == "" {
			return
		}
		var before *record.Item
		if item, _, exists := s.Item(ns.Name, key); exists {
			before = &item
		}
		staysAbsent := before == nil && after == nil
		staysEqual := before != nil && after != nil && before.Same(after)
		if !staysAbsent && !staysEqual {
			// A checksum reads the whole value, so the ledger computes it only on demand.
			sums := func() (uint64, uint64) { return uint64(record.SumOf(before)), uint64(record.SumOf(after)) }
			changes = append(changes, ledger.Change{Name: name, Existed: before != nil, IsDeclaration: isDeclaration, Sums: sums})
		}
	}
	for _, key := range delta.Delete {
		add(key, nil)
	}
	for i := range delta.Put {
		add(delta.Put[i].Key, &delta.Put[i])
	}
	return changes
}

// ChangedVariables returns the variables that a delta would remove or give another value.
func (s *Store) ChangedVariables(namespace string, delta *record.Delta) (changed []string) {
	for _, key := range delta.Delete {
		if name, ok := strings.CutPrefix(key, record.VariablePrefix); ok {
			changed = append(changed, name)
		}
	}
	for i := range delta.Put {
		item := &delta.Put[i]
		name, ok := strings.CutPrefix(item.Key, record.VariablePrefix)
		if ok && !s.hasItem(namespace, item) {
			changed = append(changed, name)
		}
	}
	return changed
}

// hasItem reports whether a namespace has an item with exactly this value.
func (s *Store) hasItem(namespace string, item *record.Item) bool {
	old, _, exists := s.Item(namespace, item.Key)
	if old.Manifest != nil && item.Manifest != nil {
		return slices.Equal(old.Manifest.Chunks, item.Manifest.Chunks)
	}
	areBothWhole := old.Manifest == nil && item.Manifest == nil
	return exists && areBothWhole && bytes.Equal(old.Value, item.Value)
}

// VariableUse returns the last changes of a variable by the folds of jobs. A fold adds the results
// of a job up in a variable, and notices from these changes that another job has changed its total.
func (s *Store) VariableUse(namespace, variable string) record.VariableUse {
	b := s.records.Get(variableUseKey(namespace, variable))
	if b == nil {
		return record.VariableUse{}
	}
	r := wire.NewReader(b[1:]) // the first byte is the format
	use := record.VariableUse{
		Newest: record.JobChange{Job: r.String(), Seq: r.Uint()},
		Reset:  record.JobChange{Job: r.String(), Seq: r.Uint()},
	}
	if err := r.Done(); err != nil {
		panic("scheduler: the use of a variable by jobs: " + err.Error())
	}
	return use
}

// PutVariableUse stores the value that VariableUse returns.
func (s *Store) PutVariableUse(namespace, variable string, use record.VariableUse) {
	b := []byte{record.RecordVersion}
	for _, c := range [...]record.JobChange{use.Newest, use.Reset} {
		b = wire.AppendString(b, c.Job)
		b = wire.AppendUint(b, c.Seq)
	}
	s.records.Put(variableUseKey(namespace, variable), b)
}

func variableUseKey(namespace, variable string) string { return "fv/" + namespace + "/" + variable }

// variableUseKeys returns the keys that PutVariableUse has written for a namespace.
func (s *Store) variableUseKeys(namespace string, level uint64) (keys []string) {
	if level < since.GuardedFolds {
		return nil
	}
	s.records.Scan(variableUseKey(namespace, ""), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	return keys
}
