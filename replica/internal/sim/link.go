package sim

import (
	"errors"
	"time"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/leases"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file has the stream between a worker and a node, and what the node does with the messages
// that arrive on it.

// link is a stream between a worker and the node that the worker considers the leader.
// Messages arrive in order until the stream breaks. It implements leases.Link.
type link struct {
	node        *node
	worker      *worker
	incarnation uint64
	nodeLife    int // node.life when the stream was opened
	opened      time.Time

	session *leases.Session
	unsent  []*api.Instruction
	sending bool              // a call of send is scheduled
	ended   bool              // the node ended it
	broken  bool              // it is broken, so no more messages arrive in either direction
	started map[string]uint32 // by task: the attempt whose start the worker has reported

	inFlight                               int           // messages that the node has sent and the worker has not handled
	lastArrivalAtWorker, lastArrivalAtNode time.Duration // arrival times of the last messages
}

// isNodeAlive reports whether the node has run without a crash since the stream was opened.
func (l *link) isNodeAlive() bool { return l.node.up && l.node.life == l.nodeLife }

// unlinkWorker lets the worker notice that the stream is no longer usable.
func (l *link) unlinkWorker() { l.worker.whenRunning(func() { l.worker.unlink(l) }) }

// Push implements leases.Link.
func (l *link) Push(i *api.Instruction) {
	l.unsent = append(l.unsent, i)
	delete(l.started, i.GetAssign().GetTask()) // an earlier task can have had the same ID
	if i.GetPiece() != nil {                   // a message of a loop's fast path
		l.mayBreakSuperstep()
	}
}

// End implements leases.Link.
func (l *link) End(why error) {
	if errors.Is(why, leases.ErrGivenUp) && len(l.unsent) > 0 {
		l.send() // a real stream can send earlier instructions before it ends
	}
	l.ended = true
	if errors.Is(why, leases.ErrStopped) {
		l.node.world.after(0, func() { l.worker.whenRunning(l.obeyStop) }) // an operator has stopped the worker
	}
	l.node.world.after(l.node.messageDelay(), l.unlinkWorker)
}

// cut breaks the stream. Each side notices it after some time.
func (l *link) cut() {
	if l.broken {
		return
	}
	l.broken = true
	w := l.node.world
	w.after(w.randomDuration(l.worker.rnd, time.Millisecond, 600*time.Millisecond), l.unlinkWorker)
	if l.worker.rnd.IntN(2) == 0 {
		w.after(w.randomDuration(l.worker.rnd, time.Millisecond, 600*time.Millisecond), l.breakSession)
	}
}

// breakSession tells the node's session that the stream is broken.
func (l *link) breakSession() {
	if l.session != nil && l.isNodeAlive() {
		l.session.StreamBroke(l.node.world.monotonicNow())
	}
}

// sendInstructions sends the collected instructions to the workers, and forgets the dead streams.
func (n *node) sendInstructions() {
	kept := n.links[:0]
	for _, l := range n.links {
		if l.ended || l.broken {
			continue
		}
		kept = append(kept, l)
		if len(l.unsent) > 0 && !l.sending {
			l.sending = true
			n.after(n.messageDelay(), l.send)
		}
	}
	clear(n.links[len(kept):])
	n.links = kept
}

// send sends the collected instructions as one message, which overtakes no earlier one.
func (l *link) send() {
	l.sending = false
	if l.ended || l.broken {
		return
	}
	instructions := l.unsent
	l.unsent = nil
	l.inFlight++
	l.lastArrivalAtWorker = max(l.lastArrivalAtWorker, l.node.world.now+l.node.messageDelay())
	l.node.world.at(l.lastArrivalAtWorker, func() {
		if !l.broken {
			l.worker.whenRunning(func() { l.worker.receive(l, instructions) })
		}
	})
}

// sendToNode sends a message from the worker to the node.
func (l *link) sendToNode(m *api.FromWorker) {
	if l.broken {
		return
	}
	l.lastArrivalAtNode = max(l.lastArrivalAtNode, l.node.world.now+l.node.world.randomDuration(l.worker.rnd, 100*time.Microsecond, 3*time.Millisecond))
	l.node.world.at(l.lastArrivalAtNode, func() {
		if l.broken || l.ended {
			return
		}
		if !l.isNodeAlive() { // the node crashed before it knew this stream
			l.cut()
			return
		}
		l.node.receive(l, m)
	})
}

// receive handles a message from a worker.
func (n *node) receive(l *link, m *api.FromWorker) {
	n.recordSignOfLife(l)
	if m.Hello != nil {
		n.admitWorker(l, m.Hello)
		return
	}
	if l.session == nil {
		return
	}
	for _, began := range m.Began {
		l.started[began.Task] = began.Attempt
	}
	l.session.RecordMessage(m, n.world.monotonicNow())
	n.receivePieces(l, m.Pieces)
	cmds, err := l.session.Commands(m)
	if err != nil {
		n.world.fail("panic", "encode a report: %v", err)
	}
	for _, cmd := range cmds {
		n.proposeFromWorker(l, cmd)
	}
	n.handleCheckpoints(l, m.Checkpoints)
}

// proposeFromWorker proposes one command of a worker's message. It tells the worker if farm refuses
// a report.
func (n *node) proposeFromWorker(l *link, cmd record.Command) {
	report, isReport := cmd.(*record.Complete)
	if isReport {
		n.uploadChunks(report)
		// A batch that has yielded or can be divided needs new tasks, its parts, for its inputs.
		if report.Yield != nil || (n.world.plan.pipelines && apiconv.MayDivide(report)) {
			n.machine.View(func(s *scheduler.State) { apiconv.AddParts(s, report) })
		}
	}
	n.propose(cmd, func(result record.Result, err error) {
		switch {
		case err != nil && !l.ended:
			l.End(err)
		case isReport && result.Code == record.Stale:
			l.session.RefuseReport(report)
			n.sendInstructions()
		case isReport && result.Code == record.Missing:
			l.session.RequestChunks(report)
			n.sendInstructions()
		}
	})
}

// admitWorker registers a worker. If the node knows an older incarnation of the worker, it first
// declares that incarnation lost.
func (n *node) admitWorker(l *link, hello *api.Hello) {
	if !n.leading {
		l.End(nil)
		return
	}
	n.links = append(n.links, l)
	offer := apiconv.Offer(hello, n.logTime())
	held := leases.Held(hello)
	register := func() {
		up := &record.WorkerUp{Worker: hello.Worker, Incarnation: hello.Incarnation, Node: hello.Node,
			Slots: hello.Slots, Has: hello.Has, Offer: offer, Held: held}
		n.propose(up, func(result record.Result, err error) {
			// Farm refuses an incarnation that an operator has stopped.
			if result.Code == record.Conflict {
				err = leases.ErrStopped
			}
			if err != nil || (result.Code != record.OK && result.Code != record.Duplicate) {
				l.End(err)
				return
			}
			n.welcome(l, hello)
		})
	}
	loss := n.sessionTable.EndPreviousSession(hello)
	n.sendInstructions()
	if loss == nil {
		register()
		return
	}
	n.propose(loss, func(_ record.Result, err error) {
		if err != nil {
			l.End(err)
			return
		}
		register()
	})
}

// welcome opens the session of a worker that has registered.
func (n *node) welcome(l *link, h *api.Hello) {
	var err error
	n.machine.View(func(s *scheduler.State) { l.session, err = n.sessionTable.Open(s, h, l, n.world.monotonicNow()) })
	if err != nil {
		l.End(err)
		return
	}
	n.recordSignOfLife(l)
	n.world.recordEvent("%s accepts worker %s/%d with %d attempts", n.id, h.Worker, h.Incarnation, len(h.Holds))
	if l.broken {
		l.breakSession()
	}
	n.sendInstructions()
}
