package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/tasks/internal/conn"
)

// A large value does not fit into a request. The client cuts it into chunks and uploads them first,
// and the request has only their manifest, the list of their hashes. An item is one stored entry of
// a namespace, such as a variable.

// variablePrefix begins the key of each item that is a variable. Its name follows.
const variablePrefix = "v/"

// Limits of large values, which travel in chunks.
const (
	// MaxSetBytes is the greatest size of the JSON of one Set, in bytes. A Go value can be as large
	// as a variable.
	MaxSetBytes = 64 << 20
	// MaxItemBytes is the greatest size of one variable in an Import or Export, encoded, in bytes.
	MaxItemBytes = conn.MaxValueBytes
	// maxPlainSet is the greatest size of a value that travels in the request itself, in bytes.
	maxPlainSet = 1 << 20
	// maxPlainPush is maxPlainSet for a value that goes to several namespaces.
	maxPlainPush = 32 << 10
	// maxImportChange is the greatest size of the keys, small values and manifests of an import, in
	// bytes.
	maxImportChange = 1 << 20
	// maxReadTries is the number of tries to read large values that change during their download.
	maxReadTries = 5
)

// uploadChunks uploads all chunks of a request. The farm keeps the first ones until the last have
// arrived.
func (c *Client) uploadChunks(ctx context.Context, chunks []chunk.Chunk) error {
	if len(chunks) == 0 {
		return nil
	}
	return c.conn.WithChunkClient(ctx, func(ctx context.Context, pc api.PartsClient) error { return transfer.Upload(ctx, pc, "", chunks) })
}

// upload is a value in chunks for one or more sets.
type upload struct {
	manifest *api.Manifest
	chunks   []chunk.Chunk

	mu     sync.Mutex
	isSent bool
}

func (u *upload) setChunks(m chunk.Manifest, chunks []chunk.Chunk) {
	u.manifest, u.chunks = transfer.EncodeManifest(&m), chunks
}

// send uploads the chunks. Further calls wait for the first one, and then send only the chunks that
// have expired.
func (u *upload) send(ctx context.Context, c *Client) error {
	u.mu.Lock()
	if u.isSent {
		u.mu.Unlock()
		return c.uploadChunks(ctx, u.chunks)
	}
	defer u.mu.Unlock()
	err := c.uploadChunks(ctx, u.chunks)
	u.isSent = err == nil
	return err
}

// checkSize returns ErrLimit for a value that is too large for a set.
func (v *sentValue) checkSize() error {
	limit := MaxSetBytes
	if v.isUnit { // a Go value in farm's own encoding, and not JSON
		limit = MaxItemBytes
	}
	if v.size() > limit {
		return fmt.Errorf("%w: the value has %d bytes, the limit is %d", ErrLimit, v.size(), limit)
	}
	return nil
}

// addValue adds a value to a request as it was given. It uploads a large one first.
func (c *Client) addValue(ctx context.Context, sent *sentValue, q *api.SetKey) error {
	maxPlain := maxPlainSet
	if sent.isShared { // the value goes to several namespaces
		maxPlain = maxPlainPush
	}
	if sent.size() <= maxPlain {
		q.Json = sent.bytes()
		return nil
	}
	sent.splitOnce.Do(func() { sent.asGiven.setChunks(transfer.Split(sent.bytes())) })
	q.Parts = sent.asGiven.manifest // the manifest of the chunks
	return sent.asGiven.send(ctx, c)
}

