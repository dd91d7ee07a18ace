package values

import (
	"context"
	"errors"

	"farm/internal/chunk"
	"farm/internal/namespace"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Files has the chunks that a node stores as files. *copies.Keeper implements it, and describes the
// methods.
type Files interface {
	Upload(ctx context.Context, chunks []chunk.Chunk, commit func(uploadIndex uint64) error) error
	ReadOrLost(context.Context, chunk.Hash) ([]byte, error)
	Absent([]chunk.Hash) []chunk.Hash
	Wanted(context.Context, []chunk.Hash) []chunk.Hash
	LostUsers(context.Context) []string
	HasLosses() bool

	// The clients of a local farm use the files themselves.
	LocalFolder() string
	PrepareStaging() bool
	FindStaged(names []string, inLog func(size int, beginning func() []byte) bool) ([]chunk.Chunk, error)
	SelectFiles([]chunk.Hash) (inFiles, others []chunk.Hash)
}

// BelongsInLog reports whether the nodes store a chunk in the log and the state, and not as a file.
// A short chunk is faster in the log, where many share a sync. The first chunk of a variable stays
// there too, because the scheduler compares the variable's head (the part before its data) when it
// applies a change. Such a chunk never exceeds chunk.MaxBytes. The function beginning returns the
// first bytes of the chunk, and is called only if the size does not decide.
func BelongsInLog(size int, beginning func() []byte) bool {
	return size < chunk.MinBytes || (size <= chunk.MaxBytes && beginsVariable(beginning()))
}

// beginsVariable reports whether b starts with the head of a variable.
func beginsVariable(b []byte) bool {
	// Parse b as the item of a variable with any name. A variable that shares the memory of another
	// one has no value to locate, but names that owner.
	_, err := namespace.LocateValue(namespace.Items{"v/x": b}, "x")
	return err == nil || namespace.Owner(b) != ""
}

// commitMessage commits the chunks of one message together, after it has written the files of those
// that do not belong in the log.
func (v *Values) commitMessage(ctx context.Context, owner string, message []chunk.Chunk) error {
	var logUploads, fileUploads []*record.Upload
	var files []chunk.Chunk
	for _, c := range message {
		isFileAlready := c.Staged != "" // a client of a local farm has written it
		if !isFileAlready && (v.store.InMemory || BelongsInLog(len(c.Bytes), func() []byte { return c.Bytes })) {
			logUploads = append(logUploads, &record.Upload{Owner: owner, Hash: c.Hash, Bytes: c.Bytes})
			continue
		}
		files = append(files, c)
		fileUploads = append(fileUploads, &record.Upload{Owner: owner, Hash: c.Hash, FileBytes: uint64(c.Size())})
	}
	if len(files) == 0 {
		return v.commitUploads(ctx, logUploads)
	}
	if err := v.store.Check(ctx, func() error { return v.checkDiskSpace(fileUploads) }); err != nil {
		return err
	}
	return v.files.Upload(ctx, files, func(uploadIndex uint64) error {
		for _, u := range fileUploads {
			u.UploadIndex = uploadIndex
		}
		return v.commitUploads(ctx, append(logUploads, fileUploads...))
	})
}

// checkDiskSpace returns the refusal that uploads would get because of full disks, so that their
// files do not take the last space.
func (v *Values) checkDiskSpace(uploads []*record.Upload) (err error) {
	v.store.FSM.View(func(s *scheduler.State) {
		for _, u := range uploads {
			if err = uploadError(s.RoomForUpload(u)); err != nil {
				return
			}
		}
	})
	return err
}

// errNodesChanged means that the leader or the voters have changed during an upload. Another try
// can succeed.
var errNodesChanged = errors.New("the nodes have changed during the upload")
