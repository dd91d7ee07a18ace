package scheduler

import (
	"slices"
	"strings"

	"farm/internal/chunk"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A task, a job or a schedule holds its attachments while it can still run: a task until it
// succeeds, a retry of its job replaces it, or it is removed; a job until it succeeds or expires.
// Their records keep the manifests, so that a repeated client call can be compared. A task holds
// its output files until it is removed.
//
// A task does not hold what it gets from its job, because it runs only while that job is open. Nor
// does it hold the program of its deployment, which holds the attachments of all its kept versions.

// AttachmentsOf returns the attachments of a task together with those that it gets from its job or
// its deployment, or nil.
func (s *State) AttachmentsOf(t *record.Task) *record.Attachments {
	if d := t.Deployment(); d != nil {
		if own := t.Options.Attached.OnlyInput(); own != nil {
			return own.Inherit(d.Attached, t.Options.WorkKind())
		}
		return d.Attached
	}
	if t.Options == nil || t.Options.Work == "" || t.Job == "" {
		// A cell, a handler, or no task of a job.
		return t.Options.AttachedOrNil()
	}
	j := s.Job(t.Job)
	if j == nil || j.Created > t.Submitted { // a later job can have the same ID
		return t.Options.Attached
	}
	return t.Options.Attached.Inherit(j.Attached, t.Options.WorkKind())
}

// jobWorkAllowed checks the kind and the attachments of a new job.
func (s *State) jobWorkAllowed(c *record.OpenJob) record.Result {
	o := c.Options()
	if r := record.FirstRefusal(s.access.KindAllowed(o, s.Level), c.Attached.PlainAllowed(s.Level)); r.Code != record.OK {
		return r
	}
	if c.Attached != nil && c.Attached.Input != nil {
		return record.Refuse(record.Invalid, "a job cannot have input files: they belong to its tasks")
	}
	return s.blobs.AdmitAttachments(c.Attached, o.WorkKind(), &blobs.NewFiles{}, s.Level)
}

// userRecordsPerCall is the number of records that one call of ChunkUsers reads.
const userRecordsPerCall = 256

// userPrefixes begin the keys of the records that can refer to chunks, in ascending order. The
// literal ones are those of finished jobs (h/), items (i/), open jobs (j/), live tasks (q/),
// finished tasks (t/) and the undo records of versions (u/).
var userPrefixes = []string{loops.HistoryFilesPrefix, record.ReaderCopyPrefix, loops.StagedPrefix, record.SavedPrefix, "h/", "i/", "j/", "q/", "t/", "u/"}

// ChunkUsers names the jobs, tasks, namespaces and other work that refer to one of the chunks, as
// in "job render". A name can occur more than once. Each call reads only some records: from is
// empty for the first call, and next for a further one. next is empty after the last call.
func (s *State) ChunkUsers(chunks map[chunk.Hash]bool, from string) (users []string, next string) {
	add := func(user string, values []*chunk.Manifest) {
		for _, m := range values {
			if m != nil && slices.ContainsFunc(m.Chunks, func(h chunk.Hash) bool { return chunks[h] }) {
				users = append(users, user)
				return
			}
		}
	}
	read := 0
	for _, prefix := range userPrefixes {
		s.rec.Scan(prefix, max(prefix, from), func(key string, b []byte) bool {
			if read == userRecordsPerCall {
				next = key
				return false
			}
			read++
			add(s.valuesOfRecord(prefix, key[len(prefix):], b))
			return true
		})
		if next != "" {
			return users, next
		}
	}
	for w := range s.lasting(forChunkUsers) { // deployments, schedules and steps, in the last call
		add(w.label(), w.held.Manifests())
	}
	return users, ""
}

// valuesOfRecord returns the values in chunks that a record keeps, and the name of their user.
func (s *State) valuesOfRecord(prefix, name string, b []byte) (user string, values []*chunk.Manifest) {
	namespace, _, _ := strings.Cut(name, "/")
	switch prefix {
	case loops.HistoryFilesPrefix:
		bundle := loops.ReadBundleRecord(b)
		return "loop " + bundle.Loop, []*chunk.Manifest{&bundle.Files}
	case "i/":
		it, _ := namespaces.ReadItem(b)
		return "namespace " + namespace, []*chunk.Manifest{it.Manifest}
	case record.ReaderCopyPrefix:
		return "the history of namespace " + namespace, []*chunk.Manifest{namespaces.CopiedItem(prefix+name, b).Manifest}
	case loops.StagedPrefix: // the changes of a loop that a store has yet to commit
		member, c := loops.DecodeStaged(b)
		for _, it := range c.Put {
			values = append(values, it.Manifest)
		}
		return "the store of namespace " + member, values
	case "u/", record.SavedPrefix:
		for _, it := range namespaces.MustUndo(b).Previous {
			values = append(values, it.Manifest)
		}
		return "the history of namespace " + namespace, values
	case "h/", "j/":
		if j := s.Job(name); !j.Released {
			values = j.Attached.Manifests()
		}
		return "job " + name, values
	}
	t := s.Task(name) // the prefix is "q/" or "t/"
	if t.Job != "" {
		return "job " + t.Job, keptValues(t, &s.checkpoints)
	}
	return "task " + name, keptValues(t, &s.checkpoints)
}

// keptValues returns the values in chunks that a task keeps. Some can be nil.
func keptValues(t *record.Task, checkpoints *blobs.Checkpoints) []*chunk.Manifest {
	values := append(checkpoints.FilesOf(t.ID), t.LargeResult, t.OutputFiles())
	if t.Holds() {
		values = append(values, t.Options.Attached.Manifests()...)
	}
	if t.Kind == record.PatchChunks && !t.State.Final() {
		blobs.EachManifest(t.Body, func(m *chunk.Manifest) { values = append(values, m) })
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
	return s.roomForCommand(&uploadRules, u)
}

// FileSpace returns the present space for files.
func (s *State) FileSpace() blobs.FileSpace { return s.blobs.Files.Space() }
