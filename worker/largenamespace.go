package worker

import (
	"io"
	"maps"
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/wire"
	"farm/internal/wire/frame"
	"farm/namespace"
)

// Large items precede their request one by one, each as a frameItem with the key and the size, and then its bytes.
// So the worker copies nothing, and the child can free each item by itself.

// separateLargeItems moves the large items of the namespace out of the frame of a request.
func (req *request) separateLargeItems() {
	items := req.loadedItems()
	req.large = largeItems(*items)
	if req.large != nil {
		*items = maps.Clone(*items)
		maps.DeleteFunc(*items, func(key string, _ []byte) bool { return req.large[key] != nil })
	}
}

// addLargeItems undoes separateLargeItems in the child.
func (req *request) addLargeItems(large map[string][]byte) {
	items := req.loadedItems()
	for key, item := range large {
		*items = putItem(*items, key, item)
	}
}

func (req *request) loadedItems() *map[string][]byte {
	if req.mode == loadDelta {
		return &req.delta.Put
	}
	return &req.items
}

// writeRequest sends large items and then the frame of their request. It returns the number of written bytes.
func (p *process) writeRequest(large map[string][]byte, request []byte) (written int, err error) {
	for key, item := range large {
		head := wire.AppendString(frame.Start(nil, frameItem), key)
		head, _ = frame.End(wire.AppendUint(head, uint64(len(item)))) // it is small
		for _, b := range [][]byte{head, item} {
			n, err := p.link.Write(b)
			written += n
			if err != nil {
				return written, err
			}
		}
	}
	n, err := p.link.Write(request)
	return written + n, err
}

// readLargeItem reads the item that a frameItem announces.
func (c *connection) readLargeItem(head []byte) error {
	r := wire.NewReader(head)
	key, size := r.String(), r.Uint()
	if r.Done() != nil || size > namespace.MaxValueBytes {
		return frame.ErrInvalid
	}
	c.large = putItem(c.large, key, make([]byte, size))
	_, err := io.ReadFull(c.in, c.large[key])
	return err
}

// A child with a namespace of largeNamespace bytes or more gets further memory, its room. A process cannot give
// mapped memory back, so its room never shrinks. Such a child serves only that namespace, and ends without it.
const (
	largeNamespace = 4 << 20
	baseRoom       = 256 << 20 // for the outlines of variables, see package changes
	roomPerByte    = 3         // for an item, its decoded value, and its next version
)

// growRoom adapts the room of a child to its namespace. The caller must hold the lock.
func (c *child) growRoom() {
	if size := c.namespace.ItemBytes; size >= largeNamespace {
		c.room = max(c.room, min(baseRoom+roomPerByte*size, c.executor.cfg.Memory))
	}
}

// loadMode returns the cheapest way to load a namespace, which can be nil, into the child.
func (c *child) loadMode(ns *attempts.CachedNamespace) loadMode {
	switch {
	case ns == nil || c.namespace != ns:
		return loadAll
	case c.contentID == ns.Content:
		return loadNothing
	case ns.LastUpdate != nil && ns.LastUpdate.From == c.contentID:
		return loadDelta
	}
	return loadAll
}

// retireVacated ends the idle children that have lost their large namespaces. The caller must hold the lock.
func (e *cellExecutor) retireVacated() {
	for _, c := range slices.Clone(e.children) {
		vacated := c.namespace == nil || c.namespace.Items == nil
		if c.room > 0 && !c.busy && vacated {
			e.retire(c)
			e.startSpares()
		}
	}
}
