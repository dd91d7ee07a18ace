package scheduler

import (
	"bytes"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/chunk"
)

// Item is one stored entry of a namespace. Only the engine of the namespace reads the bytes of
// Value.
type Item struct {
	Key      string
	Value    []byte
	Manifest *chunk.Manifest // manifest of a large value, instead of Value
}

func itemKey(ns, item string) string { return "i/" + ns + "/" + item }

// partsVersion is the format of records that refer to chunks: of items, namespaces and undo
// records.
const partsVersion = 2

// size returns the bytes of the item's value.
func (it *Item) size() uint64 {
	if it.Manifest != nil {
		return it.Manifest.Size
	}
	return uint64(len(it.Value))
}

// same reports whether two items have equal stored values.
func (it *Item) same(o *Item) bool {
	if it.Manifest == nil || o.Manifest == nil {
		return it.Manifest == nil && o.Manifest == nil && bytes.Equal(it.Value, o.Value)
	}
	return it.Manifest.Size == o.Manifest.Size && slices.Equal(it.Manifest.Chunks, o.Manifest.Chunks)
}

// record encodes an item that changed in a version.
func (it *Item) record(version uint64) []byte {
	if it.Manifest != nil {
		return it.Manifest.AppendTo(wire.AppendUint([]byte{partsVersion}, version))
	}
	return append(wire.AppendUint([]byte{recordVersion}, version), it.Value...)
}

// readItem decodes the record of an item, which does not contain the key. Value refers to rec,
// and is nil only for values in chunks.
func readItem(rec []byte) (it Item, version uint64) {
	r := wire.NewReader(rec)
	switch v := r.Byte(); v {
	case recordVersion:
		version = r.Uint()
		it.Value = r.Rest()
		if it.Value == nil {
			it.Value = []byte{}
		}
	case partsVersion:
		version = r.Uint()
		m := chunk.ReadManifest(r)
		it.Manifest = &m
		if r.Done() != nil {
			panic("scheduler: item record: " + r.Err().Error())
		}
	default:
		panic(&VersionError{"item record", v, partsVersion})
	}
	return it, version
}

// item returns an item of a namespace and the version that last changed it.
func (d *namespaceStore) item(ns, key string) (it Item, version uint64, there bool) {
	rec := d.rec.Get(itemKey(ns, key))
	if rec == nil {
		return it, 0, false
	}
	it, version = readItem(rec)
	it.Key = key
	return it, version, true
}

// hasPrefix reports whether the value of an item begins with the given bytes. For a value in
// chunks, it reads only the first chunk. The leader never puts that of a variable into a file.
func (d *namespaceStore) hasPrefix(it *Item, with []byte) bool {
	if it.Manifest == nil {
		return bytes.HasPrefix(it.Value, with)
	}
	return bytes.HasPrefix(d.chunks.read(it.Manifest.Chunks[0]), with)
}

// joinChunks returns the complete value of an item.
func (d *namespaceStore) joinChunks(it *Item) []byte {
	if it.Manifest == nil {
		return it.Value
	}
	b, err := chunk.Join(*it.Manifest, it.Manifest.Size, d.chunks.readAnywhere)
	if err != nil {
		panic("scheduler: item " + it.Key + ": " + err.Error())
	}
	return b
}

// eachItem calls fn for the items of a namespace that changed after version since, by key.
func (d *namespaceStore) eachItem(ns string, since uint64, fn func(it Item, version uint64)) {
	prefix := itemKey(ns, "")
	d.rec.Scan(prefix, "", func(k string, rec []byte) bool {
		if it, v := readItem(rec); v > since {
			it.Key = k[len(prefix):]
			fn(it, v)
		}
		return true
	})
}
