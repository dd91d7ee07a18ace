package apiconv

import (
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/internal/work/nsimport"
	"farm/scheduler"
	"farm/scheduler/record"
)

// sharingOf returns the namespaces that a cell imports, or nil. Only assignments count as writes.
func sharingOf(source string) *record.Sharing {
	specs := nsimport.ListWithWrites(source)
	if len(specs) == 0 {
		return nil
	}
	written := map[string]bool{}
	for _, im := range specs {
		written[im.Namespace] = written[im.Namespace] || im.Written
	}
	x := &record.Sharing{}
	for _, name := range slices.Sorted(maps.Keys(written)) {
		x.Imports = append(x.Imports, record.Import{Name: name, Written: written[name]})
	}
	return x
}

// ImportsOf returns the namespaces that a submission imports.
func ImportsOf(s *api.Submit) []string {
	return (&record.TaskOptions{Sharing: sharingOf(s.GetWork().GetSource())}).ImportNames()
}

// ContentVersion returns the version of the current content of a namespace.
func ContentVersion(s *scheduler.State, name string) *api.Stamp {
	x := s.ContentVersion(name)
	return &api.Stamp{Namespace: name, Version: x.Version, Changed: uint64(x.Changed)}
}

// ContentVersions converts content versions for the scheduler.
func ContentVersions(list []*api.Stamp) []record.ContentVersion {
	out := make([]record.ContentVersion, len(list))
	for i, x := range list {
		out[i] = record.ContentVersion{Namespace: x.GetNamespace(), Version: x.GetVersion(), Changed: int64(x.GetChanged())}
	}
	return out
}

// Access converts the reads and writes of a transaction. A node must have turned its sets into
// writes.
func Access(a *api.Access) (*record.Access, error) {
	if len(a.Sets) > 0 {
		return nil, errors.New("this farm has no namespaces")
	}
	out := &record.Access{Reads: ContentVersions(a.Reads)}
	for _, w := range a.Writes {
		d, err := Delta(w.GetPut(), w.GetDelete())
		if err != nil {
			return nil, err
		}
		out.Writes = append(out.Writes, record.Write{Namespace: w.GetNamespace(), Delta: d, Drop: w.GetDrop()})
	}
	return out, nil
}

// Delta converts the changed and the removed items of a namespace.
func Delta(put []*api.Item, removed []string) (record.Delta, error) {
	d := record.Delta{Delete: removed}
	for _, it := range put {
		m, err := transfer.DecodeManifest(it.Parts)
		if err != nil {
			return d, err
		}
		d.Put = append(d.Put, record.Item{Key: it.Key, Value: it.Value, Manifest: m})
	}
	return d, nil
}

// Condition converts the condition of a report, which can be nil.
func Condition(c *api.Condition) record.Condition {
	return record.Condition{Guard: c.GetGuard(), GuardIn: c.GetGuardIn(), Channel: c.GetChannel(), Closes: c.GetCloses(), Room: c.GetRoom(), Sent: c.GetSent()}
}

// readAtField is the number of api.Work.ReadAt.
const readAtField = 262

// ReadAt returns the pinned log index at which a task reads its imports, or 0. The task can be nil.
// The leader asks twice for each transaction while it locks the state, so ReadAt skips the other
// fields.
func ReadAt(t *record.Task) (index uint64) {
	if t == nil || t.Kind != record.Run || !t.IsTransaction() {
		return 0
	}
	for b := t.ReadBody(); len(b) > 0; {
		field, kind, n := protowire.ConsumeField(b)
		if n < 0 {
			return 0
		}
		if field == readAtField && kind == protowire.VarintType {
			_, _, tag := protowire.ConsumeTag(b)
			index, _ = protowire.ConsumeVarint(b[tag:])
		}
		b = b[n:]
	}
	return index
}
