package values

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	"farm/internal/chunk"
	"farm/internal/namespace"
	"farm/scheduler"
)

// A prepared value is the item of a variable that the client has encoded and uploaded itself. The
// node checks it chunk by chunk, so the value is never in memory as a whole.

const (
	// maxCheckedItems limits the items whose checks a node remembers.
	maxCheckedItems = 1024
	// checkBytes is the memory for the chunks that one check holds at a time.
	checkBytes = 4 << 20
)

// checkedItems remembers the items that are sound, or are being checked. So a value for a whole
// group is read only once.
type checkedItems struct {
	mu         sync.Mutex
	byManifest map[[sha256.Size]byte]func() error // each function waits for the result of its check
}

// once calls check unless another call for the manifest has succeeded or is running.
func (c *checkedItems) once(m *chunk.Manifest, check func() error) error {
	key := sha256.Sum256(m.AppendTo(nil))
	c.mu.Lock()
	result := c.byManifest[key]
	if result == nil {
		// A full cache begins anew.
		if c.byManifest == nil || len(c.byManifest) == maxCheckedItems {
			c.byManifest = map[[sha256.Size]byte]func() error{}
		}
		result = sync.OnceValue(check)
		c.byManifest[key] = result
	}
	c.mu.Unlock()
	err := result()
	if err != nil { // the cause can be temporary, so do not remember the error
		c.mu.Lock()
		delete(c.byManifest, key)
		c.mu.Unlock()
	}
	return err
}

// CheckPrepared checks the data of a variable's item that a client has uploaded, and returns its
// first chunk. The error is namespace.ErrBadValue, or an error of LoadItems.
func (v *Values) CheckPrepared(m *chunk.Manifest) (first []byte, err error) {
	var isComplete bool
	v.store.FSM.View(func(s *scheduler.State) {
		first = s.Part(m.Chunks[0])
		isMissing := func(h chunk.Hash) bool { return !v.store.FSM.InChunkFile(h) && s.Part(h) == nil }
		isComplete = !slices.ContainsFunc(m.Chunks, isMissing)
	})
	switch {
	case !isComplete:
		return nil, ErrChanged
	case first == nil: // readers take the types from the state, so the chunk must not be in a file
		return nil, fmt.Errorf("%w: its first chunk does not begin a variable", namespace.ErrBadValue)
	}
	return first, v.checked.once(m, func() error {
		release, err := v.ReserveMemory(min(int64(m.Size), checkBytes))
		if err != nil {
			return err
		}
		defer release()
		return namespace.CheckItem(int(m.Size), first, v.chunkReader(m.Chunks[1:]))
	})
}

// chunkReader returns a function that returns the next of some chunks, and nil after the last one.
func (v *Values) chunkReader(hashes []chunk.Hash) func() ([]byte, error) {
	return func() (next []byte, err error) {
		if len(hashes) == 0 {
			return nil, nil
		}
		err = v.ReadChunks(v.ctx, hashes[:1], func(_ chunk.Hash, b []byte) { next = b })
		if err == nil && next == nil {
			err = ErrChanged
		}
		hashes = hashes[1:]
		return next, err
	}
}

// areEqual reports whether an uploaded value has the content of a stored one, which may have been
// cut in other places.
func (v *Values) areEqual(uploaded, stored *chunk.Manifest) bool {
	if stored.Size != uploaded.Size {
		return false
	}
	same := 0 // number of equal chunks at the start, which need no reading
	for same < min(len(uploaded.Chunks), len(stored.Chunks)) && uploaded.Chunks[same] == stored.Chunks[same] {
		same++
	}
	// Read both values side by side, and compare as many bytes as both have available.
	var unread [2][]byte
	readers := [2]func() ([]byte, error){v.chunkReader(uploaded.Chunks[same:]), v.chunkReader(stored.Chunks[same:])}
	for {
		for i, next := range readers {
			if len(unread[i]) > 0 {
				continue
			}
			var err error
			if unread[i], err = next(); err != nil {
				return false
			}
		}
		size := min(len(unread[0]), len(unread[1]))
		if size == 0 || !bytes.Equal(unread[0][:size], unread[1][:size]) {
			return len(unread[0])+len(unread[1]) == 0 // equal only if both have ended
		}
		unread[0], unread[1] = unread[0][size:], unread[1][size:]
	}
}
