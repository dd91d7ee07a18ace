package blobs

import (
	"slices"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Store holds the values that are too large for one record. It has two layers: Chunks counts the
// references to each chunk, and Files those to whole programs and bundles of files. The methods in
// this file check, hold and release the values of submissions and reports.
type Store struct {
	Chunks *ChunkStore
	Files  FileStore
}

// New returns a Store that has loaded no record.
func New(rec record.Records) Store {
	chunks := &ChunkStore{rec: rec, leases: map[chunk.Hash]*Lease{}, leasedByUploader: map[string]uint64{}}
	return Store{Chunks: chunks, Files: FileStore{rec: rec, chunks: chunks}}
}

// Load reads the leases, which keep uploaded chunks until something refers to them, and the spares,
// which are released values that stay for a while.
func (s *Store) Load() error {
	if err := record.LoadEach(s.Files.rec, leasePrefix, s.Chunks.loadLease); err != nil {
		return err
	}
	return record.LoadEach(s.Files.rec, SparePrefix, s.Files.loadSpare)
}

// Expire removes the spares and the uploads whose time is over. If the disks are full, it removes
// all spares.
func (s *Store) Expire(now int64, disksAreFull bool) {
	s.Files.expireSpares(now, disksAreFull)
	s.Chunks.expire(now)
}

// EachDeadline calls next with the log times at which Expire next has work.
func (s *Store) EachDeadline(next func(int64)) {
	if leases := s.Chunks.leasesByEnd; len(leases) > 0 {
		next(leases[0].Until)
	}
	if spares := s.Files.spares; len(spares) > 0 {
		next(spares[0].until)
	}
}

// Usages returns the usage of the limits of uploads and of files.
func (s *Store) Usages(level uint64) (uploads, files record.LimitUsage) {
	return record.Usage("upload_bytes", s.Chunks.leasedBytes, uploadLimitsAt(level).bytes),
		record.Usage("file_bytes", s.Files.WantedBytes(), record.MaxFileBytes)
}

// HoldAllowed checks the programs and files that a command will hold. The options can be nil.
//
// It is a safety net, because a reference to a missing chunk is a panic, which stops every node.
// The rule of a command can check other values than it stores. For example, a schedule brings a
// program to a namespace that has a deployment. Its tasks will run the deployed code, so they are
// checked without the program, yet the schedule holds that program. So the spec of each command
// names the values that it holds, and State.Step passes them to HoldAllowed.
func (s *Store) HoldAllowed(options *record.TaskOptions, level uint64) record.Result {
	if options.AttachedOrNil() == nil {
		return record.Result{Code: record.OK}
	}
	if level >= since.AdmittedValues {
		return s.AdmitAttachments(options.Attached, options.WorkKind(), &NewFiles{}, level)
	}
	// Below that level, only a missing chunk is refused. That needs no level of its own: the
	// releases without this check panic at such a log entry, so no node has applied it in another
	// way.
	for _, manifest := range options.Attached.Manifests() {
		if r := s.Chunks.chunksExist(manifest, "the program or the files"); r.Code == record.Missing {
			return r
		}
	}
	return record.Result{Code: record.OK}
}

// AdmitAttachments checks that work of a kind can have the attachments, and that the state can hold
// them. added collects the new values of the current command, which must fit together.
func (s *Store) AdmitAttachments(attached *record.Attachments, kind *kinds.Kind, added *NewFiles, level uint64) record.Result {
	if attached == nil {
		return record.Result{Code: record.OK}
	}
	sorts := attached.Parts() // a set of flags, such as for a program or for input files
	suitKind := sorts != 0 && (kind.Has(sorts) || attached.AreArguments(kind, level))
	if !suitKind {
		return record.Refuse(record.Invalid, "work of the kind %s cannot have these attachments", kind.Name)
	}
	for i := range attached.Program {
		executable := &attached.Program[i]
		isInOrder := i == 0 || attached.Program[i-1].Arch < executable.Arch
		if !slices.Contains(kinds.Architectures, executable.Arch) || !isInOrder {
			return record.Refuse(record.Invalid, "a program cannot be for the architecture %.64q: use amd64 and arm64, sorted, each once", executable.Arch)
		}
		if r := s.Files.admit(&executable.Content, record.MaxAttachedBytes, "the program", added); r.Code != record.OK {
			return r
		}
	}
	if r := s.Files.admit(attached.Shared, maxBundle(level), "the shared files", added); r.Code != record.OK {
		return r
	}
	// The plain bundles lack the attributes of their files. Only old logs and records have them.
	if r := s.Files.admit(attached.PlainShared, record.MaxAttachedBytes, "the shared files", added); r.Code != record.OK {
		return r
	}
	if r := s.Files.admit(attached.PlainInput, record.MaxAttachedBytes, "the input files", added); r.Code != record.OK {
		return r
	}
	return s.Files.admit(attached.Input, maxBundle(level), "the input files", added)
}

// maxBundle returns the greatest size of shared, input or output files.
func maxBundle(level uint64) uint64 {
	if level >= since.LargeFiles {
		return record.MaxLargeBundle
	}
	return record.MaxAttachedBytes
}

// Hold adds a reference to each value of the attachments, which can be nil.
func (s *Store) Hold(attached *record.Attachments) {
	for _, manifest := range attached.Manifests() {
		s.Files.hold(manifest)
	}
}

// Release removes the references that Hold has added. Programs and shared files stay for SpareTime
// as spares, which a later task can hold without a new upload.
func (s *Store) Release(attached *record.Attachments, now int64) {
	if attached == nil {
		return
	}
	spareUntil := now + record.SpareTime
	for i := range attached.Program {
		s.Files.Release(&attached.Program[i].Content, spareUntil)
	}
	s.Files.Release(attached.Shared, spareUntil)
	s.Files.Release(attached.PlainShared, spareUntil)
	s.Files.Release(attached.Input, noSpare)
	s.Files.Release(attached.PlainInput, noSpare)
}

// ReleaseTask releases the attachments of a task, and reports whether it held any. The caller must
// store or remove its record.
func (s *Store) ReleaseTask(task *record.Task, now int64) bool {
	if !task.HoldsAttachments() {
		return false
	}
	s.Release(task.Options.Attached, now)
	task.Options.Released = true
	return true
}

// ReleaseJob is ReleaseTask for a job.
func (s *Store) ReleaseJob(job *record.Job, now int64) {
	if job.Attached != nil && !job.Released {
		s.Release(job.Attached, now)
		job.Released = true
	}
}

// PatchAllowed checks the submission of a patch, which is a task whose body is a delta of items.
// All chunks of its large items must exist, because the waiting task will pin them.
func (s *Store) PatchAllowed(cmd *record.Submit, level uint64) record.Result {
	delta, err := record.DecodeDelta(cmd.Body)
	if err != nil {
		return record.Refuse(record.Invalid, "the patch is malformed")
	}
	if r := delta.Check(record.MaxImportBytes, level); r.Code != record.OK {
		return r
	}
	return s.Chunks.DeltaExists(&delta)
}

// LargeResultAllowed checks the manifest of a report's result. It is nil if the result is small.
func (s *Store) LargeResultAllowed(manifest *chunk.Manifest, level uint64) record.Result {
	switch {
	case manifest == nil:
		return record.Result{Code: record.OK}
	case level < since.LargeResults:
		return record.Refuse(record.Invalid, "the worker reported a large result, which this farm cannot store yet")
	case manifest.Size > record.MaxResultBytes:
		return record.Refuse(record.Limit, "the result has %d bytes, the limit is %d", manifest.Size, record.MaxResultBytes)
	case len(manifest.Chunks) == 0:
		return record.Refuse(record.Invalid, "the large result has no chunks")
	}
	return s.Chunks.chunksExist(manifest, "the result")
}

// OutputFilesAllowed checks the files in a report.
func (s *Store) OutputFilesAllowed(task *record.Task, report *record.Complete, level uint64) record.Result {
	if report.Files != nil && !task.Options.WorkKind().Has(kinds.KeptFiles) {
		return record.Refuse(record.Invalid, "a task of this kind cannot have output files")
	}
	// The earlier jobs hold the bundles that a task of a stage has received.
	isUnknown := func(passed record.PassedFiles) bool { return s.Files.References(ValueID(&passed.Bundle)) == 0 }
	if len(report.Passed) > 0 && (level < since.PassedFiles || !task.IsOfStage() || slices.ContainsFunc(report.Passed, isUnknown)) {
		return record.Refuse(record.Invalid, "the task passes on files that the farm does not have")
	}
	if report.HasDefaultFiles(level) {
		if r := s.Files.admitDefault(report.Files, report.DefaultSpace); r.Code != record.OK {
			return r
		}
	}
	return s.Files.admit(report.Files, maxBundle(level), "the output files", &NewFiles{})
}

// KeepOutputFiles is HoldOutputFiles for a task that succeeds. It also releases the attachments,
// because the task cannot run again.
func (s *Store) KeepOutputFiles(task *record.Task, manifest *chunk.Manifest, byDefault bool, now int64) {
	s.HoldOutputFiles(task, manifest, byDefault)
	s.ReleaseTask(task, now)
}

// HoldOutputFiles gives a task its files, unless the manifest is nil. byDefault means that nobody
// has asked to keep them.
func (s *Store) HoldOutputFiles(task *record.Task, manifest *chunk.Manifest, byDefault bool) {
	if manifest != nil {
		s.Files.HoldCreated(manifest, byDefault)
		task.Options.Files = manifest
	}
}

// HoldPassed gives a task that succeeds the received files that it passes on. byDefault means that
// nobody has asked to keep them.
func (s *Store) HoldPassed(task *record.Task, passed []record.PassedFiles, byDefault bool) {
	for i := range passed {
		s.Files.HoldCreated(&passed[i].Bundle, byDefault)
	}
	if len(passed) > 0 {
		task.Options.SetPassed(passed)
	}
}

// ReleaseProduct releases the created and the passed files of a task that is being removed.
func (s *Store) ReleaseProduct(task *record.Task) {
	for _, bundle := range task.ProductFiles() {
		s.Files.Release(bundle, noSpare)
	}
}
