package attempts

import (
	"io"

	"farm/internal/api"
	"farm/internal/chunk"
)

// A report can refer to chunks and to a bundle of files, which the cluster must have before the
// report. The tracker queues these uploads, and the agent makes them.

// SmallUploadBytes is the greatest size of a Small upload, and of all that TakeUploads returns
// together. A Large upload is returned alone.
const SmallUploadBytes = 16 << 20

// Lane is a queue of uploads. Small uploads have their own, so that they never wait for a large
// one.
type Lane int

// Lanes of uploads.
const (
	Small Lane = iota
	Large
	Lanes // their number
)

// LaneOf returns the lane of an upload of so many bytes.
func LaneOf(size int64) Lane {
	if size > SmallUploadBytes {
		return Large
	}
	return Small
}

// Upload is what the cluster needs before it accepts a report.
type Upload struct {
	Chunks []chunk.Chunk
	Files  *io.SectionReader // can be nil
}

func (u Upload) size() (n int64) {
	for _, c := range u.Chunks {
		n += int64(len(c.Bytes))
	}
	if u.Files != nil {
		n += u.Files.Size()
	}
	return n
}

// Upload returns what the report of an attempt refers to. It is empty if the report is no longer
// needed.
func (a *Attempt) Upload() Upload { return Upload{Chunks: a.report.Chunks, Files: a.report.Files} }

func (r *Report) hasUpload() bool { return r.Chunks != nil || r.Files != nil }

// uploadInherited extends the upload by the chunks that earlier versions of the values share. That
// is needed for a repeated report, and for the store of a working copy, because the farm may lack
// these chunks.
func (r *Report) uploadInherited() {
	r.Chunks = append(r.Chunks, r.inherited...)
	r.inherited = nil
}

// queueUpload requests the upload for a report, unless that has happened.
func (t *Tracker) queueUpload(a *Attempt) {
	if a.uploadQueued {
		return
	}
	a.uploadQueued = true
	lane := LaneOf(a.Upload().size())
	t.uploads[lane] = append(t.uploads[lane], a)
}

// HasUploads reports whether TakeUploads would return an attempt.
func (t *Tracker) HasUploads(l Lane) bool { return len(t.uploads[l]) > 0 }

// TakeUploads returns the next attempts whose uploads the worker must make together. The worker
// then calls Uploaded for each.
func (t *Tracker) TakeUploads(l Lane) (taken []*Attempt) {
	for size := int64(0); t.HasUploads(l); {
		a := t.uploads[l][0]
		size += a.Upload().size()
		if size > SmallUploadBytes && len(taken) > 0 {
			break
		}
		t.uploads[l][0] = nil // the array must not keep the attempt's variables in memory
		t.uploads[l] = t.uploads[l][1:]
		taken = append(taken, a)
	}
	return taken
}

// Uploaded records that the cluster has the chunks of an attempt, and sends the report. files is
// the manifest of Upload.Files.
func (t *Tracker) Uploaded(a *Attempt, files *api.Manifest) {
	a.uploadQueued, a.uploaded = false, true
	if a.State != Reported {
		return
	}
	// A repeated report already has its manifest. It must not change, because a stream may be
	// reading it.
	if files != nil && a.report.Complete.Files == nil {
		a.report.Complete.Files = files
	}
	t.sendReport(a)
}

// CanCarry reports whether the report can contain its bundle, given the limit of the leader. A
// repeated report, which already has Complete.Files, cannot. The leader has missed its files,
// perhaps for lack of room, and only an upload waits until the farm has room.
func (a *Attempt) CanCarry(limit int64) bool {
	return a.report.Files != nil && a.report.Files.Size() <= limit && a.report.Complete.Files == nil
}

// Carry puts the bundle into a report that has not been sent.
func (a *Attempt) Carry(bundle []byte) {
	if a.State == Reported {
		a.report.Bundle = bundle
	}
}

// CountUploads returns the number of reports whose chunks are not uploaded.
func (t *Tracker) CountUploads() (n int) {
	for _, a := range t.attempts {
		if a.report.hasUpload() && !a.uploaded {
			n++
		}
	}
	return n
}

// UploadFailed gives the attempt back to the leader if its task is being cancelled. Its upload
// could otherwise keep the task running for as long as the farm has no room.
func (t *Tracker) UploadFailed(a *Attempt) {
	if a.stopRequested && a.State == Reported && !a.sent {
		t.void(a)
		t.Return(a)
	}
}
