package blobs

import (
	"slices"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Store has the two layers that hold large values. Its own methods check and hold the values of
// submissions and reports.
type Store struct {
	Chunks *ChunkStore
	Files  FileStore
}

// New returns a Store that has loaded no record.
func New(rec record.Records) Store {
	chunks := &ChunkStore{rec: rec, leases: map[chunk.Hash]*Lease{}, uploaders: map[string]uint64{}}
	return Store{chunks, FileStore{rec: rec, chunks: chunks}}
}

// Load reads the leases and the spares.
func (b *Store) Load() error {
	if err := record.LoadEach(b.Files.rec, leasePrefix, b.Chunks.loadLease); err != nil {
		return err
	}
	return record.LoadEach(b.Files.rec, SparePrefix, b.Files.loadSpare)
}

// Expire removes the spares and the uploads whose time is over. Full disks end all spares.
func (b *Store) Expire(now int64, isFull bool) {
	b.Files.expireSpares(now, isFull)
	b.Chunks.expire(now)
}

// EachDeadline calls next with the log times at which Expire next has work.
func (b *Store) EachDeadline(next func(int64)) {
	if leases := b.Chunks.leasesByEnd; len(leases) > 0 {
		next(leases[0].Until)
	}
	if spares := b.Files.spares; len(spares) > 0 {
		next(spares[0].until)
	}
}

// Usages returns the usage of the limits of uploads and of files.
func (b *Store) Usages(level uint64) (uploads, files record.LimitUsage) {
	return record.Usage("upload_bytes", b.Chunks.leasedBytes, uploadLimitsAt(level).bytes),
		record.Usage("file_bytes", b.Files.WantedBytes(), record.MaxFileBytes)
}

// A reference to a chunk that does not exist is a panic, which stops every node. A rule usually
// checks its values together with the rest of its command. But it may check another copy than the
// one that it stores. For example, a schedule brings a program for amd64 and arm64 to a namespace
// that is deployed for amd64. Its tasks will run the deployed code, so they pass without a program,
// yet the schedule holds its own. The spec of each command names such values, and Step passes them
// to CanHold.

// CanHold checks the programs and files that a command will hold. o can be nil.
func (b *Store) CanHold(o *record.TaskOptions, level uint64) record.Result {
	if o.AttachedOrNil() == nil {
		return record.Result{Code: record.OK}
	}
	if level >= since.AdmittedValues {
		return b.AdmitAttachments(o.Attached, o.WorkKind(), &NewFiles{}, level)
	}
	// Earlier releases accept any value whose chunks exist. The refusal of a missing chunk applies
	// at all levels: those releases panic there, so no node has applied such a log entry in another
	// way.
	for _, m := range o.Attached.Manifests() {
		if r := b.Chunks.manifestExists(m, "the program or the files"); r.Code == record.Missing {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// AdmitAttachments checks that work of a kind can have attachments, and that the state can hold
// them.
func (b *Store) AdmitAttachments(a *record.Attachments, k *kinds.Kind, added *NewFiles, level uint64) record.Result {
	if a == nil {
		return record.Result{Code: record.OK}
	}
	// Parts returns the sorts of attachments that a has, such as a program or input files.
	if a.Parts() == 0 || !(k.Has(a.Parts()) || a.AreArguments(k, level)) {
		return record.Refuse(record.Invalid, "work of the kind %s cannot have these attachments", k.Name)
	}
	for i := range a.Program {
		x := &a.Program[i]
		if !slices.Contains(kinds.Architectures, x.Arch) || i > 0 && a.Program[i-1].Arch >= x.Arch {
			return record.Refuse(record.Invalid, "a program cannot be for the architecture %.64q: use amd64 and arm64, sorted, each once", x.Arch)
		}
		if r := b.Files.admit(&x.Content, record.MaxAttachedBytes, "the program", added); r.Code != record.OK {
			return r
		}
	}
	if r := b.Files.admit(a.Shared, maxBundle(level), "the shared files", added); r.Code != record.OK {
		return r
	}
	// The plain bundles lack the attributes of their files. Only old logs and records have them.
	if r := b.Files.admit(a.PlainShared, record.MaxAttachedBytes, "the shared files", added); r.Code != record.OK {
		return r
	}
	if r := b.Files.admit(a.PlainInput, record.MaxAttachedBytes, "the input files", added); r.Code != record.OK {
		return r
	}
	return b.Files.admit(a.Input, maxBundle(level), "the input files", added)
}

// maxBundle returns the greatest size of shared, input or output files.
func maxBundle(level uint64) uint64 {
	if level >= since.LargeFiles {
		return record.MaxLargeBundle
	}
	return record.MaxAttachedBytes
}

// Hold adds a reference to each value of the attachments, which can be nil.
func (b *Store) Hold(a *record.Attachments) {
	for _, m := range a.Manifests() {
		b.Files.hold(m)
	}
}

// Release removes the references that Hold has added. Programs and shared files stay for SpareTime
// as spares, which a later task can hold without a new upload.
func (b *Store) Release(a *record.Attachments, now int64) {
	if a == nil {
		return
	}
	for i := range a.Program {
		b.Files.Release(&a.Program[i].Content, now+record.SpareTime)
	}
	b.Files.Release(a.Shared, now+record.SpareTime)
	b.Files.Release(a.PlainShared, now+record.SpareTime)
	b.Files.Release(a.Input, 0)
	b.Files.Release(a.PlainInput, 0)
}

// ReleaseTask releases the attachments of a task, and reports whether it held any. The caller must
// store or remove its record.
func (b *Store) ReleaseTask(t *record.Task, now int64) bool {
	if !t.Holds() {
		return false
	}
	b.Release(t.Options.Attached, now)
	t.Options.Released = true
	return true
}

// ReleaseJob is ReleaseTask for a job.
func (b *Store) ReleaseJob(j *record.Job, now int64) {
	if j.Attached != nil && !j.Released {
		b.Release(j.Attached, now)
		j.Released = true
	}
}

// PatchAllowed checks a patch with items in chunks when it is submitted. The waiting task then
// keeps the chunks.
func (b *Store) PatchAllowed(c *record.Submit, level uint64) record.Result {
	x, err := record.DecodeDelta(c.Body)
	if err != nil {
		return record.Refuse(record.Invalid, "the patch is malformed")
	}
	if r := x.Check(record.MaxImportBytes, level); r.Code != record.OK {
		return r
	}
	return b.Chunks.DeltaExists(&x)
}

// LargeResultAllowed checks the large result of a report.
func (b *Store) LargeResultAllowed(m *chunk.Manifest, level uint64) record.Result {
	switch {
	case m == nil:
		return record.Result{Code: record.OK}
	case level < since.LargeResults:
		return record.Refuse(record.Invalid, "the worker reported a large result, which this farm cannot store yet")
	case m.Size > record.MaxResultBytes:
		return record.Refuse(record.Limit, "the result has %d bytes, the limit is %d", m.Size, record.MaxResultBytes)
	case len(m.Chunks) == 0:
		return record.Refuse(record.Invalid, "the large result has no chunks")
	}
	return b.Chunks.manifestExists(m, "the result")
}

// OutputFilesAllowed checks the files in a report.
func (b *Store) OutputFilesAllowed(t *record.Task, c *record.Complete, level uint64) record.Result {
	if c.Files != nil && !t.Options.WorkKind().Has(kinds.KeptFiles) {
		return record.Refuse(record.Invalid, "a task of this kind cannot have output files")
	}
	if c.HasDefaultFiles(level) {
		if r := b.Files.admitDefault(c.Files, c.DefaultSpace); r.Code != record.OK {
			return r
		}
	}
	return b.Files.admit(c.Files, maxBundle(level), "the output files", &NewFiles{})
}

// KeepOutputFiles gives a task that succeeds its files, and releases its attachments.
func (b *Store) KeepOutputFiles(t *record.Task, m *chunk.Manifest, byDefault bool, now int64) {
	b.HoldOutputFiles(t, m, byDefault)
	b.ReleaseTask(t, now)
}

// HoldOutputFiles gives a task its files. m can be nil.
func (b *Store) HoldOutputFiles(t *record.Task, m *chunk.Manifest, byDefault bool) {
	if m != nil {
		b.Files.HoldCreated(m, byDefault)
		t.Options.Files = m
	}
}
