package values

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/semaphore"

	"farm/internal/base/memory"
	"farm/internal/base/memory/headroom"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// Values reads and stores the values of namespaces, and plans changes of them.
type Values struct {
	store  *store.Store
	copies Files
	ctx    context.Context // ends when the node stops

	uploadWindow *semaphore.Weighted // limits the bytes of chunks that are being committed
	largeValues  *semaphore.Weighted // limits the bytes of large values in memory
	bulkBytes    int64               // size of largeValues
	seen         seenValues
	checked      checkedItems
	reduced      reducedChunks
}

// New returns the values of a store. When ctx ends, nobody waits for memory any longer.
func New(ctx context.Context, st *store.Store, files Files) *Values {
	bulkBytes := min(BulkBytes, memory.PartOfLimit(bulkParts))
	return &Values{store: st, copies: files, ctx: ctx, uploadWindow: semaphore.NewWeighted(store.UploadWindow),
		largeValues: semaphore.NewWeighted(bulkBytes), bulkBytes: bulkBytes}
}

const (
	// BulkBytes limits the bytes of large values that reads and changes hold in memory at the
	// same time. Further ones wait.
	BulkBytes = 512 << 20
	// bulkParts lowers that limit to 1/bulkParts of the memory of a small node, which also holds
	// copies of the values.
	bulkParts = 8
	// maxReadAttempts is the number of attempts to read a large value if it changes during each
	// of them.
	maxReadAttempts = 10
)

// ErrChanged means that a chunk of a value was removed while the value was being read.
var ErrChanged = errors.New("the value changed while it was read")

// ItemList is a list of items. Large values are stored as chunks.
type ItemList []record.Item

// ChunkedBytes returns the size of the large values.
func (list ItemList) ChunkedBytes() (size int64) {
	for _, it := range list {
		if it.Manifest != nil {
			size += int64(it.Manifest.Size)
		}
	}
	return size
}

// ReserveMemory reserves size bytes of memory for large values, and waits until they are
// available. A request that exceeds the whole budget runs alone.
func (n *Values) ReserveMemory(size int64) (release func(), err error) {
	if size == 0 {
		return func() {}, nil
	}
	size = min(size, n.bulkBytes)
	if err := n.largeValues.Acquire(n.ctx, size); err != nil {
		return nil, err
	}
	return func() { n.largeValues.Release(size) }, nil
}

// LoadItems returns items with their complete values. It reserves memory for large values until
// release is called. The error can be ErrChanged, errs.ErrUnreachable, transfer.Lost or a
// *headroom.Error, or mean that the node is stopping.
func (n *Values) LoadItems(list ItemList) (items namespace.Items, release func(), err error) {
	if release, err = n.ReserveMemory(list.ChunkedBytes()); err != nil {
		return nil, nil, err
	}
	if err := headroom.Check(list.ChunkedBytes()); err != nil {
		release()
		return nil, nil, err
	}
	items = namespace.Items{}
	for _, it := range list {
		if items[it.Key], err = n.LoadItem(it); err != nil {
			release()
			return nil, nil, err
		}
	}
	return items, release, nil
}

// LoadItem returns the complete value of an item.
func (n *Values) LoadItem(it record.Item) ([]byte, error) {
	if it.Manifest == nil {
		return it.Value, nil
	}
	b, err := transfer.AssembleIfFits(*it.Manifest, record.MaxValueBytes, func(hashes []chunk.Hash, have func(chunk.Hash, []byte)) error {
		return n.ReadChunks(n.ctx, hashes, have)
	})
	if errors.Is(err, chunk.ErrMismatch) { // a chunk has vanished, because the value was replaced
		return nil, fmt.Errorf("%w: %w", ErrChanged, err)
	}
	return b, err
}

// LoadHead returns the part of a large variable before its data. It returns other items
// completely.
func (n *Values) LoadHead(it record.Item) ([]byte, error) {
	if it.Manifest == nil || !namespace.IsVariable(it.Key) {
		return n.LoadItem(it)
	}
	var head []byte
	err := n.ReadChunks(n.ctx, it.Manifest.Chunks[:1], func(_ chunk.Hash, b []byte) {
		if b != nil {
			head = append([]byte{}, namespace.VariableHead(b)...)
		}
	})
	if err != nil {
		return nil, err
	}
	if head == nil {
		return nil, ErrChanged
	}
	return head, nil
}

// LoaderOf returns a function that loads the large variables of list.
func (n *Values) LoaderOf(list ItemList) namespace.Loader {
	return func(key string) (b []byte, release func(), err error) {
		i := slices.IndexFunc(list, func(it record.Item) bool { return it.Key == key })
		if release, err = n.ReserveMemory(list[i : i+1].ChunkedBytes()); err != nil {
			return nil, nil, err
		}
		if b, err = n.LoadItem(list[i]); err != nil {
			release()
			return nil, nil, err
		}
		return b, release, nil
	}
}

// FindAndLoad returns the complete values of the items that the function find selects. If they
// change meanwhile, it tries again.
func (n *Values) FindAndLoad(find func(s *scheduler.State) ItemList) (items namespace.Items, release func(), err error) {
	for range maxReadAttempts {
		var list ItemList
		n.store.FSM.View(func(s *scheduler.State) { list = find(s) })
		if items, release, err = n.LoadItems(list); !errors.Is(err, ErrChanged) {
			return items, release, err
		}
	}
	return nil, nil, err
}

// MoveToChunks commits the large values of a change as chunks, and replaces them by manifests.
func (n *Values) MoveToChunks(ctx context.Context, ns string, c *record.Delta) error {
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
		m, parts := transfer.Split(c.Put[i].Value)
		hashes, _ := n.toUpload(ctx, m.Chunks)
		needed := slices.DeleteFunc(parts, func(p chunk.Chunk) bool { return !slices.Contains(hashes, p.Hash) })
		if err := n.CommitChunks(ctx, "", needed); err != nil {
			return err
		}
		c.Put[i].Value, c.Put[i].Manifest = nil, &m
	}
	return nil
}
