package scheduler

import (
	"slices"

	"farm/internal/wire"
	"farm/internal/work/kinds"
)

// While too few nodes have free disk space, the farm takes no new work: it refuses commands
// that add tasks or data, and assigns no queued task. Running attempts can still report their
// results unless they have large output files, and everything that frees space still works: removing, cancelling, expiring. The
// state does not know the disks. The leader decides, and sets the reason with SetFull.

// SetFull sets or clears the reason why the farm takes no new work. It needs the level
// FullDisks.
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

// roomForCommand refuses a command that adds tasks or data while the farm takes no new work. It
// accepts a repeated client call, because the answer adds nothing.
func (s *State) roomForCommand(c Command) Result {
	if s.full == "" || !s.adds(c) {
		return Result{Code: OK}
	}
	return crowded("the farm takes no new work: %s", s.full)
}

// adds reports whether a command adds new tasks or data.
func (s *State) adds(c Command) bool {
	switch c := c.(type) {
	case *Submit:
		if c.Kind == Commit && !commitGrows(c.Body, s.Level) {
			return false
		}
		return s.Task(c.ID) == nil && s.namespaces.grows(c)
	case *OpenStep:
		return s.steps.find(c.ID) == nil
	case *OpenJob:
		return s.Job(c.ID) == nil
	case *Upload:
		_, there := s.blobs.chunks.count(c.Hash)
		return !there && !s.blobs.uploadsWhenFull(c.Owner, &s.workers, s.Level)
	case *Retry:
		t := s.Task(c.ID)
		return t != nil && t.State.Final() && t.State != Succeeded
	case *Replace:
		t := s.Task(c.Task)
		return t != nil && s.unfinished.has(c.Job, t)
	case *PutSchedule:
		return true
	}
	return false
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
