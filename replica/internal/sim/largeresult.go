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

// enlarge turns the result of some reports into a large one. The task ID decides which.
func (k *worker) enlarge(r *api.Complete) {
	if hashOf("large "+r.Task)%4 > 0 || r.Outcome.Error != nil {
		return
	}
	own := mustMarshal(r.Outcome)
	m := &chunk.Manifest{Size: uint64(len(sharedChunk) + len(own))}
	for _, b := range [][]byte{sharedChunk, own} {
		h := chunk.HashOf(b)
		m.Chunks = append(m.Chunks, h)
		k.w.chunks[h] = b
	}
	r.Outcome, r.LargeResult = &api.Outcome{}, transfer.EncodeManifest(m)
}

// uploadChunks uploads the chunks of a report before the report itself. For some reports the first
// try uploads nothing, as if the chunks had expired.
func (n *node) uploadChunks(c *record.Complete) {
	if c.LargeResult == nil {
		return
	}
	// With only planned ends, no store interval may be lost. But the next report of a working copy
	// would overtake the delayed report, and that would cost the store interval.
	mayExpire := !n.w.plan.hasOnlyPlannedEnds()
	if lost := c.Task + c.Worker; hashOf("lost "+lost)%4 == 0 && !n.w.chunksLost[lost] && mayExpire {
		n.w.chunksLost[lost] = true
		return
	}
	for _, h := range c.LargeResult.Chunks {
		n.propose(&record.Upload{Owner: c.Worker, Hash: h, Bytes: n.w.chunks[h]}, func(record.Result, error) {})
	}
}

// foldedResults returns the results that a fold must combine.
func (k *worker) foldedResults(in *api.Assign) [][]byte {
	if in.LargeResult == nil {
		return in.Results
	}
	m, err := transfer.DecodeManifest(in.LargeResult)
	if err != nil {
		k.w.fail("panic", "decode the manifest for fold %s: %v", in.Task, err)
	}
	b, err := chunk.Join(*m, m.Size, k.w.checker.state.Part)
	if t := k.w.checker.state.Task(in.Task); err != nil && t != nil && t.State == record.Running {
		k.w.fail("chunks", "fold %s cannot read its result: %v", in.Task, err)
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
		t := c.state.Task(id)
		if t == nil || t.LargeResult == nil {
			continue
		}
		if !t.State.Final() {
			c.w.fail("chunks", "task %s is %s, but already has a result", id, t.State)
		}
		for _, h := range t.LargeResult.Chunks {
			refs[h] = true
			if c.state.Part(h) == nil {
				c.w.fail("chunks", "a chunk of the result of task %s is missing", id)
			}
		}
	}
	if c.w.plan.objects || c.w.plan.effects || len(c.deployments) > 0 { // programs have chunks too, and stay for a while after their last use
		return
	}
	stored := 0
	// The records of chunks.
	c.records.Scan("p/", "", func(string, []byte) bool { stored++; return true })
	if uploads, _ := c.state.Uploads(); stored != len(refs)+uploads {
		c.w.fail("chunks", "the state has %d chunks, want %d of results and %d recent uploads", stored, len(refs), uploads)
	}
}
