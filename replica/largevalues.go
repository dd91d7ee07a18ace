package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/semaphore"

	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/namespace"
	"farm/replica/internal/store"
	"farm/scheduler"
)

// valueKit reads and stores the values of namespaces, and plans changes of them.
type valueKit struct {
	store *store.Store
	ctx   context.Context // ends when the node stops

	uploadWindow *semaphore.Weighted // limits the bytes of chunks that are being committed
	largeValues  *semaphore.Weighted // limits the bytes of large values in memory
}

// newValues returns the values of a store. When ctx ends, nobody waits for memory any longer.
func newValues(ctx context.Context, st *store.Store) *valueKit {
	return &valueKit{st, ctx, semaphore.NewWeighted(store.UploadWindow), semaphore.NewWeighted(BulkBytes)}
}

const (
	// BulkBytes limits the bytes of large values that reads and changes hold in memory at the
	// same time. Further ones wait.
	BulkBytes = 512 << 20
	// maxReadAttempts is the number of attempts to read a large value if it changes during each
	// of them.
	maxReadAttempts = 10
)

// errChanged means that a chunk of a value was removed while the value was being read.
var errChanged = errors.New("the value changed while it was read")

// itemList is a list of items. Large values are stored as chunks.
type itemList []scheduler.Item

// chunkedBytes returns the size of the large values.
func (list itemList) chunkedBytes() (size int64) {
	for _, it := range list {
		if it.Manifest != nil {
			size += int64(it.Manifest.Size)
		}
	}
	return size
}

// reserveMemory reserves size bytes of memory for large values, and waits until they are
// available.
func (n *valueKit) reserveMemory(size int64) (release func(), err error) {
	if size == 0 {
		return func() {}, nil
	}
	size = min(size, BulkBytes)
	if err := n.largeValues.Acquire(n.ctx, size); err != nil {
		return nil, err
	}
	return func() { n.largeValues.Release(size) }, nil
}

// loadItems returns items with their complete values. It reserves memory for large values until
// release is called. The error can be errChanged, or mean that the node is stopping.
func (n *valueKit) loadItems(list itemList) (items namespace.Items, release func(), err error) {
	if release, err = n.reserveMemory(list.chunkedBytes()); err != nil {
		return nil, nil, err
	}
	items = namespace.Items{}
	for _, it := range list {
		if items[it.Key], err = n.loadItem(it); err != nil {
			release()
			return nil, nil, err
		}
	}
	return items, release, nil
}

// loadItem returns the complete value of an item.
func (n *valueKit) loadItem(it scheduler.Item) ([]byte, error) {
	if it.Manifest == nil {
		return it.Value, nil
	}
	b, err := transfer.Assemble(*it.Manifest, scheduler.MaxValueBytes, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		n.readChunks(hashes, have)
		return nil
	})
	if errors.Is(err, chunk.ErrMismatch) {
		return nil, fmt.Errorf("%w: %w", errChanged, err)
	}
	return b, err
}

// loadHead returns the part of a large variable before its data. It returns other items
// completely.
func (n *valueKit) loadHead(it scheduler.Item) ([]byte, error) {
	if it.Manifest == nil || !namespace.IsVariable(it.Key) {
		return n.loadItem(it)
	}
	var head []byte
	n.readChunks(it.Manifest.Chunks[:1], func(_ chunk.Hash, b []byte) {
		if b != nil {
			head = append([]byte{}, namespace.VariableHead(b)...)
		}
	})
	if head == nil {
		return nil, errChanged
	}
	return head, nil
}

// loaderOf returns a function that loads the large variables of list.
func (n *valueKit) loaderOf(list itemList) namespace.Loader {
	return func(key string) (b []byte, release func(), err error) {
		i := slices.IndexFunc(list, func(it scheduler.Item) bool { return it.Key == key })
		if release, err = n.reserveMemory(list[i : i+1].chunkedBytes()); err != nil {
			return nil, nil, err
		}
		if b, err = n.loadItem(list[i]); err != nil {
			release()
			return nil, nil, err
		}
		return b, release, nil
	}
}

// findAndLoad returns the complete values of the items that find returns. If they change
// meanwhile, it tries again.
func (n *valueKit) findAndLoad(find func(s *scheduler.State) itemList) (items namespace.Items, release func(), err error) {
	for range maxReadAttempts {
		var list itemList
		n.store.FSM.View(func(s *scheduler.State) { list = find(s) })
		if items, release, err = n.loadItems(list); !errors.Is(err, errChanged) {
			return items, release, err
		}
	}
	return nil, nil, err
}

// moveToChunks commits the large values of a change as chunks, and replaces them by manifests.
func (n *valueKit) moveToChunks(ctx context.Context, ns string, c *scheduler.Delta) error {
	inlineBytes := uint64(0) // bytes of the namespace that are not in chunks
	n.store.FSM.View(func(s *scheduler.State) {
		if x := s.Namespace(ns); x != nil {
			inlineBytes = x.Bytes - x.ChunkedBytes
		}
	})
	sizes := make([]int, len(c.Put))
	for i := range c.Put {
		sizes[i] = len(c.Put[i].Value)
	}
	for i, large := range chunk.SelectChunked(sizes, inlineBytes) {
		if !large {
			continue
		}
		m, parts := chunk.Split(c.Put[i].Value)
		var needed []chunk.Chunk
		n.store.FSM.View(func(s *scheduler.State) {
			for _, p := range parts {
				if s.Needed(p.Hash) {
					needed = append(needed, p)
				}
			}
		})
		if err := n.commitChunks(ctx, "", needed); err != nil {
			return err
		}
		c.Put[i].Value, c.Put[i].Manifest = nil, &m
	}
	return nil
}
