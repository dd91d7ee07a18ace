package agent

import (
	"context"
	"errors"
	"io"
	"slices"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// Download opens a value of the farm, such as an attachment. While the farm is unreachable, Read
// waits for it until ctx ends. The caller must close the reader, and must not hold the lock.
func (a *Agent) Download(ctx context.Context, manifest *api.Manifest) io.ReadCloser {
	return transfer.NewReader(ctx, a.getWithRetries, manifest)
}

// DownloadAll is like Download for values that the caller reads one after the other. Small values
// share their requests.
func (a *Agent) DownloadAll(ctx context.Context, values []*api.Manifest) *transfer.Reader {
	return transfer.NewReader(ctx, a.getWithRetries, values...)
}

// getWithRetries implements transfer.Get. It repeats failed transfers until ctx ends, unless a
// chunk is lost.
func (a *Agent) getWithRetries(ctx context.Context, hashes []chunk.Hash, receive func(chunk.Hash, []byte)) error {
	if a.cfg.GetChunks == nil {
		return errors.New("the worker cannot read chunks")
	}
	for delay := TransferDelayMin; ; {
		arrived := make(map[chunk.Hash]bool, len(hashes))
		err := a.cfg.GetChunks(ctx, hashes, func(h chunk.Hash, b []byte) {
			arrived[h] = true
			receive(h, b)
		})
		hashes = slices.DeleteFunc(slices.Clone(hashes), func(h chunk.Hash) bool { return arrived[h] })
		switch {
		case len(hashes) == 0:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case transfer.IsLost(err):
			return err
		case err == nil: // the leader has confirmed that a chunk is missing, and the reader names it
			return nil
		}
		a.cfg.Log.Warn("cannot fetch the files of a task; retrying", "error", err, "retry_in", delay)
		if !WaitAndDouble(ctx, &delay) {
			return ctx.Err()
		}
	}
}
