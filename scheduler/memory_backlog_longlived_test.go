package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/work/warning/waiting"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// newTwoServices returns a farm of level 8 with the deployments acct-* and cart-*.
func newTwoServices(t *testing.T) smallFarm {
	f := smallFarm{mustLoad(plainRecords{}), t}
	f.must(&record.RaiseLevel{Level: since.OwnBacklogs}, &record.SetMemory{Bytes: shopMemory, Node: "n1"}, uploadOf("v1"),
		&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: runsEverything},
		deployCommand("acct-*", "v1", 0, "A.Do"), deployCommand("cart-*", "v1", 0, "A.Do"))
	return f
}

func callIn(namespace string, delay int64) *record.Submit {
	c := methodCall(fmt.Sprint(namespace, ".", delay), namespace, "A.Do", "")
	c.Delay = delay
	return c
}

// sendReceipts lets each attempt send a mail, and returns the number of attempts.
func (f smallFarm) sendReceipts() (attempts int) {
	for ; len(f.state.Assigned("w")) > 0; attempts++ {
		x := f.state.Assigned("w")[0]
		c := success(x, 0)
		c.Epoch, c.Submits = x.Epoch, []*record.Submit{handlerTask(x.ID+".mail", "mail")}
		f.must(c)
	}
	return attempts
}

func TestDeadMailWorkerHarmsOnlyItsSenders(t *testing.T) {
	f := newTwoServices(t)
	for i := range 100 {
		f.must(callIn(fmt.Sprint("acct-", i), crowdTime))
	}
	f.must(callIn("cart-1", crowdTime))
	f.fillWith(handlerTask("", "mail"))
	f.useReserve()
	for i := 0; f.state.Step(callIn(fmt.Sprint("acct-", i), 0)).Code == record.OK; i++ {
		f.sendReceipts()
	}
	others := []*record.Submit{callIn("cart-1", 0), callIn("cart-new", 0), callIn("acct-new", crowdTime)}
	for _, want := range []record.Code{record.Limit, record.OK} {
		for _, s := range []*State{mustLoad(f.state.settled()), f.state} {
			for _, c := range others {
				if got := s.Step(c).Code; got != want {
					t.Errorf("%s gets %s at level %d, want %s", c.ID, got, s.Level, want)
				}
			}
		}
		f.state.Step(&record.RaiseLevel{Level: since.OwnLongLivedMemory})
	}
	f.fillWith(callIn("acct-1", crowdTime))
	if m := f.state.Memory(); m.Used > m.Max*151/100 {
		t.Errorf("the timers take the account to %d of %d bytes", m.Used, m.Max)
	}
}

func TestTimersAreRefusedUnderTheirName(t *testing.T) {
	f := newTwoServices(t)
	for _, want := range []string{"delayed tasks of methods in", "timers of deployment acct-* in"} {
		if r := f.fillWith(callIn("acct-1", crowdTime)); !strings.Contains(r.Detail, want) {
			t.Errorf("the refusal lacks %q: %s", want, r.Detail)
		}
		f.state.Step(&record.RaiseLevel{Level: since.OwnLongLivedMemory})
	}
	f.must(callIn("cart-1", crowdTime))
}

func TestLargeLongLivedMemoryLetsAMessageSetTheNextTimer(t *testing.T) {
	for _, level := range []uint64{since.OwnBacklogs, since.OwnLongLivedMemory} {
		f := newTwoServices(t)
		f.state.Step(&record.RaiseLevel{Level: level})
		f.must(callIn("acct-1", record.Second))
		f.fillWith(callIn("acct-2", crowdTime))
		f.useReserve()
		f.state.Advance(record.Second)
		for _, delay := range []int64{0, crowdTime} {
			x := f.state.Assigned("w")[0]
			c, next := success(x, 0), callIn("acct-1", delay)
			next.ID = x.ID + ".next"
			c.Epoch, c.Submits = x.Epoch, []*record.Submit{next}
			f.must(c)
			if x.State != record.Succeeded {
				t.Fatalf("at level %d, task %s is %s: %q", level, x.ID, x.State, x.Causes)
			}
		}
	}
}

