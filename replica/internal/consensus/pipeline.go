package consensus

import (
	"errors"

	"github.com/hashicorp/raft"
)

var errPipelineRefused = errors.New("consensus: the follower has refused a message of the pipeline")

// pipeline wraps raft's pipeline, which sends messages to a follower without waiting for their
// answers. Only one goroutine calls AppendEntries.
//
// raft stops reading answers after a refusal, but may send further messages. In raft's own pipeline
// the second further message blocks for ever, and the follower gets no more entries (hashicorp/raft
// #612). The wrapper returns an error instead of sending that message.
//
// The wrapper needs no goroutine to see the answers. raft's pipeline has at most two messages in
// flight, so when it has taken a message, the answer to the previous message is complete.
type pipeline struct {
	raft.AppendPipeline
	onAccepted func(*raft.AppendEntriesRequest) // called for messages that the follower has accepted

	previous, newest exchange // the last two messages; the answer to previous is complete
}

// exchange is a message and the place for its answer.
type exchange struct {
	req  *raft.AppendEntriesRequest
	resp *raft.AppendEntriesResponse
}

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if answered := p.previous; answered.req != nil {
		if !answered.resp.Success || answered.resp.Term > answered.req.Term {
			return nil, errPipelineRefused
		}
		p.onAccepted(answered.req)
	}
	future, err := p.AppendPipeline.AppendEntries(req, resp)
	if err == nil {
		p.previous = p.newest
		p.newest = exchange{req, resp}
	}
	return future, err
}
