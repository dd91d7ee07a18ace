package scheduler

import (
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The attachments of work are its program and its files, which are stored in chunks. To hold them
// means to keep these chunks from being removed.
//
// A task, a job or a schedule holds its attachments while it can still run: a task until it
// succeeds, a retry of its job replaces it, or it is removed; a job until it succeeds or expires.
// Their records keep the manifests, so that a repeated client call can be compared. A task holds
// its output files until it is removed.
//
// A task does not hold what it gets from its job, because it runs only while that job is open. Nor
// does it hold the program of its deployment, which holds the attachments of all its kept versions.

// AttachmentsOf returns the attachments of a task together with those that it gets from its job or
// its deployment, or nil.
func (s *State) AttachmentsOf(task *record.Task) *record.Attachments {
	if d := task.Deployment(); d != nil {
		if input := task.Options.Attached.OnlyInput(); input != nil {
			return input.Inherit(d.Attached, task.Options.WorkKind())
		}
		return d.Attached
	}
	if task.Options == nil || task.Options.Work == "" || task.Job == "" {
		// A cell, a handler, or no task of a job.
		return task.Options.AttachedOrNil()
	}
	job := s.Job(task.Job)
	if job == nil || job.Created > task.Submitted { // a later job can have the same ID
		return task.Options.Attached
	}
	return task.Options.Attached.Inherit(job.Attached, task.Options.WorkKind())
}

// jobWorkAllowed checks the kind and the attachments of a new job.
func (s *State) jobWorkAllowed(cmd *record.OpenJob) record.Result {
	options := cmd.Options()
	if r := record.FirstRefusal(s.access.KindAllowed(options, s.Level), cmd.Attached.PlainAllowed(s.Level)); r.Code != record.OK {
		return r
	}
	if cmd.Attached != nil && cmd.Attached.Input != nil {
		return record.Refuse(record.Invalid, "a job cannot have input files: they belong to its tasks")
	}
	return s.blobs.AdmitAttachments(cmd.Attached, options.WorkKind(), &blobs.NewFiles{}, s.Level)
}

// userRecordsPerCall is the number of records that one call of ChunkUsers reads.
const userRecordsPerCall = 256

// userPrefixes begin the keys of the records that can refer to chunks, in ascending order.
var userPrefixes = []string{
	retention.CachedPrefix, loops.HistoryFilesPrefix, record.ReaderCopyPrefix, loops.StagedPrefix, record.SavedPrefix,
	finishedJobPrefix, itemPrefix, openJobPrefix, liveTaskPrefix, finishedTaskPrefix, undoPrefix,
}

// ChunkUsers names the jobs, tasks, namespaces and other work that refer to one of the chunks, as
// in "job render". A name can occur more than once. Each call reads only some records. The first
// call has an empty cursor, and each further call passes the result next of the call before. next
// is empty after the last call.
func (s *State) ChunkUsers(chunks map[chunk.Hash]bool, cursor string) (users []string, next string) {
	addIfUser := func(user string, values []*chunk.Manifest) {
		for _, m := range values {
			if m != nil && slices.ContainsFunc(m.Chunks, func(h chunk.Hash) bool { return chunks[h] }) {
				users = append(users, user)
				return
			}
		}
	}
	recordsRead := 0
	for _, prefix := range userPrefixes {
		s.rec.Scan(prefix, max(prefix, cursor), func(key string, b []byte) bool {
			if recordsRead == userRecordsPerCall {
				next = key
				return false
			}
			recordsRead++
			user, values := s.valuesOfRecord(prefix, key[len(prefix):], b)
			addIfUser(user, values)
			return true
		})
		if next != "" {
			return users, next
		}
	}
	for work := range s.lastingWorkFor(forChunkUsers) { // deployments, schedules and steps, in the last call
		addIfUser(work.label(), work.held.Manifests())
	}
	return users, ""
}

// valuesOfRecord returns the values in chunks that a record keeps, and the name of their user. name
// is the key of the record without its prefix.
func (s *State) valuesOfRecord(prefix, name string, b []byte) (user string, values []*chunk.Manifest) {
	namespace, _, _ := strings.Cut(name, "/")
	switch prefix {
	case retention.CachedPrefix:
		result := record.MustDecodeTask(b)
		return "the cached results of job " + result.Job, append(result.ProductFiles(), result.LargeResult)
	case loops.HistoryFilesPrefix:
		bundle := loops.ReadBundleRecord(b)
		return "loop " + bundle.Loop, []*chunk.Manifest{&bundle.Files}
	case itemPrefix:
		item, _ := namespaces.ReadItem(b)
		return "namespace " + namespace, []*chunk.Manifest{item.Manifest}
	case record.ReaderCopyPrefix:
		return "the history of namespace " + namespace, []*chunk.Manifest{namespaces.CopiedItem(prefix+name, b).Manifest}
	case loops.StagedPrefix: // the changes of a loop that a store has yet to commit
		member, delta := loops.DecodeStaged(b)
		for _, item := range delta.Put {
			values = append(values, item.Manifest)
		}
		return "the store of namespace " + member, values
	case undoPrefix, record.SavedPrefix:
		for _, item := range namespaces.MustDecodeUndo(b).Previous {
			values = append(values, item.Manifest)
		}
		return "the history of namespace " + namespace, values
	case finishedJobPrefix, openJobPrefix:
		if job := s.Job(name); !job.Released {
			values = job.Attached.Manifests()
		}
		return "job " + name, values
	}
	task := s.Task(name) // the remaining prefixes are those of live and finished tasks
	if task.Job != "" {
		return "job " + task.Job, keptValues(task, &s.checkpoints)
	}
	return "task " + name, keptValues(task, &s.checkpoints)
}

// keptValues returns the values in chunks that a task keeps. Some elements can be nil.
func keptValues(task *record.Task, checkpoints *blobs.Checkpoints) []*chunk.Manifest {
	values := append(append(checkpoints.FilesOf(task.ID), task.LargeResult), task.ProductFiles()...)
	if task.HoldsAttachments() {
		values = append(values, task.Options.Attached.Manifests()...)
	}
	if task.Kind == record.PatchChunks && !task.State.Final() {
		blobs.EachManifest(task.Body, func(m *chunk.Manifest) { values = append(values, m) })
	}
	return values
}

// Renewable reports whether an Upload without bytes would extend the lease of a chunk.
func (s *State) Renewable(h chunk.Hash) bool {
	return s.Level >= since.StatedKinds && s.blobs.Chunks.Lease(h) != nil
}

// ChunkFileSize returns the size of a chunk that is stored in a file, and 0 for any other hash.
func (s *State) ChunkFileSize(h chunk.Hash) uint64 {
	return s.blobs.Chunks.FileSize(h)
}

// UploadLowWaterMark returns the lowest Upload.UploadIndex that the state accepts.
func (s *State) UploadLowWaterMark() uint64 { return s.blobs.Chunks.LowWaterMark() }

// RoomForUpload returns the refusal that an upload gets because of full disks, or the code OK.
func (s *State) RoomForUpload(u *record.Upload) record.Result {
	return s.checkDiskSpace(&uploadRules, u)
}

// FileSpace returns the present space for files.
func (s *State) FileSpace() blobs.FileSpace { return s.blobs.Files.Space() }
