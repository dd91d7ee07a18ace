package worker

import (
	"errors"
	"io"
	"os"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/headroom"
	"farm/internal/base/wire"
	"farm/internal/base/wire/frame"
	"farm/internal/chunk"
	"farm/internal/namespace"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// Large items precede their request one by one, each as a frameItem with the key and the size, and
// then its bytes. So the worker copies nothing, and the child can free each item by itself. A
// response lists the sizes of its large items, and their bytes follow its frame.

// largeItems returns the items that travel outside the frame of a response.
func largeItems(items map[string][]byte) (large map[string][]byte) {
	for key, item := range items {
		if len(item) >= chunk.LargeBytes {
			large = putItem(large, key, item)
		}
	}
	return large
}

// writeRequest sends large items and then the frame of their request. It returns the number of
// written bytes.
func (p *process) writeRequest(large map[string]*attempts.LargeItem, request [][]byte) (written int, err error) {
	// After an error, write does nothing.
	write := func(parts ...[]byte) {
		if err == nil {
			var n int
			n, err = p.link.WriteAll(parts)
			written += n
		}
	}
	for key, item := range large {
		head := wire.AppendString(frame.Start(nil, frameItem), key)
		head, _ = frame.End(wire.AppendUint(head, uint64(item.Size()))) // only a huge frame causes an error
		write(head)
		for _, c := range item.Chunks() {
			write(c.Bytes)
		}
	}
	write(request...)
	return written, err
}

// readLargeItem runs in the child. It reads the item that a frameItem announces.
func (c *connection) readLargeItem(head []byte) error {
	r := wire.NewReader(head)
	key, size := r.String(), r.Uint()
	if r.Done() != nil || size > namespace.MaxDeltaBytes {
		return frame.ErrInvalid
	}
	c.largeItems = putItem(c.largeItems, key, make([]byte, size))
	_, err := io.ReadFull(c.in, c.largeItems[key])
	return err
}

// itemSize announces a large item of a response.
type itemSize struct {
	key   string
	bytes uint64
}

// respond runs in the child. It sends a response, and then its large items.
func (c *connection) respond(resp *response) error {
	large := largeItems(resp.delta.Put)
	for key, item := range large {
		delete(resp.delta.Put, key)
		resp.trailingItems = append(resp.trailingItems, itemSize{key: key, bytes: uint64(len(item))})
	}
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	if err := c.sendLocked(frameResponse, resp.append); err != nil {
		return err
	}
	for _, announced := range resp.trailingItems {
		if _, err := c.out.Write(large[announced.key]); err != nil {
			return err
		}
	}
	return nil
}

// receiveLargeItems reads the large items that follow a response, and ends the exchange.
func (p *process) receiveLargeItems(resp *response) result {
	err := p.readTrailingItems(resp)
	if err == nil {
		return result{response: resp, answered: true, interruption: p.link.End()}
	}
	p.responseMemory.Release(resp.reservedBytes)
	if headroom.IsRefusal(err) {
		return p.failForMemory(err, afterCode)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		p.link.Expired() // records the reason, which End returns
		return result{death: p.kill(), interruption: p.link.End()}
	}
	return result{death: p.connectionLost(err), interruption: p.link.End()}
}

// readTrailingItems reads the large items of a response into its delta. Before that, their size
// must pass three limits: the budget for responses, the memory budget of the agent, and the free
// memory of this process.
func (p *process) readTrailingItems(resp *response) error {
	var total uint64
	for _, announced := range resp.trailingItems {
		if announced.bytes > uint64(p.maxResponse)-total { // a sum could overflow
			return frame.ErrInvalid
		}
		total += announced.bytes
	}
	resp.reservedBytes = p.link.ReserveMore(p.responseMemory, resp.reservedBytes, int64(total))
	if total > 0 {
		// The worker keeps all these bytes, and needs none only for a moment.
		if err := p.budgetEntry.Receive(int64(total), 0); err != nil {
			return err
		}
	}
	copied := subprocess.BlobBytes(resp.submitted...) // the report copies the arguments of messages
	if err := headroom.Check(int64(total) + int64(copied)); err != nil {
		return err
	}
	for _, announced := range resp.trailingItems {
		item, err := outcome.Allocate(int(announced.bytes))
		if err != nil {
			return err
		}
		if err := p.link.ReadFull(item); err != nil {
			return err
		}
		resp.delta.Put = putItem(resp.delta.Put, announced.key, item)
	}
	return nil
}
