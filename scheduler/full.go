package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
)

// While too few nodes have free disk space, the farm takes no new work: it refuses commands
// that add tasks or data, and assigns no queued task. Running attempts can still report their
// results unless they have large output files, and everything that frees space still works: removing, cancelling, expiring. The
// state does not know the disks. The leader decides, and sets the reason with SetFull.

// SetFull sets or clears the reason why the farm takes no new work.
type SetFull struct {
	// Reason names the nodes without free space, their folders and the space that they have. It
	// is empty if there is enough space.
	Reason string
}

// MaxFullReason is the size of SetFull.Reason in bytes.
const MaxFullReason = 4 << 10

// fullKey is the key of the record with SetFull.Reason. The record exists while the farm takes
// no new work.
const fullKey = "D"

// AppendTo implements Command.
func (c *SetFull) AppendTo(b []byte) []byte {
	return wire.AppendString(append(b, cmdSetFull), c.Reason)
}

// Full returns the reason why the farm takes no new work, or "".
func (s *State) Full() string { return s.full }

func (s *State) setFull(c *SetFull) Result {
	switch {
	case len(c.Reason) > MaxFullReason:
		return refuse(Invalid, "the reason has %d bytes, the limit is %d", len(c.Reason), MaxFullReason)
	case c.Reason == s.full:
		return Result{Code: Duplicate}
	case c.Reason == "":
		s.rec.Delete(fullKey)
	default:
		s.rec.Put(fullKey, wire.AppendString([]byte{recordVersion}, c.Reason))
	}
	s.full = c.Reason
	return Result{Code: OK}
}

func (s *State) loadFull() error {
	b := s.rec.Get(fullKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"disk space record", v, recordVersion}
	}
	s.full = r.String()
	return r.Done()
}

// roomForCommand refuses a command that adds tasks or data while the farm takes no new work.
func (s *State) roomForCommand(row row, c Command) Result {
	if s.full == "" || !row.addsData(s, c) {
		return Result{Code: OK}
	}
	return crowded("the farm takes no new work: %s", s.full)
}

// maxUploadBytesWhenFull limits the unused chunks up to which a farm with full disks accepts output files.
const maxUploadBytesWhenFull = 64 << 20

// uploadsWhenFull reports whether a farm with full disks accepts a chunk of an uploader. It accepts those of
// running attempts, unless they may be output files that exceed the space that nodes keep for them.
func (b *blobStore) uploadsWhenFull(owner string, workers *workerList, level uint64) bool {
	if level < StatedKinds {
		return owner != ""
	}
	w := workers.get(owner)
	return w != nil && (b.chunks.leasedBytes < maxUploadBytesWhenFull ||
		!slices.ContainsFunc(w.tasks, func(t *TaskRecord) bool { return t != nil && t.Options.workKind().Has(kinds.KeptFiles) }))
}

// grows reports whether a submitted task can add data. Removing cannot, and neither can a patch
// whose items are no larger than the current ones.
func (d *namespaceStore) grows(c *Submit) bool {
	if c.Kind != Patch {
		return c.Kind != Drop
	}
	x, err := DecodeDelta(c.Body)
	if err != nil {
		return true
	}
	was := 0
	for _, it := range x.Put {
		was += len(it.Key) + len(d.rec.Get(itemKey(c.Namespace, it.Key)))
	}
	return x.Size() > was
}
