package scheduler

import (
	"errors"
	"fmt"

	"farm/internal/chunk"
)

// CheckRecords reads the data that Load leaves on disk: finished tasks and jobs, items, chunks and
// checkpoints. It returns the first problem, or the first error of stop, which it calls for each record. Like all
// reads, it panics if it cannot decode an item.
func (s *State) CheckRecords(stop func() error) (err error) {
	each := func(prefix string, check func(key string, b []byte) error) {
		if err != nil {
			return
		}
		s.rec.Scan(prefix, "", func(key string, b []byte) bool {
			if problem := check(key, b); problem != nil {
				err = fmt.Errorf("record %q: %w", key, problem)
			} else {
				err = stop()
			}
			return err == nil
		})
	}
	each("p/", func(key string, b []byte) error {
		if len(b) == 0 || key != chunkKey(chunk.HashOf(b[1:])) { // the first byte is the format
			return errors.New("the chunk does not match its hash")
		}
		return nil
	})
	each("i/", func(_ string, b []byte) error {
		it, _ := readItem(b)
		return s.checkChunks(it.Manifest)
	})
	each("t/", func(_ string, b []byte) error {
		t, err := decodeTask(b)
		if err != nil {
			return err
		}
		return s.checkChunks(t.LargeResult)
	})
	each(checkpointPrefix, s.checkpoints.checkData)
	each("h/", func(_ string, b []byte) error {
		_, err := decodeJob(b)
		return err
	})
	return err
}

// checkChunks returns an error unless the chunks of a value are complete. m can be nil.
func (s *State) checkChunks(m *chunk.Manifest) error {
	if m == nil {
		return nil
	}
	var size uint64
	for _, h := range m.Chunks {
		size += uint64(len(s.Part(h)))
	}
	if size != m.Size {
		return fmt.Errorf("the value has %d bytes, but its chunks have %d", m.Size, size)
	}
	return nil
}
