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

// A transaction is a task that reads or writes other namespaces than its own, such as a cell that
// imports them. Its report has the content version of each namespace that it has read, which the
// API calls a stamp, and a delta for each namespace that it writes. This file converts these
// messages.

// sharingOf returns the namespaces that the source of a cell imports, or nil. An import is marked
// as written if the source assigns to one of its variables.
func sharingOf(source string) *record.Sharing {
	specs := nsimport.ListWithWrites(source)
	if len(specs) == 0 {
		return nil
	}
	written := map[string]bool{}
	for _, spec := range specs {
		written[spec.Namespace] = written[spec.Namespace] || spec.Written
	}
	sharing := &record.Sharing{}
	for _, name := range slices.Sorted(maps.Keys(written)) {
		sharing.Imports = append(sharing.Imports, record.Import{Name: name, Written: written[name]})
	}
	return sharing
}

// ImportsOf returns the namespaces that a submission imports.
func ImportsOf(req *api.Submit) []string {
	opts := &record.TaskOptions{Sharing: sharingOf(req.GetWork().GetSource())}
	return opts.ImportNames()
}

// ContentVersion returns the version of the current content of a namespace.
func ContentVersion(s *scheduler.State, name string) *api.Stamp {
	version := s.ContentVersion(name)
	return &api.Stamp{Namespace: name, Version: version.Version, Changed: uint64(version.Changed)}
}

// ContentVersions converts content versions for the scheduler.
func ContentVersions(list []*api.Stamp) []record.ContentVersion {
	versions := make([]record.ContentVersion, len(list))
	for i, stamp := range list {
		versions[i] = record.ContentVersion{Namespace: stamp.GetNamespace(), Version: stamp.GetVersion(), Changed: int64(stamp.GetChanged())}
	}
	return versions
}

// Access converts the reads and writes of a transaction. Clients and handlers send their changes as
// Sets, which the caller must have turned into Writes before.
func Access(a *api.Access) (*record.Access, error) {
	if len(a.Sets) > 0 {
		return nil, errors.New("this farm has no namespaces")
	}
	access := &record.Access{Reads: ContentVersions(a.Reads)}
	for _, write := range a.Writes {
		delta, err := Delta(write.GetPut(), write.GetDelete())
		if err != nil {
			return nil, err
		}
		access.Writes = append(access.Writes, record.Write{Namespace: write.GetNamespace(), Delta: delta, Drop: write.GetDrop()})
	}
	return access, nil
}

// Delta converts the changed and the removed items of a namespace.
func Delta(put []*api.Item, removed []string) (record.Delta, error) {
	delta := record.Delta{Delete: removed}
	for _, item := range put {
		manifest, err := transfer.DecodeManifest(item.Parts) // nil unless the value is stored in chunks
		if err != nil {
			return delta, err
		}
		delta.Put = append(delta.Put, record.Item{Key: item.Key, Value: item.Value, Manifest: manifest})
	}
	return delta, nil
}

// Condition converts the part of a report that tells for what a blocked attempt waits, and how the
// attempt has used channels. The argument can be nil.
func Condition(c *api.Condition) record.Condition {
	return record.Condition{
		Guard:   c.GetGuard(),
		GuardIn: c.GetGuardIn(),
		Channel: c.GetChannel(),
		Closes:  c.GetCloses(),
		Room:    c.GetRoom(),
		Sent:    c.GetSent(),
	}
}

// readAtField is the number of the field Work.read_at.
const readAtField = 262

// ReadAt returns the log index at which a task reads the namespaces that it imports, or 0 if it
// reads their present content. The task can be nil. The leader calls ReadAt twice for each
// transaction while the state is locked, so ReadAt decodes only this field of the body.
func ReadAt(task *record.Task) (index uint64) {
	if task == nil || task.Kind != record.Run || !task.IsTransaction() {
		return 0
	}
	for rest := task.ReadBody(); len(rest) > 0; {
		field, wireType, size := protowire.ConsumeField(rest)
		if size < 0 {
			return 0
		}
		if field == readAtField && wireType == protowire.VarintType {
			_, _, tagSize := protowire.ConsumeTag(rest)
			index, _ = protowire.ConsumeVarint(rest[tagSize:])
		}
		rest = rest[size:]
	}
	return index
}
