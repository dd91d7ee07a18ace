package leases

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"farm/internal/api"
	"farm/scheduler/record"
)

const reviewEvery = 250 * time.Millisecond

// waiting is a leader with a worker that has begun the task "long".
type waiting struct {
	*leader
	hello   *api.Hello
	session *Session
	entries int
}

func startWaiting(t *testing.T, hello *api.Hello, timeout time.Duration) *waiting {
	w := &waiting{leader: newLeader(t), hello: hello}
	hello.Worker, hello.Incarnation = "w", 1
	w.commit(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2, Has: hello.Has, Node: hello.Node})
	_, w.session = w.attach(hello)
	w.commit(&record.Submit{ID: "long", Kind: record.Run, Timeout: int64(timeout), Options: &record.TaskOptions{Needs: hello.Has}})
	hello.Holds = []*api.AttemptRef{attemptRef("long", 1)}
	hello.Began = hello.Holds
	w.session.RecordMessage(&api.FromWorker{Began: hello.Began}, w.now)
	return w
}

func (w *waiting) commit(c record.Command) {
	w.t.Helper()
	w.entries++
	w.s.Advance(w.now.UnixNano())
	w.step(c)
}

// pass lets time pass, in which the worker sends heartbeats or is silent.
func (w *waiting) pass(d time.Duration, beats bool) {
	w.t.Helper()
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(reviewEvery)
		if beats {
			w.session.RecordMessage(&api.FromWorker{}, w.now)
		}
		for _, c := range w.r.Review(w.s, w.now, w.now.UnixNano()) {
			w.commit(c)
			w.r.Reviewed(c, nil)
		}
	}
}

// elect starts a new leadership after some time without one.
func (w *waiting) elect(after time.Duration) {
	w.now = w.now.Add(after)
	w.r = New(times)
	w.r.Lead(true, w.now)
	w.r.Inherit(w.s)
}

func (w *waiting) runs() bool {
	t := w.s.Task("long")
	return t.State == record.Running && t.Attempt == 1
}

// wantWait checks the further silence after which the task loses its attempt.
func (w *waiting) wantWait(least, most time.Duration) {
	w.t.Helper()
	began := w.now
	for w.runs() && w.now.Sub(began) < time.Hour {
		w.pass(reviewEvery, false)
	}
	if got := w.now.Sub(began); got < least || got > most+reviewEvery {
		w.t.Errorf("the farm has waited %v, want %v to %v", got, least, most)
	}
	w.pass(reviewEvery, false)
	if w.s.Worker("w") != nil || len(w.r.Connections()) > 0 || w.s.Task("long").Losses != 1 {
		w.t.Errorf("afterwards the worker is %+v, and the task %+v", w.s.Worker("w"), w.s.Task("long"))
	}
	w.pass(2*times.Lease, false)
	if len(w.r.patience.contacts) > 0 {
		w.t.Errorf("the leader still remembers %v", w.r.patience.contacts)
	}
}

func TestWaitGrowsWithAge(t *testing.T) {
	const s, m = time.Second, time.Minute
	handlers := []string{"handler:h"}
	for name, c := range map[string]struct {
		hello              *api.Hello
		age, timeout, want time.Duration
	}{
		"young":                 {&api.Hello{}, 2 * s, 0, times.Lease},
		"old":                   {&api.Hello{}, 40 * s, 0, 40 * s},
		"beyond the default":    {&api.Hello{}, 10 * m, 0, 5 * m},
		"own limit":             {&api.Hello{Patience: int64(8 * m)}, 10 * m, 0, 8 * m},
		"limit below the lease": {&api.Hello{Patience: int64(s)}, m, 0, times.Lease},
		"timeout":               {&api.Hello{}, m, 70 * s, 10*s + times.Lease},
		"handler":               {&api.Hello{Has: handlers}, m, 0, times.Lease},
		"patient handler":       {&api.Hello{Has: handlers, Patience: int64(time.Hour)}, m, 0, m + handlerMargin*times.Lease},
		"young patient handler": {&api.Hello{Has: handlers, Patience: int64(time.Hour)}, s, 0, times.Lease},
	} {
		t.Run(name, func(t *testing.T) {
			w := startWaiting(t, c.hello, c.timeout)
			w.pass(c.age, true)
			if granted := c.hello.Patience > 0; w.session.patienceConfirmed != granted {
				t.Errorf("the worker was told its limit: %t", w.session.patienceConfirmed)
			}
			w.wantWait(c.want, c.want)
		})
	}
}

