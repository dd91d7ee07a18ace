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

// Item returns an item of a namespace and the version that last changed it.
func (s *Store) Item(ns, key string) (it record.Item, version uint64, there bool) {
	rec := s.rec.Get(ItemKey(ns, key))
	if rec == nil {
		return it, 0, false
	}
	it, version = ReadItem(rec)
	it.Key = key
	return it, version, true
}

// EachItem calls fn for the items of a namespace that changed after version since, by key.
func (s *Store) EachItem(ns string, since uint64, fn func(it record.Item, version uint64)) {
	prefix := ItemKey(ns, "")
	s.rec.Scan(prefix, "", func(k string, rec []byte) bool {
		if it, v := ReadItem(rec); v > since {
			it.Key = k[len(prefix):]
			fn(it, v)
		}
		return true
	})
}

// FirstKey returns the key that sorts first among the items of a namespace, or "" if it has none.
func (s *Store) FirstKey(ns string) (key string) {
	prefix := ItemKey(ns, "")
	s.rec.Scan(prefix, "", func(k string, _ []byte) bool {
		key = k[len(prefix):]
		return false
	})
	return key
}

// ItemKey returns the key of the record of an item. With an empty item, it returns the prefix of
// all items of a namespace.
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

// JoinChunks returns the complete value of an item.
func (s *Store) JoinChunks(it *record.Item) []byte {
	if it.Manifest == nil {
		return it.Value
	}
	b, err := chunk.Join(*it.Manifest, it.Manifest.Size, s.chunks.ReadAnywhere)
	if err != nil {
		panic("scheduler: item " + it.Key + ": " + err.Error())
	}
	return b
}

// HasPrefix reports whether the value of an item begins with the given bytes. For a value in
// chunks, it reads only the first chunk. The leader never puts the first chunk of a variable into a
// file, so every node can read it.
func (s *Store) HasPrefix(it *record.Item, with []byte) bool {
	if it.Manifest == nil {
		return bytes.HasPrefix(it.Value, with)
	}
	return bytes.HasPrefix(s.chunks.Read(it.Manifest.Chunks[0]), with)
}

// ImportsOf returns the namespaces that the code in a namespace can use. The item of an import has
// a byte for its format, and then the path.
func (s *Store) ImportsOf(namespace string) (names []string) {
	// The keys of imports begin with "i/", and the import path of a namespace with "ns/".
	s.rec.Scan(ItemKey(namespace, "i/"), "", func(_ string, record []byte) bool {
		it, _ := ReadItem(record)
		r := wire.NewReader(s.JoinChunks(&it))
		r.Byte()
		if name, isNamespace := strings.CutPrefix(r.String(), "ns/"); isNamespace {
			names = append(names, name)
		}
		return true
	})
	return names
}

// NamesOf returns the variables and declarations of a namespace.
func (s *Store) NamesOf(n *record.Namespace) (list []string) {
	if n.Items == 0 {
		return nil
	}
	prefix := ItemKey(n.Name, "")
	s.rec.Scan(prefix, "", func(key string, _ []byte) bool {
		if name, _ := record.NameIn(key[len(prefix):]); name != "" {
			list = append(list, name)
		}
		return true
	})
	return list
}

// ChangesOf returns the variables and declarations to which a delta gives another content.
func (s *Store) ChangesOf(n *record.Namespace, c *record.Delta) (list []ledger.Change) {
	add := func(key string, now *record.Item) {
		name, isDeclaration := record.NameIn(key)
		if name == "" {
			return
		}
		var before *record.Item
		if it, _, exists := s.Item(n.Name, key); exists {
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

// ChangedVariables returns the variables that a delta would remove or give another value.
func (s *Store) ChangedVariables(namespace string, c *record.Delta) (changed []string) {
	for _, key := range c.Delete {
		if name, ok := strings.CutPrefix(key, record.VariablePrefix); ok {
			changed = append(changed, name)
		}
	}
	for i := range c.Put {
		it := &c.Put[i]
		name, ok := strings.CutPrefix(it.Key, record.VariablePrefix)
		if ok && !s.hasItem(namespace, it) {
			changed = append(changed, name)
		}
	}
	return changed
}

// hasItem reports whether a namespace has an item with exactly this value.
func (s *Store) hasItem(namespace string, it *record.Item) bool {
	old, _, there := s.Item(namespace, it.Key)
	if old.Manifest != nil && it.Manifest != nil {
		return slices.Equal(old.Manifest.Chunks, it.Manifest.Chunks)
	}
	return there && old.Manifest == it.Manifest && bytes.Equal(old.Value, it.Value)
}

// VariableUse returns the last changes of a variable by the folds of jobs. With them, a fold
// notices that another job has changed its total.
func (s *Store) VariableUse(namespace, variable string) record.VariableUse {
	b := s.rec.Get(variableUseKey(namespace, variable))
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

// PutVariableUse stores the value that VariableUse returns.
func (s *Store) PutVariableUse(namespace, variable string, u record.VariableUse) {
	b := []byte{record.RecordVersion}
	for _, c := range [...]record.JobChange{u.Newest, u.Reset} {
		b = wire.AppendUint(wire.AppendString(b, c.Job), c.Seq)
	}
	s.rec.Put(variableUseKey(namespace, variable), b)
}

func variableUseKey(namespace, variable string) string { return "fv/" + namespace + "/" + variable }

// variableUseKeys returns the keys that PutVariableUse has written for a namespace.
func (s *Store) variableUseKeys(namespace string, level uint64) (keys []string) {
	if level < since.GuardedFolds {
		return nil
	}
	s.rec.Scan(variableUseKey(namespace, ""), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	return keys
}
