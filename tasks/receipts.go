package tasks

import (
	"context"
	"crypto/rand"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
)

// A namespace keeps a receipt of each named task that has run in it, so that a repeated script
// skips the task. The farm stores receipts apart from the variables, but an export has them as one
// more item, with the key receiptsItem.
const receiptsItem = "h/receipts"

// withReceipts adds the receipts to the contents of a namespace. The given answer has their first
// page.
func (n *Namespace) withReceipts(ctx context.Context, c *Contents, page *api.Namespace) (_ *Contents, err error) {
	receipts := page.GetReceipts()
	for len(page.GetNextReceiptsPage()) > 0 {
		if page, err = n.getNamespace(ctx, &api.GetNamespace{Name: n.name, ReceiptsPage: page.NextReceiptsPage}); err != nil {
			return nil, err
		}
		receipts = append(receipts, page.GetReceipts()...)
	}
	if len(receipts) > 0 {
		c.Items[receiptsItem] = receipts
	}
	return c, nil
}

// splitReceipts cuts the receipts of one import into chunks. A random salt keeps them from sharing
// chunks with other values; see chunk.Salt. The manifest is nil without receipts.
func splitReceipts(receipts []byte) (*api.Manifest, []chunk.Chunk) {
	if len(receipts) == 0 {
		return nil, nil
	}
	var salt chunk.Salt
	rand.Read(salt[:]) // it never fails
	m, chunks := salt.Split(receipts)
	return transfer.EncodeManifest(&m), chunks
}