// Leaders come and go at random moments. Only the time with a leader counts, and a quiet farm still
// knows the age.
func TestWaitOutlastsLeaders(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 100 {
		w := startWaiting(t, &api.Hello{}, 0)
		age := time.Duration(60+rnd.IntN(600)) * time.Second
		w.pass(age, true)
		if w.entries > 50 {
			t.Fatalf("%d entries in %v", w.entries, age)
		}
		want, elections := min(age, 5*time.Minute), 1+rnd.IntN(3)
		most := min(age+maxEntryGap(age), 5*time.Minute) + time.Duration(elections)*saveEvery
		for range elections {
			led := time.Duration(rnd.IntN(16)) * time.Second
			w.pass(led, false)
			want -= led
			if led > times.Lease+reviewEvery {
				most -= led
			}
			w.elect(time.Duration(rnd.IntN(3600)) * time.Second)
		}
		w.wantWait(want-time.Second, most)
	}
}

func TestOutageDoesNotAgeAttempts(t *testing.T) {
	w := startWaiting(t, &api.Hello{}, 0)
	w.pass(time.Second, true)
	w.elect(time.Hour)
	w.wantWait(times.Lease, times.Lease)
}

func TestSuspensionIsNoWait(t *testing.T) {
	w := startWaiting(t, &api.Hello{}, 0)
	w.pass(time.Minute, true)
	w.pass(20*time.Second, false)
	w.now = w.now.Add(time.Hour)
	w.r.AddSuspension(time.Hour)
	w.wantWait(40*time.Second, 40*time.Second)
}

func TestSilentWorkerReturns(t *testing.T) {
	w := startWaiting(t, &api.Hello{}, 0)
	w.pass(10*time.Minute, true)
	for range 3 { // each silence has its own time
		w.pass(4*time.Minute, false)
		w.commit(&record.Submit{ID: w.now.Format("t150405"), Kind: record.Run})
		if silent := w.s.Worker("w"); !silent.Silent() || silent.Assigned() != 1 {
			t.Fatalf("the worker is %+v", silent)
		}
		for range 2 { // the second time, it only replaces its stream
			w.r.EndPreviousSession(w.hello)
			w.pass(time.Second, false) // the leader commits WorkerUp
			_, w.session = w.attach(w.hello)
			w.pass(time.Second, true)
		}
		if back := w.s.Worker("w"); !w.runs() || back.Silent() || back.Assigned() < 2 {
			t.Fatalf("the worker is %+v", back)
		}
	}
}

// An attempt that reaches its worker only after an outage is young.
func TestResentAttemptIsYoung(t *testing.T) {
	w := startWaiting(t, &api.Hello{}, 0)
	w.elect(time.Hour)
	_, w.session = w.attach(&api.Hello{Worker: "w", Incarnation: 1})
	w.session.RecordMessage(&api.FromWorker{Began: w.hello.Began}, w.now)
	w.pass(time.Second, true)
	w.wantWait(times.Lease, times.Lease)
}

func TestNoWaitForDeadWorkers(t *testing.T) {
	const age = time.Minute
	hangUp := func(w *waiting) {
		w.session.HungUp(w.now)
		w.session.StreamBroke(w.now)
	}
	for name, c := range map[string]struct {
		hello *api.Hello
		event func(*waiting)
		want  time.Duration
	}{
		"closed":     {&api.Hello{}, hangUp, times.Grace},
		"only broke": {&api.Hello{}, func(w *waiting) { w.session.StreamBroke(w.now) }, age},
		"closed after a gap": {&api.Hello{}, func(w *waiting) {
			w.pass(3*times.Beat, false)
			w.session.RecordMessage(&api.FromWorker{}, w.now)
			hangUp(w)
		}, age + 3*times.Beat},
		"closed without echoes": {&api.Hello{}, func(w *waiting) {
			w.session.RecordMessage(&api.FromWorker{Unanswered: true}, w.now)
			hangUp(w)
		}, age},
		"closed by a handler": {&api.Hello{Has: []string{"handler:h"}, Patience: int64(age)}, hangUp, age + handlerMargin*times.Lease},
		"node has ended": {&api.Hello{Node: "n"}, func(w *waiting) {
			w.pass(age/2, false)
			w.r.NodeEnded = func(node string) bool { return node == "n" }
		}, 0},
		"drained before": {&api.Hello{}, func(w *waiting) { w.commit(&record.DrainWorker{Worker: "w", Drain: true}) }, times.Lease},
		"drained in its own allocation": {&api.Hello{Has: []string{"label:slurm-allocation=own"}}, func(w *waiting) {
			w.commit(&record.DrainWorker{Worker: "w", Drain: true})
		}, age},
		"drained later": {&api.Hello{}, func(w *waiting) {
			w.pass(age/2, false)
			w.commit(&record.DrainWorker{Worker: "w", Drain: true})
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := startWaiting(t, c.hello, 0)
			w.pass(age, true)
			c.event(w)
			w.wantWait(c.want, c.want)
		})
	}
}

