package tasks

import (
	"context"
	"fmt"

	"farm/internal/api"
)

// Receipt stores a note under a key unless the key already has one, and returns the stored note. An
// empty note only reads. With it, a service can recognize a repeated request that has no ID of its
// own, such as the cancellation of a job.
//
// Each token has its own keys. A key and a note can have 128 bytes, and the farm keeps the newest
// 100,000 receipts of all tokens.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) Receipt(ctx context.Context, key, note string) (string, error) {
	r, err := c.do(ctx, &api.Call{Op: &api.Call_KeepReceipt{KeepReceipt: &api.Receipt{Key: key, Note: note}}})
	if err != nil {
		return "", fmt.Errorf("receipt: %w", err)
	}
	return r.GetReceipt().GetNote(), nil
}
