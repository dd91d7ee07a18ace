package values

import (
	"context"
	"errors"

	"golang.org/x/sync/errgroup"

	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/namespace"
	"farm/scheduler"
)

// Files has the chunks that a node stores as files. *copies.Keeper implements it, and describes the methods.
type Files interface {
	Upload(ctx context.Context, chunks []chunk.Chunk, commit func(ticket uint64) error) error
	ReadOrLost(context.Context, chunk.Hash) ([]byte, error)
	Absent([]chunk.Hash) []chunk.Hash
	Wanted(context.Context, []chunk.Hash) []chunk.Hash
	LostUsers(context.Context) []string
	HasLosses() bool

	// The clients of a local farm use the files themselves.
	LocalFolder() string
	PrepareStaging() bool
	ReadStaged(names []string) ([]chunk.Chunk, error)
	SelectFiles([]chunk.Hash) (inFiles, others []chunk.Hash)
}

// belongsInFile reports whether the nodes store a chunk as a file. A short chunk is faster in the log, where many share a sync.
// The first chunk of a variable stays there too, because the scheduler compares its head when it applies a change.
func belongsInFile(b []byte) bool {
	return len(b) >= chunk.MinBytes && len(b) <= chunk.MaxBytes && !beginsVariable(b)
}

// beginsVariable reports whether b starts with the head of a variable.
func beginsVariable(b []byte) bool {
	_, err := namespace.LocateValue(namespace.Items{"v/x": b}, "x")
	return err == nil || namespace.Owner(b) != ""
}

// divideChunks returns the chunks for the log, and those for files in messages.
func divideChunks(parts []chunk.Chunk) (inLog []chunk.Chunk, messages [][]chunk.Chunk) {
	size := transfer.MessageBytes // of the last message
	for _, p := range parts {
		if !belongsInFile(p.Bytes) {
			inLog = append(inLog, p)
			continue
		}
		if size >= transfer.MessageBytes {
			messages, size = append(messages, nil), 0
		}
		last := len(messages) - 1
		messages[last] = append(messages[last], p)
		size += len(p.Bytes)
	}
	return inLog, messages
}

// commitFiles stores the chunks of a message as files, and then commits their hashes.
func (n *Values) commitFiles(ctx context.Context, owner string, parts []chunk.Chunk) error {
	uploads := make([]*scheduler.Upload, len(parts))
	for i, p := range parts {
		uploads[i] = &scheduler.Upload{Owner: owner, Hash: p.Hash, FileBytes: uint64(len(p.Bytes))}
	}
	if err := n.store.Check(ctx, func() error { return n.checkDiskSpace(uploads) }); err != nil {
		return err
	}
	return n.copies.Upload(ctx, parts, func(ticket uint64) error {
		var g errgroup.Group
		for _, u := range uploads {
			u.Ticket = ticket
			g.Go(func() error { return n.commitUpload(ctx, u) })
		}
		return g.Wait()
	})
}

// checkDiskSpace returns the refusal that uploads would get because of full disks, so that their files do not take the last space.
func (n *Values) checkDiskSpace(uploads []*scheduler.Upload) (err error) {
	n.store.FSM.View(func(s *scheduler.State) {
		for _, u := range uploads {
			if err = uploadError(s.RoomForUpload(u)); err != nil {
				return
			}
		}
	})
	return err
}

// errFenced means that the leader or the voters have changed during an upload. Another try can succeed.
var errFenced = errors.New("the nodes have changed during the upload")
