package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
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

func TestAbandonedReadGivesItsGPUToATask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withOffer)
		r.Add(r.manual(kinds.Program))
		s := r.run(r.manual(kinds.Cell))
		in := &api.Assign{Read: 1, Namespace: "a", Load: &api.Load{Version: 1}}
		in.Resources = &api.Resources{Counted: map[string]uint32{"gpu": 2}}
		s.say(&api.Instruction{Do: &api.Instruction_Assign{Assign: in}})
		r.expect("start  as program")
		s.say(&api.Instruction{Do: &api.Instruction_EndRead{EndRead: 1}}, asking("small", 0, 0, 1))
		r.expect("start small as cell")
		r.expectNothing()
		s.say(asking("large", 0, 0, 2))
		r.expect("discard ")
		r.finish("")
		r.expect("start large as cell")
	})
}
