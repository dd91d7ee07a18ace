package consensus

import (
	"errors"

	"github.com/hashicorp/raft"
)

var errPipelineRefused = errors.New("consensus: the follower has refused a message of the pipeline")

// pipeline sends messages to a follower without waiting for their answers. Only one goroutine calls
// AppendEntries.
//
// raft stops reading answers after a refusal, but may send further messages. In raft's own pipeline
// the second of these blocks for ever, and the follower gets no more entries (hashicorp/raft #612).
// pipeline returns an error instead of sending that message.
//
// It needs no goroutine for that. raft's pipeline has two messages in flight: when it has taken a
// message, the answer to the previous one is complete.
type pipeline struct {
	raft.AppendPipeline
	accepted func(*raft.AppendEntriesRequest) // called for messages that the follower has accepted

	answered, newest exchange // the last two messages; the answer to the older one is complete
}

// exchange is a message and the place for its answer.
type exchange struct {
	req  *raft.AppendEntriesRequest
	resp *raft.AppendEntriesResponse
}

// AppendEntries implements raft.AppendPipeline.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if x := p.answered; x.req != nil {
		if !x.resp.Success || x.resp.Term > x.req.Term {
			return nil, errPipelineRefused
		}
		p.accepted(x.req)
	}
	f, err := p.AppendPipeline.AppendEntries(req, resp)
	if err == nil {
		p.answered, p.newest = p.newest, exchange{req, resp}
	}
	return f, err
}
