package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// newTimedBank returns a bank whose acct-1 has three timers: its own, a client's call and a cell.
func newTimedBank(t *testing.T, level uint64) *bank {
	s := newBank(t)
	s.state.Step(&record.RaiseLevel{Level: level})
	s.want(record.OK, s.web, methodCall("open", "acct-1", "A.Pay", ""))
	s.send("open", timer("own", "acct-1"), timer("elsewhere", "acct-2"))
	s.want(record.OK, s.web, timer("asked", "acct-1"))
	s.want(record.OK, s.web, &record.Submit{ID: "cell", Namespace: "acct-1", Kind: record.Run, Delay: 7200 * record.Second})
	return s
}

func cancellingDrop() *record.Submit {
	return &record.Submit{ID: "change", Namespace: "acct-1", Kind: record.Drop, Body: []byte{1}}
}

func TestChangesOfANamespaceNameItsTimers(t *testing.T) {
	const all = "3 timers: own (A.Tick), asked (A.Tick), cell"
	removal := &record.Access{Writes: []record.Write{{Namespace: "acct-1", Drop: true}}}
	cases := []struct {
		change *record.Submit
		remark string
		left   int
	}{
		{&record.Submit{ID: "change", Namespace: "acct-1", Kind: record.Drop}, "leaves " + all + ";", 3},
		{cancellingDrop(), "has cancelled " + all, 0},
		{removal.CommitTask("change"), "leaves " + all + ";", 3},
		{&record.Submit{ID: "change", Namespace: "acct-1", Kind: record.Restore, Body: record.RestoreBody(1)}, "keeps its " + all, 3},
		{&record.Submit{ID: "change", Namespace: "acct-2", Kind: record.Fork, Body: record.ForkBody("acct-1")}, all + "; acct-2 has other content now, but keeps its 1 timer: elsewhere", 3},
	}
	for _, c := range cases {
		s := newTimedBank(t, since.ReportedTimers)
		s.want(record.OK, s.ci, c.change)
		if got, left := s.state.Task("change").TimerRemark(), len(s.state.Timers("acct-1")); !strings.Contains(got, c.remark) || left != c.left {
			t.Errorf("%q with %d timers, want %q with %d", got, left, c.remark, c.left)
		}
		s.wantState("elsewhere", record.Queued)

		s = newTimedBank(t, since.ReportedTimers-1)
		s.want(record.OK, s.ci, c.change)
		if got, left := s.state.Task("change").TimerRemark(), len(s.state.Timers("acct-1")); got != "" || left != 3 {
			t.Errorf("below the level: %q with %d timers", got, left)
		}
	}
}

func TestMethodNamesTheTimersThatItsRemovalLeaves(t *testing.T) {
	s := newTimedBank(t, since.ReportedTimers)
	s.want(record.OK, s.web, methodCall("close", "acct-1", "A.Pay", ""))
	s.report("close", record.Complete{Status: record.Success, Removes: true})
	if got := s.state.Task("close").TimerRemark(); !strings.Contains(got, "leaves 2 timers: asked (A.Tick), cell;") {
		t.Errorf("the remark is %q", got)
	}
}

func TestRemovalCancelsWhatArrivesBeforeItsTurn(t *testing.T) {
	s := newTimedBank(t, since.ReportedTimers)
	s.want(record.OK, s.web, methodCall("busy", "acct-1", "A.Pay", ""))
	s.want(record.OK, s.web, cancellingDrop())
	s.state.Advance(s.state.Clock + 3601*record.Second)
	s.want(record.OK, s.web, methodCall("returns", "acct-1", "A.Pay", ""))
	s.send("busy", timer("next", "acct-1"), methodCall("self", "acct-1", "A.Tick", ""))
	for _, id := range []string{"own", "asked", "cell", "next", "self"} {
		s.wantState(id, record.Cancelled)
	}
	s.wantState("returns", record.Running)
}

func TestRemovalCancelsNoTimerBeyondItsToken(t *testing.T) {
	s := newTimedBank(t, since.ReportedTimers)
	narrow := s.deployer("narrow", 0, "other")
	s.want(record.OK, narrow, cancellingDrop())
	if code, _ := s.state.Task("change").Refusal(); code != record.Denied || !s.state.Namespace("acct-1").Exists() {
		t.Errorf("the removal has ended with %v", code)
	}
	s.want(record.OK, narrow, &record.Submit{ID: "plain", Namespace: "acct-1", Kind: record.Drop})
	if got := s.state.Task("plain").TimerRemark(); !strings.Contains(got, "leaves 3 timers;") {
		t.Errorf("the remark is %q", got)
	}
}

