package tasks

import (
	"context"
	"fmt"

	"farm/api"
	"farm/internal/work/feature"
)

// Receipt stores a note under a key unless the key already has one, and returns the stored note. An empty note only reads.
// With it, a service can recognize a repeated request that has no ID of its own, such as the cancellation of a job.
//
// Each token has its own keys. A key and a note can have 128 bytes, and the farm keeps the newest 100,000 receipts of
// all tokens. Below feature level 5 it keeps none, and Receipt returns the given note.
//
// It serves farm's own tools, and other programs do not need it.
func (c *Client) Receipt(ctx context.Context, key, note string) (string, error) {
	kept, err := c.conn.Has(ctx, feature.Receipts)
	if err != nil {
		return "", fmt.Errorf("receipt: %w", err)
	}
	if !kept {
		return note, nil
	}
	r, err := c.conn.Do(ctx, &api.Call{Op: &api.Call_KeepReceipt{KeepReceipt: &api.Receipt{Key: key, Note: note}}}, false)
	if err != nil {
		return "", fmt.Errorf("receipt: %w", err)
	}
	return r.GetReceipt().GetNote(), nil
}