// importItems returns the items for an import. It uploads large ones first.
func (n *Namespace) importItems(ctx context.Context, keys []string, items map[string][]byte) ([]*api.Item, error) {
	sizes := make([]int, len(keys))
	for i, k := range keys {
		sizes[i] = len(items[k])
		if sizes[i] > MaxItemBytes {
			return nil, fmt.Errorf("%w: %s has %d bytes, the limit is %d", ErrLimit, k, sizes[i], MaxItemBytes)
		}
	}
	out := make([]*api.Item, len(keys))
	var allChunks []chunk.Chunk
	for i, isChunked := range selectImportChunks(keys, sizes) {
		out[i] = &api.Item{Key: keys[i]}
		if !isChunked {
			out[i].Value = items[keys[i]]
			continue
		}
		cutting := chunk.Short // the method of cutting decides the sizes of the chunks
		if sizes[i] >= chunk.LargeBytes && strings.HasPrefix(keys[i], variablePrefix) {
			cutting = chunk.Long
		}
		m, chunks := transfer.SplitVariable(items[keys[i]], cutting)
		out[i].Parts = transfer.EncodeManifest(&m)
		allChunks = append(allChunks, chunks...)
	}
	return out, n.c.uploadChunks(ctx, allChunks)
}

// selectImportChunks reports which items of an import travel in chunks. A namespace can have more
// small values than fit into one change. Then the largest of them become chunks too.
func selectImportChunks(keys []string, sizes []int) []bool {
	const framingBytes, manifestBytes = 8, chunk.HashBytes + 8 // upper bounds for one item, in bytes
	chunked := chunk.SelectChunked(sizes, 0 /* namespaceBytes */)
	var small []int // the items that are no chunks, but larger than a manifest
	total := 0      // size of the change
	for i, size := range sizes {
		if chunked[i] {
			size = manifestBytes * (1 + size/chunk.MinBytes)
		} else if size > manifestBytes {
			small = append(small, i)
		}
		total += framingBytes + len(keys[i]) + size
	}
	slices.SortStableFunc(small, func(a, b int) int { return sizes[b] - sizes[a] })
	for _, i := range small {
		if total <= maxImportChange {
			break
		}
		chunked[i] = true
		total += manifestBytes - sizes[i]
	}
	return chunked
}

// storedItems reads the items of the namespace in their stored form, with the manifests of large
// ones. With wholeRound, a namespace of a running loop shows the end of a whole round. Otherwise it
// shows the content that the next task will find.
func (n *Namespace) storedItems(ctx context.Context, wholeRound bool) (*api.Namespace, error) {
	return n.getNamespace(ctx, &api.GetNamespace{Name: n.name, Items: true, WholeRound: wholeRound, At: n.frozenAt})
}

func (n *Namespace) getNamespace(ctx context.Context, q *api.GetNamespace) (*api.Namespace, error) {
	r, err := n.read(ctx, &api.Call{Op: &api.Call_GetNamespace{GetNamespace: q}})
	if err != nil {
		return nil, fmt.Errorf("namespace %s: %w", n.name, err)
	}
	return r.GetNamespace(), nil
}

// readContents reads the items of the namespace and fetches the large ones whose keys are wanted.
// The receipts, which record the named work that has run in the namespace, count as such an item.
// If a chunk is gone because the namespace has changed, which is chunk.ErrMismatch, readContents
// starts again.
func (n *Namespace) readContents(ctx context.Context, wanted func(key string) bool) (*Contents, error) {
	for try := 1; ; try++ {
		ns, err := n.getNamespace(ctx, &api.GetNamespace{Name: n.name, Items: true, WholeRound: true, At: n.frozenAt, Receipts: wanted(receiptsItem)})
		if err != nil {
			return nil, err
		}
		contents := &Contents{Version: ns.GetVersion(), Items: map[string][]byte{}}
		for _, item := range ns.GetStored() {
			contents.Items[item.Key] = item.Value
			if item.Parts == nil || !wanted(item.Key) {
				continue
			}
			if contents.Items[item.Key], err = n.c.conn.Download(ctx, item.Parts); err != nil {
				break
			}
		}
		switch {
		case err == nil:
			return n.withReceipts(ctx, contents, ns)
		case !errors.Is(err, chunk.ErrMismatch):
			return nil, fmt.Errorf("namespace %s: %w", n.name, err)
		case try == maxReadTries:
			return nil, fmt.Errorf("%w: namespace %s kept changing while it was read; try again", ErrConflict, n.name)
		}
	}
}