func TestRemovalCancelsTimersInPortions(t *testing.T) {
	s := newTimedBank(t, since.ReportedTimers)
	for i := range 2 * fewCalls {
		s.want(record.OK, s.web, timer(fmt.Sprint("t", i), "acct-1"))
	}
	timers := s.state.Timers("acct-1")
	s.state.Advance(s.state.Clock + 1)
	s.state.entryWork.Spent[record.Cancelling] = s.state.memory.WorkBudget()
	s.want(record.OK, s.web, cancellingDrop())
	s.wantState("change", record.Succeeded)
	s.wantState("cell", record.Queued)
	s.state.Advance(s.state.Clock + 7201*record.Second)
	s.want(record.OK, s.web, timer("later", "acct-1"))
	for _, x := range timers {
		s.wantState(x.ID, record.Cancelled)
	}
	s.wantState("later", record.Queued)
}

func TestCallKeepsItsMethodVersionAndSender(t *testing.T) {
	for level, want := range map[uint64]string{since.TracedCalls - 1: "A.Pay 0, A.Tick 0 from ", since.TracedCalls: "A.Pay 1, A.Tick 2 from acct-1"} {
		s := newBank(t)
		s.state.Step(&record.RaiseLevel{Level: level})
		large := methodCall("pay", "acct-1", "A.Pay", "")
		large.Body = wire.AppendBytes(large.Body, make([]byte, record.SeparateBodyBytes))
		s.want(record.OK, s.web, large)
		s.send("pay", methodCall("sent", "acct-2", "A.Tick", ""))
		s.want(record.OK, s.ci, deployCommand("acct-*", "v2", 1, "A.Pay", "A.Tick"))
		pay, sent := s.state.Task("pay"), s.state.Task("sent")
		if got := fmt.Sprintf("%s %d, %s %d from %s", pay.Method(), pay.RanVersion(), sent.Method(), sent.RanVersion(), sent.SentFrom()); got != want {
			t.Errorf("level %d: %q, want %q", level, got, want)
		}
	}
}

// newBusyBank returns a bank whose acct-1 has a timer from a method and one from a cell, and whose
// acct-2 has one from acct-1.
func newBusyBank(t *testing.T) *bank {
	s := newBank(t)
	s.state.Step(&record.RaiseLevel{Level: since.EndedTimers})
	s.want(record.OK, s.web, methodCall("open", "acct-1", "A.Pay", ""))
	s.send("open", timer("own", "acct-1"), timer("elsewhere", "acct-2"))
	s.want(record.OK, s.web, &record.Submit{ID: "cell", Namespace: "acct-1", Kind: record.Run})
	s.send("cell", &record.Submit{ID: "cell/1", Namespace: "acct-1", Kind: record.Run, Delay: 7200 * record.Second})
	return s
}

func TestEachRemovalEndsOwnTimers(t *testing.T) {
	for name, remove := range map[string]func(*bank){
		"drop": func(s *bank) {
			s.want(record.OK, s.deployer("narrow", 0, "other"), &record.Submit{ID: "end", Namespace: "acct-1", Kind: record.Drop})
		},
		"commit": func(s *bank) {
			s.want(record.OK, s.ci, (&record.Access{Writes: []record.Write{{Namespace: "acct-1", Drop: true}}}).CommitTask("end"))
		},
		"method": func(s *bank) {
			s.want(record.OK, s.web, methodCall("end", "acct-1", "A.Pay", ""))
			s.report("end", record.Complete{Status: record.Success, Removes: true})
		},
		"drop behind a cell": func(s *bank) {
			s.want(record.OK, s.web, &record.Submit{ID: "busy", Namespace: "acct-1", Kind: record.Run})
			s.want(record.OK, s.web, &record.Submit{ID: "end", Namespace: "acct-1", Kind: record.Drop})
			s.send("busy", &record.Submit{ID: "busy/1", Namespace: "acct-1", Kind: record.Run})
			s.wantState("busy/1", record.Cancelled)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newBusyBank(t)
			remove(s)
			s.wantState("end", record.Succeeded)
			s.wantState("own", record.Cancelled)
			s.wantState("cell/1", record.Cancelled)
			s.wantState("elsewhere", record.Queued)
			if n, remark := s.state.Namespace("acct-1"), s.state.Task("end").TimerRemark(); n != nil || remark != "" {
				t.Errorf("the removal leaves %+v, and says %q", n, remark)
			}
		})
	}
}

