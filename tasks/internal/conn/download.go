package conn

import (
	"context"
	"fmt"

	"farm/internal/api"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// MaxValueBytes is the greatest size of a value that a client reads into its memory.
const MaxValueBytes = 514 << 20

// Download downloads a large value. It returns chunk.ErrMismatch if the farm no longer has it.
func (c *Conn) Download(ctx context.Context, m *api.Manifest) (b []byte, err error) {
	manifest, err := transfer.DecodeManifest(m)
	if err != nil {
		return nil, err
	}
	if manifest.Size > MaxValueBytes {
		return nil, fmt.Errorf("%w: a value of %d bytes, the limit is %d", ErrLimit, manifest.Size, MaxValueBytes)
	}
	// A lack of memory in this process bypasses WithChunkClient, which would retry in vain.
	var refusal error
	err = c.WithChunkClient(ctx, func(ctx context.Context, client api.PartsClient) (err error) {
		b, err = transfer.DownloadValue(ctx, client, *manifest, MaxValueBytes)
		if headroom.IsRefusal(err) {
			refusal = err
			return nil
		}
		return err
	})
	if refusal != nil {
		return nil, fmt.Errorf("%w: %w", ErrLimit, refusal)
	}
	return b, err
}

// GetChunks downloads chunks, and passes each to the callback. It implements transfer.Get.
func (c *Conn) GetChunks(ctx context.Context, hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
	return c.WithChunkClient(ctx, func(ctx context.Context, client api.PartsClient) error {
		return transfer.Download(ctx, client, hashes, have)
	})
}
