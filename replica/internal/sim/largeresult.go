package sim

import (
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/scheduler/record"
)

// This file covers large results, which farm stores as chunks beside their task. Each simulated
// large result has two chunks: one that all of them share, and one of its own. So the checks notice
// if farm removes a chunk that another task still needs.

// sharedChunk is an encoded message with only a field that resultOf ignores.
var sharedChunk = mustMarshal(&api.Outcome{Type: "large"})

func mustMarshal(o proto.Message) []byte {
	b, err := proto.Marshal(o)
	if err != nil {
		panic(err)
	}
	return b
}

// mayChunkResult turns the result of some reports into a large one. The task ID decides which.
func (w *worker) mayChunkResult(r *api.Complete) {
	if hashOf("large "+r.Task)%4 > 0 || r.Outcome.Error != nil {
		return
	}
	ownChunk := mustMarshal(r.Outcome)
	manifest := &chunk.Manifest{Size: uint64(len(sharedChunk) + len(ownChunk))}
	for _, b := range [][]byte{sharedChunk, ownChunk} {
		h := chunk.HashOf(b)
		manifest.Chunks = append(manifest.Chunks, h)
		w.world.chunks[h] = b
	}
	r.Outcome, r.LargeResult = &api.Outcome{}, transfer.EncodeManifest(manifest)
}

// uploadChunks uploads the chunks of a report before the report itself. For some reports the first
// try uploads nothing, as if the chunks had expired.
func (n *node) uploadChunks(report *record.Complete) {
	if report.LargeResult == nil {
		return
	}
	// If the workers of a plan end only by draining, no store interval may be lost. Expired chunks
	// delay a report, so the next report of its working copy would overtake it, and that would cost
	// the store interval.
	mayExpire := !n.world.plan.hasOnlyPlannedEnds()
	if reportKey := report.Task + report.Worker; hashOf("lost "+reportKey)%4 == 0 && !n.world.chunksLost[reportKey] && mayExpire {
		n.world.chunksLost[reportKey] = true
		return
	}
	for _, h := range report.LargeResult.Chunks {
		n.propose(&record.Upload{Owner: report.Worker, Hash: h, Bytes: n.world.chunks[h]}, func(record.Result, error) {})
	}
}

// foldedResults returns the results that a fold must combine.
func (w *worker) foldedResults(assign *api.Assign) [][]byte {
	if assign.LargeResult == nil {
		return assign.Results
	}
	manifest, err := transfer.DecodeManifest(assign.LargeResult)
	if err != nil {
		w.world.fail("panic", "decode the manifest for fold %s: %v", assign.Task, err)
	}
	b, err := chunk.Join(*manifest, manifest.Size, w.world.checker.state.Part)
	if actual := w.world.checker.state.Task(assign.Task); err != nil && actual != nil && actual.State == record.Running {
		w.world.fail("chunks", "fold %s cannot read its result: %v", assign.Task, err)
	}
	o := &api.Outcome{}
	if err != nil || proto.Unmarshal(b, o) != nil {
		return nil
	}
	return o.Results
}

// checkChunksEvery is the number of entries between two checks of all chunks.
const checkChunksEvery = 32

// checkChunks checks that the state contains exactly the chunks of finished tasks and the
// recent uploads.
func (c *checker) checkChunks() {
	refs := map[chunk.Hash]bool{}
	for id := range c.tasks {
		actual := c.state.Task(id)
		if actual == nil || actual.LargeResult == nil {
			continue
		}
		if !actual.State.Final() {
			c.world.fail("chunks", "task %s is %s, but already has a result", id, actual.State)
		}
		for _, h := range actual.LargeResult.Chunks {
			refs[h] = true
			if c.state.Part(h) == nil {
				c.world.fail("chunks", "a chunk of the result of task %s is missing", id)
			}
		}
	}
	// Programs have chunks too, which stay for a while after their last use. No count is possible
	// then.
	if c.world.plan.objects || c.world.plan.effects || len(c.deployments) > 0 {
		return
	}
	stored := 0
	c.records.Scan(chunkPrefix, "", func(string, []byte) bool {
		stored++
		return true
	})
	if uploads, _ := c.state.Uploads(); stored != len(refs)+uploads {
		c.world.fail("chunks", "the state has %d chunks, want %d of results and %d recent uploads", stored, len(refs), uploads)
	}
}