func TestTimersOfOthersRefuseARemoval(t *testing.T) {
	s := newBusyBank(t)
	s.want(record.OK, s.web, timer("asked", "acct-1"))
	s.want(record.Conflict, s.web, &record.Submit{ID: "change", Namespace: "acct-1", Kind: record.Drop})
	s.wantState("own", record.Queued)
	s.want(record.OK, s.web, cancellingDrop())
	s.wantState("asked", record.Cancelled)
}

// importOf returns the import of acct-1 with the timers that it has now, as a backup would give it.
func (s *bank) importOf() *record.Submit {
	items := record.Delta{At: 1, Put: []record.Item{{Key: "x", Value: []byte("1")}}}
	c := &record.Submit{ID: "import", Namespace: "acct-1", Kind: record.Patch, Body: items.Encode()}
	for _, t := range s.state.Timers("acct-1") {
		x, _ := t.ForRestore(s.state.Shift)
		c.Timers = append(c.Timers, x)
	}
	decoded, err := record.DecodeCommand(wire.NewReader(c.AppendTo(nil)))
	if err != nil {
		s.t.Fatal(err)
	}
	return decoded.(*record.Submit)
}

// timerFacts describes the timers of acct-1 after a restart.
func (s *bank) timerFacts() (list []string) {
	s.state = mustLoad(s.state.settled())
	if err := s.state.CheckRecords(func() error { return nil }); err != nil {
		s.t.Error(err)
	}
	for _, t := range s.state.Timers("acct-1") {
		list = append(list, fmt.Sprint(t.ID, " ", t.NotBefore, t.Source(), t.IsOwnMessage(), t.By, s.state.retention.Bindings().Holds(t)))
	}
	slices.Sort(list)
	return list
}

func TestRestoreBringsEachTimerBackOnce(t *testing.T) {
	for name, removal := range map[string]*record.Submit{
		"all have ended": cancellingDrop(),
		"one is left":    (&record.Access{Writes: []record.Write{{Namespace: "acct-1", Drop: true}}}).CommitTask("change"),
	} {
		t.Run(name, func(t *testing.T) {
			s := newBusyBank(t)
			s.want(record.OK, s.web, timer("asked", "acct-1"))
			s.want(record.OK, s.web, methodCall("arm", "acct-1", "A.Pay", ""))
			s.report("arm", record.Complete{Status: record.Success, Submits: []*record.Submit{timer("arm/1", "acct-1")}, Timers: []record.TimerChange{{Name: "expiry", Task: "arm/1"}}})
			want, restore := s.timerFacts(), s.importOf()
			s.want(record.Conflict, s.admin, restore) // the namespace exists
			s.want(record.OK, s.ci, removal)
			s.want(record.Denied, s.deployer("narrow", 0, "other"), restore)
			s.want(record.OK, s.admin, restore)
			s.want(record.Duplicate, s.admin, restore)
			if got := s.timerFacts(); len(want) != 4 || !slices.Equal(got, want) {
				t.Errorf("the timers are\n%q, want\n%q", got, want)
			}
		})
	}
}

// A timer that has fired runs again only on request, and never beside its successor.
func TestRestoreOfATimerThatHasFired(t *testing.T) {
	for _, again := range []bool{false, true} {
		s := newBank(t)
		s.state.Step(&record.RaiseLevel{Level: since.RestoredTimers})
		s.want(record.OK, s.web, methodCall("open", "acct-1", "A.Pay", ""))
		s.send("open", timer("open/1", "acct-1"))
		restore := s.importOf()
		s.state.Advance(s.state.Clock + 3601*record.Second)
		s.send("open/1", timer("open/2", "acct-1"))
		s.want(record.OK, s.web, &record.Submit{ID: "end", Namespace: "acct-1", Kind: record.Drop})
		if again {
			restore.Timers[0].Task.Options.At = 0
		}
		s.want(record.OK, s.web, restore)
		got := s.state.Live("acct-1", "", 9)
		if again != (len(got) == 1 && got[0].ID == "import/1") || len(got) > 1 {
			t.Errorf("again=%t: the tasks are %+v", again, got)
		}
	}
}
