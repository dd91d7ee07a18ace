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
	store *store.Store
	files Files
	ctx   context.Context // ends when the node stops

	uploadWindow *semaphore.Weighted // limits the bytes of chunks that are being committed
	largeValues  *semaphore.Weighted // limits the bytes of large values in memory
	bulkBytes    int64               // size of largeValues
	onDisk       onDiskCache         // values whose files were there a moment ago
	checked      checkedItems        // uploaded values that have passed CheckPrepared
	fromAll      fromAllChunks       // chunks that the stages of pipelines may read
}

// New returns the values of a store. When ctx ends, nobody waits for memory any longer.
func New(ctx context.Context, st *store.Store, files Files) *Values {
	bulkBytes := min(BulkBytes, memory.PartOfLimit(bulkMemoryDivisor))
	return &Values{store: st, files: files, ctx: ctx, uploadWindow: semaphore.NewWeighted(store.UploadWindow),
		largeValues: semaphore.NewWeighted(bulkBytes), bulkBytes: bulkBytes}
}

const (
	// BulkBytes limits the bytes of large values that reads and changes hold in memory at the
	// same time. Further ones wait.
	BulkBytes = 512 << 20
	// On a small node, that limit is the memory divided by bulkMemoryDivisor, because the node also
	// holds copies of the values.
	bulkMemoryDivisor = 8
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
func (v *Values) ReserveMemory(size int64) (release func(), err error) {
	if size == 0 {
		return func() {}, nil
	}
	size = min(size, v.bulkBytes)
	if err := v.largeValues.Acquire(v.ctx, size); err != nil {
		return nil, err
	}
	return func() { v.largeValues.Release(size) }, nil
}

// LoadItems returns items with their complete values. It reserves memory for large values until
// release is called. The error can be ErrChanged, errs.ErrUnreachable, transfer.Lost or a
// *headroom.Error, or mean that the node is stopping.
func (v *Values) LoadItems(list ItemList) (items namespace.Items, release func(), err error) {
	if release, err = v.ReserveMemory(list.ChunkedBytes()); err != nil {
		return nil, nil, err
	}
	if err := headroom.Check(list.ChunkedBytes()); err != nil {
		release()
		return nil, nil, err
	}
	items = namespace.Items{}
	for _, it := range list {
		if items[it.Key], err = v.LoadItem(it); err != nil {
			release()
			return nil, nil, err
		}
	}
	return items, release, nil
}

// LoadItem returns the complete value of an item.
func (v *Values) LoadItem(it record.Item) ([]byte, error) {
	if it.Manifest == nil {
		return it.Value, nil
	}
	fetch := func(hashes []chunk.Hash, visit func(chunk.Hash, []byte)) error {
		return v.ReadChunks(v.ctx, hashes, visit)
	}
	b, err := transfer.AssembleIfFits(*it.Manifest, record.MaxValueBytes, fetch)
	if errors.Is(err, chunk.ErrMismatch) { // a chunk has vanished, because the value was replaced
		return nil, fmt.Errorf("%w: %w", ErrChanged, err)
	}
	return b, err
}

// LoadHead returns the part of a large variable before its data. It returns other items
// completely.
func (v *Values) LoadHead(it record.Item) ([]byte, error) {
	if it.Manifest == nil || !namespace.IsVariable(it.Key) {
		return v.LoadItem(it)
	}
	var head []byte
	err := v.ReadChunks(v.ctx, it.Manifest.Chunks[:1], func(_ chunk.Hash, b []byte) {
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
func (v *Values) LoaderOf(list ItemList) namespace.Loader {
	return func(key string) (b []byte, release func(), err error) {
		i := slices.IndexFunc(list, func(it record.Item) bool { return it.Key == key })
		if release, err = v.ReserveMemory(list[i : i+1].ChunkedBytes()); err != nil {
			return nil, nil, err
		}
		if b, err = v.LoadItem(list[i]); err != nil {
			release()
			return nil, nil, err
		}
		return b, release, nil
	}
}

// FindAndLoad returns the complete values of the items that the function find selects. If they
// change meanwhile, it tries again.
func (v *Values) FindAndLoad(find func(s *scheduler.State) ItemList) (items namespace.Items, release func(), err error) {
	for range maxReadAttempts {
		var list ItemList
		v.store.FSM.View(func(s *scheduler.State) { list = find(s) })
		if items, release, err = v.LoadItems(list); !errors.Is(err, ErrChanged) {
			return items, release, err
		}
	}
	return nil, nil, err
}

// MoveToChunks commits the large values of a change as chunks, and replaces them by manifests.
func (v *Values) MoveToChunks(ctx context.Context, ns string, delta *record.Delta) error {
	inlineBytes := uint64(0) // bytes of the namespace that are not in chunks
	v.store.FSM.View(func(s *scheduler.State) {
		if stored := s.Namespace(ns); stored != nil {
			inlineBytes = stored.Bytes - stored.ChunkedBytes
		}
	})
	sizes := make([]int, len(delta.Put))
	for i := range delta.Put {
		sizes[i] = len(delta.Put[i].Value)
	}
	for i, large := range chunk.SelectChunked(sizes, inlineBytes) {
		if !large {
			continue
		}
		manifest, chunks := transfer.Split(delta.Put[i].Value)
		hashes, _ := v.toUpload(ctx, manifest.Chunks)
		needed := slices.DeleteFunc(chunks, func(p chunk.Chunk) bool { return !slices.Contains(hashes, p.Hash) })
		if err := v.CommitChunks(ctx, "" /* owner */, needed); err != nil {
			return err
		}
		delta.Put[i].Value, delta.Put[i].Manifest = nil, &manifest
	}
	return nil
}