func TestWaitForDrainedWorkers(t *testing.T) {
	const age = time.Minute
	drain := &record.OrderWorker{Worker: "w", Order: record.OrderDrain}
	for name, c := range map[string]struct {
		event func(*waiting)
		want  time.Duration
	}{
		"by an operator": {func(w *waiting) { w.commit(drain) }, age},
		"by itself":      {func(w *waiting) { w.commit(&record.DrainWorker{Worker: "w", Drain: true}) }, times.Lease},
		"again while silent": {func(w *waiting) {
			w.commit(drain)
			w.pass(age/2, false)
			w.commit(drain)
		}, 0},
		"during an earlier silence": {func(w *waiting) {
			w.pass(age/2, false)
			w.commit(drain)
			_, w.session = w.attach(w.hello)
			w.pass(age/2, true)
		}, 2 * age},
	} {
		t.Run(name, func(t *testing.T) {
			w := startWaiting(t, &api.Hello{}, 0)
			w.pass(age, true)
			c.event(w)
			w.wantWait(c.want, c.want)
		})
	}
}

// The timeout of the attempt is long over, but the worker may have its result.
func TestWorkersHaveALeaseAfterASuspension(t *testing.T) {
	w := startWaiting(t, &api.Hello{}, 10*time.Minute)
	w.pass(time.Minute, true)
	w.now = w.now.Add(time.Hour)
	w.r.AddSuspension(time.Hour)
	w.session.StreamBroke(w.now)
	w.wantWait(times.Lease, times.Lease)
}

// The next WorkerUp resumes the attempt, which this session would have voided.
func TestLossBetweenRegistrationAndSession(t *testing.T) {
	w := startWaiting(t, &api.Hello{}, 0)
	w.r.EndPreviousSession(w.hello)
	up := &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2}
	w.commit(&record.WorkerLost{Worker: "w", Incarnation: 1})
	w.commit(&record.SetQueue{Name: record.DefaultQueue, Paused: new(true)})
	w.commit(up)
	if _, err := w.r.Open(w.s, w.hello, nil, w.now); !errors.Is(err, ErrGivenUp) {
		t.Errorf("the session opens with %v", err)
	}
	up.Held = Held(w.hello)
	w.commit(up)
	if _, x := w.attach(w.hello); !w.runs() || x.RevokedAtStart() > 0 {
		t.Error("the attempt does not continue")
	}
}

// The loop is in its third round, whose part has only just been assigned.
func TestWaitGrowsWithTheAgeOfAStoreInterval(t *testing.T) {
	const s, m = time.Second, time.Minute
	for name, c := range map[string]struct {
		patience, age, want time.Duration
	}{
		"young":              {0, 2 * s, 10 * s},
		"old":                {0, 40 * s, 40 * s},
		"beyond the default": {0, 10 * m, 5 * m},
		"own limit":          {8 * m, 10 * m, 8 * m},
	} {
		w := &waiting{leader: newLeader(t)}
		has := []string{"level:10", "level:9"}
		w.commit(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 2, Has: has})
		_, w.session = w.attach(&api.Hello{Worker: "w", Incarnation: 1, Has: has, Patience: int64(c.patience)})
		w.commit(&record.OpenStep{ID: "l", Group: []string{"c"}, Rounds: 9, StoreEvery: int64(time.Hour), Task: &record.Submit{Kind: record.Run}})
		for _, took := range []time.Duration{0, c.age} {
			w.pass(took, true)
			part := w.s.Head("c")
			w.commit(&record.Complete{Task: part.ID, Attempt: part.Attempt, Worker: "w", Incarnation: 1, Epoch: part.Epoch,
				BaseVersion: w.s.Namespace("c").Version, Status: record.Success, StoreInterval: w.s.WorkingCopyOf(part).StoreInterval})
		}
		began := w.now
		for w.s.Worker("w") != nil && w.now.Sub(began) < time.Hour {
			w.pass(reviewEvery, false)
		}
		if got := w.now.Sub(began); got < c.want || got > c.want+reviewEvery {
			t.Errorf("%s: the farm has waited %v, want %v", name, got, c.want)
		}
	}
}
