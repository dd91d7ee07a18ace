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
	if ns := s.byName[name]; ns != nil && ns.Exists() {
		return record.ContentVersion{Namespace: name, Version: ns.Version, Changed: ns.Changed}
	}
	return record.ContentVersion{Namespace: name}
}

// Conflict returns a namespace that keeps a transaction from committing, or "". A written namespace
// conflicts if another task is first in its queue, and a read namespace conflicts if it has
// changed.
func (s *Store) Conflict(t *record.Task, a *record.Access) string {
	for i := range a.Writes {
		write := &a.Writes[i]
		if first := s.Head(write.Namespace); first != nil && first != t {
			return write.Namespace
		}
	}
	return s.Outdated(a.Reads)
}

// Outdated returns the first namespace that has changed since it was read, or "".
func (s *Store) Outdated(reads []record.ContentVersion) string {
	for _, read := range reads {
		if s.ContentVersion(read.Namespace) != read {
			return read.Namespace
		}
	}
	return ""
}

// CompleteContentVersions adds the times of the last changes to the reads of a transaction that was
// assigned in advance, while earlier transactions still ran on the same worker. That worker knows
// the versions that the earlier transactions make, but not the times of their commits.
func (s *Store) CompleteContentVersions(task *record.Task, access *record.Access) {
	if access == nil {
		return
	}
	for i, read := range access.Reads {
		current := s.ContentVersion(read.Namespace)
		if current.Version == read.Version && task.Uses(read.Namespace) {
			access.Reads[i] = current
		}
	}
}

// CompleteBasis returns a hash of the content versions of a task's namespaces, and of the basis of
// a checkpoint. The basis identifies what an attempt had read when it saved the checkpoint.
//
// The worker of a transaction normally computes this hash itself. It cannot if the transaction was
// assigned in advance. Both compute the same bytes, so both kinds of attempt find the same
// checkpoints.
func (s *Store) CompleteBasis(task *record.Task, basis []byte) []byte {
	var b []byte
	for _, name := range task.Namespaces() {
		content := s.ContentVersion(name)
		b = wire.AppendString(b, name)
		b = wire.AppendUint(b, content.Version)
		b = wire.AppendUint(b, uint64(content.Changed))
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

// droppedKey is the key of the record with Store.lastDropTime. A namespace can be changed, removed
// and created again at one log time, and its content version would then repeat. So the store
// remembers the Namespace.Changed of such a removed namespace, and all later changes get a greater
// value.
const droppedKey = "X"

// retireContentVersion keeps the content version of a namespace that is about to be cleared from
// occurring again.
func (s *Store) retireContentVersion(ns *record.Namespace, now int64, level uint64) {
	if level >= since.Transactions && ns.Changed >= s.changeTime(now) {
		s.lastDropTime = ns.Changed
		s.records.Put(droppedKey, wire.AppendInt([]byte{record.RecordVersion}, s.lastDropTime))
	}
}

// changeTime returns the value of Namespace.Changed for a change that happens now.
func (s *Store) changeTime(now int64) int64 {
	if s.lastDropTime == 0 {
		return now
	}
	return max(now, s.lastDropTime+1)
}

func (s *Store) loadDropped(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "drop record", Got: v, Want: record.RecordVersion}
	}
	s.lastDropTime = r.Int()
	return r.Done()
}
