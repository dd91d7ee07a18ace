package namespaces

import (
	"farm/internal/base/wire"
	"farm/internal/chunk"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A transaction commits only if the namespaces that it has read are unchanged. The version alone
// cannot show that: a namespace that is removed at version 3, and created again, soon has a version
// 3 with other content. So a content version also has the time of the last change.

// ContentVersion returns the version of the current content of a namespace.
func (s *Store) ContentVersion(name string) record.ContentVersion {
	if n := s.byName[name]; n != nil && n.Exists() {
		return record.ContentVersion{Namespace: name, Version: n.Version, Changed: n.Changed}
	}
	return record.ContentVersion{Namespace: name}
}

// Conflict returns a namespace that keeps a transaction from committing, or "". A written namespace
// does so if another task is first in its queue, and a read one if it has changed.
func (s *Store) Conflict(t *record.Task, a *record.Access) string {
	for i := range a.Writes {
		w := &a.Writes[i]
		if first := s.Head(w.Namespace); first != nil && first != t {
			return w.Namespace
		}
	}
	return s.Outdated(a.Reads)
}

// Outdated returns the first namespace that has changed since it was read, or "".
func (s *Store) Outdated(reads []record.ContentVersion) string {
	for _, r := range reads {
		if s.ContentVersion(r.Namespace) != r {
			return r.Namespace
		}
	}
	return ""
}

// CompleteContentVersions adds the times of the last changes to the reads of a transaction that was
// assigned in advance. Its worker knows the versions that the earlier transactions make, but not
// the times of their commits.
func (s *Store) CompleteContentVersions(t *record.Task, a *record.Access) {
	if a == nil {
		return
	}
	for i, r := range a.Reads {
		if now := s.ContentVersion(r.Namespace); now.Version == r.Version && t.Uses(r.Namespace) {
			a.Reads[i] = now
		}
	}
}

// CompleteBasis combines the basis of a checkpoint, which identifies what its attempt has read,
// with the content versions of the task's namespaces. The worker cannot do that for a transaction
// that it has got in advance. For any other transaction the worker computes the same result itself,
// so both kinds of attempt find the same checkpoints.
func (s *Store) CompleteBasis(t *record.Task, basis []byte) []byte {
	var b []byte
	for _, name := range t.Namespaces() {
		r := s.ContentVersion(name)
		b = wire.AppendUint(wire.AppendUint(wire.AppendString(b, name), r.Version), uint64(r.Changed))
	}
	sum := chunk.HashOf(append(b, basis...))
	return sum[:]
}

// ContentVersionsOf returns a hash of the content versions of a task's namespaces, or "" if it has
// none. A lost attempt can be resumed only while that hash stays the same.
func (s *Store) ContentVersionsOf(t *record.Task) string {
	if t.Namespace == "" && !t.IsTransaction() {
		return ""
	}
	return string(s.CompleteBasis(t, nil))
}

// droppedKey is the record with the greatest Namespace.Changed of a namespace that was dropped
// while the clock stood still. Later changes get a greater value, so that no content version occurs
// twice.
const droppedKey = "X"

// retireContentVersion keeps the content version of a namespace that is about to be cleared from
// occurring again.
func (s *Store) retireContentVersion(n *record.Namespace, now int64, level uint64) {
	if level >= since.Transactions && n.Changed >= s.changeTime(now) {
		s.dropped = n.Changed
		s.rec.Put(droppedKey, wire.AppendInt([]byte{record.RecordVersion}, s.dropped))
	}
}

// changeTime returns the value of Namespace.Changed for a change that happens now.
func (s *Store) changeTime(now int64) int64 {
	if s.dropped == 0 {
		return now
	}
	return max(now, s.dropped+1)
}

func (s *Store) loadDropped(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "drop record", Got: v, Want: record.RecordVersion}
	}
	s.dropped = r.Int()
	return r.Done()
}
