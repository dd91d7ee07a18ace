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

// link is a stream between a worker and the node that the worker considers the leader.
// Messages arrive in order until the stream breaks. It implements leases.Link.
type link struct {
	node        *node
	worker      *worker
	incarnation uint64
	life        int // node.life, which grows with each start and crash, when the stream was opened
	opened      time.Time

	session *leases.Session
	out     []*api.Instruction
	sending bool
	ended   bool              // the node ended it
	broken  bool              // it is broken, so no more messages arrive in either direction
	started map[string]uint32 // by task: the attempt whose start the worker has reported

	onTheirWay       int           // messages that the node has sent and the worker has not handled
	toWorker, toNode time.Duration // arrival times of the last messages
}

// Push implements leases.Link.
func (l *link) Push(i *api.Instruction) {
	l.out = append(l.out, i)
	if i.GetPiece() != nil {
		l.mayBreakSuperstep()
	}
}

// End implements leases.Link.
func (l *link) End(why error) {
	if errors.Is(why, leases.ErrGivenUp) && len(l.out) > 0 {
		l.send() // a real stream can send earlier instructions before it ends
	}
	l.ended = true
	if errors.Is(why, leases.ErrStopped) {
		l.node.w.after(0, func() { l.worker.do(l.obeyStop) }) // an operator has stopped the worker
	}
	l.node.w.after(l.node.messageDelay(), func() { l.worker.do(func() { l.worker.unlink(l) }) })
}

// cut breaks the stream. Each side notices it after some time.
func (l *link) cut() {
	if l.broken {
		return
	}
	l.broken = true
	w := l.node.w
	w.after(w.randomDuration(l.worker.rnd, time.Millisecond, 600*time.Millisecond), func() { l.worker.do(func() { l.worker.unlink(l) }) })
	if l.worker.rnd.IntN(2) == 0 {
		w.after(w.randomDuration(l.worker.rnd, time.Millisecond, 600*time.Millisecond), l.breakSession)
	}
}

// breakSession tells the node's session that the stream is broken.
func (l *link) breakSession() {
	if l.session != nil && l.node.life == l.life && l.node.up {
		l.session.StreamBroke(l.node.w.mono())
	}
}

// sendInstructions sends the collected instructions to the workers.
func (n *node) sendInstructions() {
	kept := n.links[:0]
	for _, l := range n.links {
		if l.ended || l.broken {
			continue
		}
		kept = append(kept, l)
		if len(l.out) > 0 && !l.sending {
			l.sending = true
			n.after(n.messageDelay(), l.send)
		}
	}
	clear(n.links[len(kept):])
	n.links = kept
}

func (l *link) send() {
	l.sending = false
	if l.ended || l.broken {
		return
	}
	m := l.out
	l.out = nil
	l.onTheirWay++
	l.toWorker = max(l.toWorker, l.node.w.now+l.node.messageDelay())
	l.node.w.at(l.toWorker, func() {
		if !l.broken {
			l.worker.do(func() { l.worker.receive(l, m) })
		}
	})
}

// sendToNode sends a message from the worker to the node.
func (l *link) sendToNode(m *api.FromWorker) {
	if l.broken {
		return
	}
	l.toNode = max(l.toNode, l.node.w.now+l.node.w.randomDuration(l.worker.rnd, 100*time.Microsecond, 3*time.Millisecond))
	l.node.w.at(l.toNode, func() {
		switch {
		case l.broken || l.ended:
		case !l.node.up || l.node.life != l.life: // the node crashed before it knew this stream
			l.cut()
		default:
			l.node.receive(l, m)
		}
	})
}

// receive handles a message from a worker.
func (n *node) receive(l *link, m *api.FromWorker) {
	n.hear(l)
	if m.Hello != nil {
		n.admitWorker(l, m.Hello)
		return
	}
	if l.session == nil {
		return
	}
	for _, b := range m.Began {
		l.started[b.Task] = b.Attempt
	}
	l.session.RecordMessage(m, n.w.mono())
	n.receivePieces(l, m.Pieces)
	cmds, err := l.session.Commands(m)
	if err != nil {
		n.w.fail("panic", "encode a report: %v", err)
	}
	for _, cmd := range cmds {
		c, ok := cmd.(*record.Complete)
		if ok {
			n.uploadChunks(c)
		}
		// A batch that has yielded or can be divided needs new tasks, its parts, for its inputs.
		if ok && (c.Yield != nil || (n.w.plan.pipelines && apiconv.MayDivide(c))) {
			n.machine.View(func(s *scheduler.State) { apiconv.AddParts(s, c) })
		}
		n.propose(cmd, func(r record.Result, err error) {
			if err != nil && !l.ended {
				l.End(err)
			} else if ok && r.Code == record.Stale {
				l.session.RefuseReport(c)
				n.sendInstructions()
			} else if ok && r.Code == record.Missing {
				l.session.RequestChunks(c)
				n.sendInstructions()
			}
		})
	}
	n.handleCheckpoints(l, m.Checkpoints)
}

// admitWorker registers a worker. If the node knows an older incarnation of the worker, it first
// declares that incarnation lost.
func (n *node) admitWorker(l *link, h *api.Hello) {
	if !n.leading {
		l.End(nil)
		return
	}
	n.links = append(n.links, l)
	offer := n.offerIn(h)
	held := leases.Held(h)
	up := func() {
		n.propose(&record.WorkerUp{Worker: h.Worker, Incarnation: h.Incarnation, Node: h.Node, Slots: h.Slots, Has: h.Has, Offer: offer, Held: held}, func(r record.Result, err error) {
			// Farm refuses an incarnation that an operator has stopped.
			if r.Code == record.Conflict {
				err = leases.ErrStopped
			}
			if err != nil || (r.Code != record.OK && r.Code != record.Duplicate) {
				l.End(err)
				return
			}
			n.welcome(l, h)
		})
	}
	old := n.sessionTable.EndPreviousSession(h)
	n.sendInstructions()
	if old == nil {
		up()
		return
	}
	n.propose(old, func(_ record.Result, err error) {
		if err != nil {
			l.End(err)
			return
		}
		up()
	})
}

func (n *node) welcome(l *link, h *api.Hello) {
	var err error
	n.machine.View(func(s *scheduler.State) { l.session, err = n.sessionTable.Open(s, h, l, n.w.mono()) })
	if err != nil {
		l.End(err)
		return
	}
	n.hear(l)
	n.w.record("%s accepts worker %s/%d with %d attempts", n.id, h.Worker, h.Incarnation, len(h.Holds))
	if l.broken {
		l.breakSession()
	}
	n.sendInstructions()
}
