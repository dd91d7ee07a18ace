package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"farm/api"
	"farm/internal/chunk"
	"farm/internal/run/agent/attempts"
)

// emptyStore is a farm that has dropped all chunks.
type emptyStore struct{ ChunkStore }

func (emptyStore) Get(context.Context, []chunk.Hash, func(chunk.Hash, []byte)) error { return nil }

func TestReadDoesNotWaitForTheChunksOfAnOldVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Chunks = emptyStore{} })
		in := &api.Assign{Read: 1, Namespace: "a", Load: &api.Load{Version: 1}}
		r.tracker.Handle(&api.Instruction{Do: &api.Instruction_Assign{Assign: in}}, time.Now())
		var read *attempts.Attempt
		r.tracker.StartReads(time.Now(), func(a *attempts.Attempt) attempts.Execution {
			read = a
			return manualRun{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		old := attempts.StoredItem(chunk.Manifest{Size: 1, Chunks: []chunk.Hash{{1}}}, []byte("x"))
		err := r.FetchItems(ctx, read, map[string]*attempts.LargeItem{"v/x": old}, func() bool { return false })
		if !errors.Is(err, ErrReadAgain) {
			t.Errorf("the fetch ends with %v", err)
		}
	})
}
