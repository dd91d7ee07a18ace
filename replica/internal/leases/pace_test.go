package leases

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"farm/internal/agent/leaderstream"
	"farm/internal/api"
	"farm/scheduler/record"
)

// pacedWorker is a link that remembers the newest times, as a worker does.
type pacedWorker struct {
	id          string
	session     *Session
	lease, beat time.Duration
	next        time.Time // of its heartbeat
}

func (w *pacedWorker) End(error) {}

func (w *pacedWorker) Push(i *api.Instruction) {
	for _, p := range []*api.Welcome{i.GetWelcome(), i.GetPace()} {
		if p != nil {
			w.lease, w.beat = time.Duration(p.Lease), time.Duration(p.Beat)
		}
	}
}

func (l *leader) open(w *pacedWorker, h *api.Hello) {
	l.t.Helper()
	h.Worker, h.Incarnation = w.id, 1
	var err error
	if w.session, err = l.r.Open(l.s, h, w, l.now); err != nil {
		l.t.Fatal(err)
	}
}

func (l *leader) join(h *api.Hello) *pacedWorker {
	w := &pacedWorker{id: fmt.Sprint("w", len(l.s.Workers()))}
	l.step(&record.WorkerUp{Worker: w.id, Incarnation: 1, Node: h.Node, Slots: 1})
	l.open(w, h)
	return w
}

func (l *leader) joinMany(n int) (list []*pacedWorker) {
	for range n {
		list = append(list, l.join(&api.Hello{}))
	}
	return list
}

func (l *leader) remove(list []*pacedWorker) {
	for _, w := range list {
		c := w.session.lostCommand("test")
		l.step(c)
		l.r.HandleOutcome(c, nil)
	}
}

// pass lets time pass in which the given workers send heartbeats. It returns as soon as workers are
// lost.
func (l *leader) pass(d time.Duration, alive []*pacedWorker) (lost []string) {
	for end := l.now.Add(d); l.now.Before(end) && lost == nil; lost = l.silent() {
		l.now = l.now.Add(100 * time.Millisecond)
		for _, w := range alive {
			if !l.now.Before(w.next) {
				w.session.RecordMessage(&api.FromWorker{}, l.now)
				w.next = l.now.Add(w.beat)
			}
		}
	}
	return lost
}

func TestHeartbeatsFollowTheNumberOfWorkers(t *testing.T) {
	l := newLeader(t)
	first, ofNode := l.join(&api.Hello{}), l.join(&api.Hello{Node: "n"})
	many := l.joinMany(900)
	late := l.join(&api.Hello{})
	others := append([]*pacedWorker{ofNode, late}, many...)
	want := func(factors map[*pacedWorker]int) {
		t.Helper()
		for w, factor := range factors {
			if w.beat != time.Duration(factor)*times.Beat || w.lease != time.Duration(factor)*times.Lease {
				t.Fatalf("%s has the beat %v and the lease %v, want the factor %d", w.id, w.beat, w.lease, factor)
			}
		}
	}
	l.wantList("within the longer lease", l.pass(3*times.Lease, others))
	want(map[*pacedWorker]int{first: 4, many[0]: 4, many[899]: 4, late: 4, ofNode: 1})

	l.remove(many)
	others = append(others[:2], first)
	l.wantList("while the lease becomes shorter", l.pass(10*times.Lease, others))
	want(map[*pacedWorker]int{first: 1, late: 1})
	l.wantList("after the usual lease", l.pass(times.Lease+times.Beat, others[:2]), "w0/1 [] false")
}

// A worker that sends heartbeats as it was told is never lost, however the number of workers
// changes.
func TestChangesOfPaceLoseNobody(t *testing.T) {
	l, rnd := newLeader(t), rand.New(rand.NewPCG(1, 2))
	var all []*pacedWorker
	for range 25 {
		n := 1 + rnd.IntN(10<<rnd.IntN(9))
		for len(all) < n {
			all = append(all, l.join(&api.Hello{}))
		}
		l.remove(all[n:])
		all = all[:n]
		l.wantList(fmt.Sprint(n, " workers"), l.pass(time.Duration(rnd.IntN(20_000))*time.Millisecond, all))
	}
}

func TestManyBrokenStreamsHaveTimeToReturn(t *testing.T) {
	l := newLeader(t)
	all := l.joinMany(1000)
	for _, w := range all {
		w.session.StreamBroke(l.now)
	}
	for back := 100; back <= len(all); back += 100 {
		l.wantList("while workers return", l.pass(times.Grace, all[:back-100]))
		for _, w := range all[back-100 : back] {
			l.open(w, &api.Hello{})
		}
	}
	all[0].session.StreamBroke(l.now)
	l.wantList("a single broken stream", l.pass(times.Grace+time.Millisecond, all[1:]), "w0/1 [] false")
}

func TestNewLeaderWaitsLongerForManyWorkers(t *testing.T) {
	l := newLeader(t)
	all := l.joinMany(2 * leaderstream.FewWorkers)
	l.r.Lead(true, l.now)
	l.wantList("within their lease", l.pass(2*times.Lease+extraConnectTime(len(all)), nil))
	if lost := l.pass(3*times.Lease, nil); len(lost) != len(all) {
		t.Errorf("%d workers are lost", len(lost))
	}
}

func TestDelayOfTheLeaderIsNoSilence(t *testing.T) {
	l := newLeader(t)
	l.joinMany(2)
	l.r.EndPreviousSession(&api.Hello{Worker: "w1", Incarnation: 1})
	busy := true
	l.r.Delays = func(string, Link) bool { return busy }
	l.wantList("while the leader is busy", l.pass(10*times.Lease, nil))
	busy = false
	l.wantList("without a session", l.silent(), "w1/1 [] true")
	l.step(&record.WorkerLost{Worker: "w1", Incarnation: 1})
	l.wantList("within a further lease", l.pass(times.Lease, nil))
	l.wantList("after it", l.pass(times.Beat, nil), "w0/1 [] false")
}
