package worker

import (
	"errors"
	"io"
	"maps"
	"os"

	"farm/internal/wire"
	"farm/internal/wire/frame"
	"farm/namespace"
)

// Large items precede their request one by one, each as a frameItem with the key and the size, and then its bytes.
// So the worker copies nothing, and the child can free each item by itself. A response lists the sizes of its large
// items, and their bytes follow its frame.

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
	if r.Done() != nil || size > namespace.MaxDeltaBytes {
		return frame.ErrInvalid
	}
	c.large = putItem(c.large, key, make([]byte, size))
	_, err := io.ReadFull(c.in, c.large[key])
	return err
}

// itemSize announces a large item of a response.
type itemSize struct {
	key   string
	bytes uint64
}

// respond sends a response, and then its large items.
func (c *connection) respond(resp *response) error {
	large := largeItems(resp.delta.Put)
	for key, item := range large {
		delete(resp.delta.Put, key)
		resp.following = append(resp.following, itemSize{key, uint64(len(item))})
	}
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	if err := c.sendLocked(frameResponse, resp.append); err != nil {
		return err
	}
	for _, x := range resp.following {
		if _, err := c.out.Write(large[x.key]); err != nil {
			return err
		}
	}
	return nil
}

// receive reads the large items that follow a response, and ends the exchange.
func (p *process) receive(resp *response) result {
	err := p.readFollowing(resp)
	if err == nil {
		return result{response: resp, interruption: p.link.End()}
	}
	p.responseMemory.Release(resp.reservedBytes)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		p.link.Expired()
		return result{death: p.kill(), interruption: p.link.End()}
	}
	return result{death: p.connectionLost(err), interruption: p.link.End()}
}

func (p *process) readFollowing(resp *response) error {
	var total uint64
	for _, x := range resp.following {
		if x.bytes > uint64(p.maxResponse)-total {
			return frame.ErrInvalid
		}
		total += x.bytes
	}
	resp.reservedBytes = p.link.ReserveMore(p.responseMemory, resp.reservedBytes, int64(total))
	for _, x := range resp.following {
		item := make([]byte, x.bytes)
		if err := p.link.ReadFull(item); err != nil {
			return err
		}
		resp.delta.Put = putItem(resp.delta.Put, x.key, item)
	}
	return nil
}
