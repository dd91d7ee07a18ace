package scheduler

import (
	"bytes"
	"strings"
	"testing"

	"farm/scheduler/record"
)

func newCautiousBank(t *testing.T) *bank {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: record.NewestLevel})
	s.want(record.OK, s.admin, methodCall("open", "acct-2", "A.Pay", ""))
	s.send("open")
	return s
}

// failMessage lets the message o/1 to acct-2 fail. adjust changes it before.
func (s *bank) failMessage(adjust func(*record.Submit)) {
	s.t.Helper()
	message := methodCall("o/1", "acct-2", "A.Pay", "")
	adjust(message)
	s.want(record.OK, s.admin, methodCall("o", "acct-1", "A.Pay", ""))
	s.send("o", message)
	s.report("o/1", record.Complete{Status: record.Failure, Cause: panicked})
}

// wantCautions checks the codes of a task after a time without entries, and returns the refusal.
func (s *bank) wantCautions(id string, after int64, want string) string {
	s.t.Helper()
	t := s.state.Task(id)
	before := t.Append(nil)
	codes, refusal := s.state.Cautions(t, s.state.Clock+after)
	if got := strings.Join(codes, " "); got != want {
		s.t.Errorf("task %s has the cautions %q, want %q", id, got, want)
	}
	if !bytes.Equal(before, t.Append(nil)) {
		s.t.Errorf("reading the cautions has changed task %s", id)
	}
	return refusal
}

func TestCautionsOfAFailedMessage(t *testing.T) {
	for want, adjust := range map[string]func(*record.Submit){
		"":             func(*record.Submit) {},
		"unique":       func(c *record.Submit) { c.Options.Unique = &record.UniqueKey{Key: "pay", While: record.WhileRunning} },
		"once":         func(c *record.Submit) { c.Options.FailAfterLosses = 1 },
		"late":         func(c *record.Submit) { c.Options.Within = record.Second },
		"no-namespace": func(c *record.Submit) { c.Namespace = "acct-3" },
	} {
		s := newCautiousBank(t)
		s.failMessage(adjust)
		s.wantCautions("o/1", record.Second, want)
		if want == "late" {
			s.wantCautions("o/1", record.Second-1, "")
		}
		s.want(record.OK, s.admin, &record.Retry{ID: "o/1", Selected: true}) // no caution changes a retry
	}
}

func TestCautionsFollowTheReceiver(t *testing.T) {
	s := newCautiousBank(t)
	s.failMessage(func(*record.Submit) {})
	s.want(record.OK, s.admin, &record.Submit{ID: "drop", Namespace: "acct-2", Kind: record.Drop})
	s.wantCautions("o/1", 0, "no-namespace")
}

func TestCautionsOfStartTimesAndDependencies(t *testing.T) {
	s := newCautiousBank(t)
	s.want(record.OK, s.admin, &record.Submit{ID: "setup", Namespace: "acct-2", Kind: record.Run, Awaited: true})
	fee := timer("fee", "acct-2")
	fee.Options.After, fee.Options.AfterWhen = []string{"setup"}, record.AllSucceeded
	s.want(record.OK, s.admin, fee)
	s.report("setup", record.Complete{Status: record.Failure, Cause: panicked})
	s.wantCautions("setup", 0, "seen")
	if refusal := s.wantCautions("fee", 0, "early refused"); !strings.Contains(refusal, `"farm task retry setup"`) {
		t.Errorf("the refusal is %q", refusal)
	}
	s.want(record.OK, s.admin, &record.Retry{ID: "setup"})
	s.wantCautions("fee", 0, "early")
	s.wantCautions("fee", fee.Delay, "")
}

func TestCautionsOfTimers(t *testing.T) {
	s := newCautiousBank(t)
	for _, id := range []string{"first", "second"} {
		s.want(record.OK, s.admin, methodCall(id, "acct-2", "A.Pay", ""))
		c := record.Complete{Status: record.Success}
		setTimer(&c, id+"/1", "acct-2", "fee")
		s.report(id, c)
	}
	if refusal := s.wantCautions("first/1", 0, "refused"); !strings.Contains(refusal, `"farm task remove first/1"`) {
		t.Errorf("the refusal of the replaced timer is %q", refusal)
	}
	s.want(record.OK, s.admin, &record.Cancel{ID: "second/1"})
	s.wantCautions("second/1", 0, "") // it keeps its start time
}
