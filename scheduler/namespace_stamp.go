package scheduler

import "farm/internal/base/wire"

// Stamp identifies one content of a namespace. The version alone does not, because it begins again
// after a Drop. Both numbers are 0 if the namespace does not exist.
type Stamp struct {
	Namespace string
	Version   uint64
	Changed   int64 // NamespaceRecord.Changed
}

// stamp returns the stamp of the current content of a namespace.
func (d *namespaceStore) stamp(name string) Stamp {
	if n := d.byName[name]; n != nil && n.Exists() {
		return Stamp{name, n.Version, n.Changed}
	}
	return Stamp{Namespace: name}
}

// droppedKey is the record with the greatest NamespaceRecord.Changed of a namespace that was dropped
// while the clock stood still. Later changes get a greater value, so that no stamp occurs twice.
const droppedKey = "X"

// retireStamp keeps the stamp of a namespace that is about to be cleared from occurring again.
func (d *namespaceStore) retireStamp(n *NamespaceRecord, now int64, level uint64) {
	if level >= Transactions && n.Changed >= d.changeTime(now) {
		d.dropped = n.Changed
		d.rec.Put(droppedKey, wire.AppendInt([]byte{recordVersion}, d.dropped))
	}
}

func (d *namespaceStore) loadDropped(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"drop record", v, recordVersion}
	}
	d.dropped = r.Int()
	return r.Done()
}

// changeTime returns the value of NamespaceRecord.Changed for a change that happens now.
func (d *namespaceStore) changeTime(now int64) int64 {
	if d.dropped == 0 {
		return now
	}
	return max(now, d.dropped+1)
}

// outdated returns the first namespace that has changed since it was read, or "".
func (d *namespaceStore) outdated(reads []Stamp) string {
	for _, r := range reads {
		if d.stamp(r.Namespace) != r {
			return r.Namespace
		}
	}
	return ""
}
