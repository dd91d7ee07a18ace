package consensus

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// ackTransport is the layer of the transport that records the answers of followers. A read barrier
// may count only answers to messages that were sent after its round of heartbeats began (see
// readRounds). So ackTransport notes the newest round before it sends a message, and records that
// round for the peer if the peer accepts the message.
//
// ackTransport counts only calls of AppendEntries and ignores replication pipelines. That is
// enough, because each round sends heartbeats, which are such calls. To observe pipelines would
// cost another goroutine for each answer.
type ackTransport struct {
	transport
	address raft.ServerAddress // result of LocalAddr: see JoinAddress
	recheck func()             // called after each newer ack, to wake the read barriers

	round atomic.Uint64 // number of the newest round

	mu         sync.Mutex
	newestAck  map[raft.ServerID]ack
	lastAnswer map[raft.ServerID]time.Time // time of each peer's last answer
	lastFailed map[raft.ServerID]bool      // peers whose last message has failed
}

// ack identifies a message that a peer has accepted, by its term and by the newest round at the
// time of sending.
type ack struct{ term, round uint64 }

// SetHeartbeatHandler ignores the handler, so that raft's main loop handles heartbeats. The handler
// would run on the goroutine of the connection and race with the main loop, and logs could diverge
// (hashicorp/raft #695). While that loop is busy, inbound answers heartbeats without changing
// anything.
func (a *ackTransport) SetHeartbeatHandler(func(raft.RPC)) {}

func (a *ackTransport) LocalAddr() raft.ServerAddress { return a.address }

// AppendEntries implements raft.Transport.
func (a *ackTransport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	round := a.round.Load() // must happen before the message is sent; reads depend on this order
	err := a.transport.AppendEntries(id, to, req, resp)
	if err != nil {
		a.recordFailure(id)
		return err
	}
	a.recordAnswer(id)
	if resp.Success && resp.Term == req.Term {
		a.recordAck(id, ack{term: req.Term, round: round})
	}
	return nil
}

func (a *ackTransport) recordAnswer(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lastAnswer == nil {
		a.lastAnswer = map[raft.ServerID]time.Time{}
	}
	a.lastAnswer[id] = time.Now()
	delete(a.lastFailed, id)
}

func (a *ackTransport) recordFailure(id raft.ServerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.lastFailed == nil {
		a.lastFailed = map[raft.ServerID]bool{}
	}
	a.lastFailed[id] = true
}

// recordAck records an ack, unless the peer already has a newer ack: answers can overtake each
// other.
func (a *ackTransport) recordAck(id raft.ServerID, latest ack) {
	a.mu.Lock()
	previous := a.newestAck[id]
	newer := latest.term > previous.term || (latest.term == previous.term && latest.round > previous.round)
	if newer {
		a.newestAck[id] = latest
	}
	a.mu.Unlock()
	if newer {
		a.recheck()
	}
}

// beginRound starts a round. All messages that are sent from now on belong to this round or a later
// one.
func (a *ackTransport) beginRound() uint64 { return a.round.Add(1) }

// hasMajority reports whether a majority of the voters has accepted a message of the term that was
// sent after the round began. If this node votes, it counts as well.
func (a *ackTransport) hasMajority(servers []raft.Server, self raft.ServerID, term, round uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return isMajority(servers, func(id raft.ServerID) bool {
		newest := a.newestAck[id]
		return id == self || (newest.term == term && newest.round >= round)
	})
}

// isMajority reports whether counts returns true for more than half of the voters.
func isMajority(servers []raft.Server, counts func(raft.ServerID) bool) bool {
	voters, counted := 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if counts(s.ID) {
			counted++
		}
	}
	return counted > voters/2
}