func TestFreeMemoryEndsWaits(t *testing.T) {
	const deposits = 30
	f := newTwoServices(t)
	f.must(&record.RaiseLevel{Level: since.OwnLongLivedMemory})
	for i := range deposits {
		f.must(handlerTask(fmt.Sprint("sent", i), "mail"), handlerTask(fmt.Sprint("lost", i), "mail"))
		f.must(&record.Submit{ID: fmt.Sprint("deposit", i), Kind: record.Run, Options: &record.TaskOptions{Queue: fmt.Sprint("q", i)}})
	}
	f.fillWith(handlerTask("", "mail"))
	f.must(&record.SetMemory{Bytes: f.state.Memory().Used * 4 / 5, Node: "n1"})
	f.sendReceipts()
	if r := f.state.WaitReasons().Of(f.state.Task("deposit9")); r.Code != waiting.NodeMemory || !r.Stuck {
		t.Fatalf("the deposit waits for %+v", r)
	}
	nextSecond := func() (attempts int) {
		f.state = mustLoad(f.state.settled())
		f.state.Advance(f.state.Clock + record.Second)
		return f.sendReceipts()
	}
	if attempts := nextSecond(); attempts != 0 {
		t.Errorf("%d tasks run again in a full farm", attempts)
	}
	f.must(&record.Cancel{ID: "sent0"}, &record.Cancel{ID: "sent1"}, &record.Cancel{ID: "sent2"})
	if attempts := nextSecond(); attempts < 2 || attempts > 4 || f.state.Task("deposit0").State != record.Succeeded {
		t.Errorf("%d tasks run again after 3 mails, and the oldest is %s", attempts, f.state.Task("deposit0").State)
	}
	for i := range deposits {
		f.must(&record.Cancel{ID: fmt.Sprint("lost", i)})
	}
	if attempts := nextSecond(); attempts > deposits/2 {
		t.Errorf("one portion has %d tasks", attempts)
	}
	for range 3 {
		nextSecond()
	}
	if f.state.Counts().Succeeded != deposits {
		t.Errorf("%d deposits have succeeded, want %d", f.state.Counts().Succeeded, deposits)
	}
}

// Another backlog keeps the memory budget beyond its reserve.
func TestEmptyBacklogEndsItsWaits(t *testing.T) {
	f := newTwoServices(t)
	f.must(&record.RaiseLevel{Level: since.OwnLongLivedMemory})
	var cancels []record.Command
	for i := range 20 {
		f.must(&record.Submit{ID: fmt.Sprint("t", i), Kind: record.Run})
		cancels = append(cancels, &record.Cancel{ID: fmt.Sprint("t", i, ".mail")})
	}
	f.sendReceipts()
	f.must(callIn("acct-1", 0))
	f.fillWith(handlerTask("", "print"))
	f.useReserve()
	f.sendReceipts()
	f.must(cancels...)
	f.state.Advance(f.state.NextDeadline())
	if f.sendReceipts() != 1 || f.state.Counts().Succeeded != 21 || f.state.Clock > record.Second {
		t.Errorf("%d tasks have succeeded at time %d", f.state.Counts().Succeeded, f.state.Clock)
	}
}

func TestWantedFailuresLeaveMemoryForTheirRepair(t *testing.T) {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: since.OwnLongLivedMemory})
	s.order(asItIs)
	s.report("o/1", record.Complete{Status: record.Success})
	s.report("o/1r", record.Complete{Status: record.Failure, Cause: panicked})
	passWeeks(s)
	s.want(record.OK, "", &record.SetMemory{Bytes: shopMemory, Node: "n1"})
	s.state.retention.AddWantedMemoryForTests(2 * shopMemory) // as if there were thousands
	f := smallFarm{s.state, t}
	f.must(&record.Retry{ID: "o/1r", Request: "repair"}, methodCall("check", "", "farm_describe", "v1"), methodCall("more", "acct-3", "A.Pay", ""))
	for id, want := range map[string]record.TaskState{"o/1r": record.Succeeded, "more": record.Queued} {
		x := s.state.Task(id)
		c := success(x, 0)
		c.Epoch = x.Epoch
		ask(c, id+"/1", x.Namespace, "acct-2")
		f.must(c)
		if x.State != want {
			t.Errorf("task %s is %s after a further request, want %s", id, x.State, want)
		}
	}
}

func BenchmarkRefusalAmongEqualBacklogs(b *testing.B) {
	s := mustLoad(plainRecords{})
	s.Step(&record.RaiseLevel{Level: record.NewestLevel})
	for i := range 500 {
		s.Step(handlerTask(fmt.Sprintf("t%03d", i), fmt.Sprintf("h%03d", i)))
	}
	s.Step(&record.SetMemory{Bytes: s.Memory().Used, Node: "n1"})
	for b.Loop() {
		if s.Step(handlerTask("more", "h001")).Code != record.Limit {
			b.Fatal("the farm takes the task")
		}
	}
}
