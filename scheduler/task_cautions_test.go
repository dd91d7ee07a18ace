package scheduler

import (
	"bytes"
	"strings"
	"testing"
)

func newCautiousBank(t *testing.T) *bank {
	s := newBank(t)
	s.want(OK, "", &RaiseLevel{NewestLevel})
	s.want(OK, s.admin, methodCall("open", "acct-2", "A.Pay", ""))
	s.send("open")
	return s
}

// failMessage lets the message o/1 to acct-2 fail. adjust changes it before.
func (s *bank) failMessage(adjust func(*Submit)) {
	s.t.Helper()
	message := methodCall("o/1", "acct-2", "A.Pay", "")
	adjust(message)
	s.want(OK, s.admin, methodCall("o", "acct-1", "A.Pay", ""))
	s.send("o", message)
	s.report("o/1", Complete{Status: Failure, Cause: panicked})
}

// wantCautions checks the codes of a task after a time without entries, and returns the refusal.
func (s *bank) wantCautions(id string, after int64, want string) string {
	s.t.Helper()
	t := s.state.Task(id)
	before := t.append(nil)
	codes, refusal := s.state.Cautions(t, s.state.Clock+after)
	if got := strings.Join(codes, " "); got != want {
		s.t.Errorf("task %s has the cautions %q, want %q", id, got, want)
	}
	if !bytes.Equal(before, t.append(nil)) {
		s.t.Errorf("reading the cautions has changed task %s", id)
	}
	return refusal
}

func TestCautionsOfAFailedMessage(t *testing.T) {
	for want, adjust := range map[string]func(*Submit){
		"":             func(*Submit) {},
		"unique":       func(c *Submit) { c.Options.Unique = &UniqueKey{Key: "pay", While: WhileRunning} },
		"once":         func(c *Submit) { c.Options.FailAfterLosses = 1 },
		"late":         func(c *Submit) { c.Options.Within = second },
		"no-namespace": func(c *Submit) { c.Namespace = "acct-3" },
	} {
		s := newCautiousBank(t)
		s.failMessage(adjust)
		s.wantCautions("o/1", second, want)
		if want == "late" {
			s.wantCautions("o/1", second-1, "")
		}
		s.want(OK, s.admin, &Retry{ID: "o/1", Selected: true}) // no caution changes a retry
	}
}

func TestCautionsFollowTheReceiver(t *testing.T) {
	s := newCautiousBank(t)
	s.failMessage(func(*Submit) {})
	s.want(OK, s.admin, &Submit{ID: "drop", Namespace: "acct-2", Kind: Drop})
	s.wantCautions("o/1", 0, "no-namespace")
}

func TestCautionsOfStartTimesAndDependencies(t *testing.T) {
	s := newCautiousBank(t)
	s.want(OK, s.admin, &Submit{ID: "setup", Namespace: "acct-2", Kind: Run, Awaited: true})
	fee := timer("fee", "acct-2")
	fee.Options.After, fee.Options.AfterWhen = []string{"setup"}, AllSucceeded
	s.want(OK, s.admin, fee)
	s.report("setup", Complete{Status: Failure, Cause: panicked})
	s.wantCautions("setup", 0, "seen")
	if refusal := s.wantCautions("fee", 0, "early refused"); !strings.Contains(refusal, `"farm task retry setup"`) {
		t.Errorf("the refusal is %q", refusal)
	}
	s.want(OK, s.admin, &Retry{ID: "setup"})
	s.wantCautions("fee", 0, "early")
	s.wantCautions("fee", fee.Delay, "")
}

func TestCautionsOfTimers(t *testing.T) {
	s := newCautiousBank(t)
	for _, id := range []string{"first", "second"} {
		s.want(OK, s.admin, methodCall(id, "acct-2", "A.Pay", ""))
		c := Complete{Status: Success}
		c.setTimer(id+"/1", "acct-2", "fee")
		s.report(id, c)
	}
	if refusal := s.wantCautions("first/1", 0, "refused"); !strings.Contains(refusal, `"farm task remove first/1"`) {
		t.Errorf("the refusal of the replaced timer is %q", refusal)
	}
	s.want(OK, s.admin, &Cancel{"second/1"})
	s.wantCautions("second/1", 0, "") // it keeps its start time
}
