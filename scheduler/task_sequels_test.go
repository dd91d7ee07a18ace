package scheduler

import (
	"fmt"
	"testing"
)

func newBankOfLevel(t *testing.T, level uint64) *bank {
	s := newBank(t)
	s.want(OK, "", &RaiseLevel{level})
	s.want(OK, s.admin, methodCall("open", "acct-2", "A.Pay", ""))
	s.send("open")
	return s
}

// deliver lets a sender send one message to acct-2, which ends with a report.
func (s *bank) deliver(id, sender string, c Complete) {
	s.t.Helper()
	s.want(OK, s.admin, methodCall(id, sender, "A.Pay", ""))
	s.send(id, methodCall(id+"/1", "acct-2", "A.Pay", ""))
	s.report(id+"/1", c)
}

func changing(value string) Complete {
	return Complete{Status: Success, Delta: Delta{Put: []Item{{Key: "v/state", Value: []byte(value)}}}}
}

// failAgain retries the message o/1 by its ID, and lets it fail.
func (s *bank) failAgain() {
	s.t.Helper()
	s.want(OK, s.admin, &Retry{ID: "o/1"})
	s.report("o/1", Complete{Status: Failure, Cause: panicked})
}

func (s *bank) wantNoSequelRecords() {
	s.t.Helper()
	s.state.rec.Scan(sequelPrefix, "", func(key string, _ []byte) bool {
		s.t.Errorf("nobody watches %q", key)
		return true
	})
}

// atBothLevels runs a test, whose function since returns a caution only at the level recordedSequels.
func atBothLevels(t *testing.T, test func(s *bank, since func(string) string)) {
	test(newBankOfLevel(t, recordedSequels-1), func(string) string { return "" })
	test(newBankOfLevel(t, recordedSequels), func(code string) string { return code })
}

func TestCautionOfAnOvertakenMessage(t *testing.T) {
	atBothLevels(t, func(s *bank, since func(string) string) {
		s.deliver("before", "acct-1", changing("parked"))
		s.failMessage(func(*Submit) {})
		s.deliver("other", "acct-3", changing("cleaned"))
		s.wantCautions("o/1", 0, "")

		s.deliver("later", "acct-1", Complete{Status: Success}) // it is parked already
		for i := range HistoryVersions {
			s.deliver(fmt.Sprint("other", i), "acct-3", changing(fmt.Sprint(i)))
		}
		s.wantCautions("o/1", 0, since("overtaken"))
		s.failAgain()
		s.wantCautions("o/1", 0, since("overtaken"))
		s.want(OK, s.admin, &RemoveTask{ID: "o/1"})
		s.wantNoSequelRecords()
	})
}

func TestRetryOfAnEarlierMessageOvertakesNothing(t *testing.T) {
	s := newBankOfLevel(t, recordedSequels)
	s.failMessage(func(*Submit) {})
	s.state.Advance(s.state.Clock + second)
	s.deliver("second", "acct-1", Complete{Status: Failure, Cause: panicked})
	s.want(OK, s.admin, &Retry{ID: "o/1"})
	s.report("o/1", changing("taken"))
	s.wantCautions("second/1", 0, "")
	s.state.Advance(s.state.Clock + 2*Retention)
	s.wantNoSequelRecords()
}

func TestCautionOfADeadlineOutlastsARetry(t *testing.T) {
	atBothLevels(t, func(s *bank, since func(string) string) {
		s.failMessage(func(c *Submit) { c.Options.Deadline = s.state.Today() + second })
		s.state.Advance(s.state.Clock + 2*second)
		s.wantCautions("o/1", 0, "late")
		s.failAgain()
		s.wantCautions("o/1", 0, since("late"))
	})
}

func TestCautionOfARemovedReceiverOutlastsItsNamesake(t *testing.T) {
	atBothLevels(t, func(s *bank, since func(string) string) {
		s.failMessage(func(*Submit) {})
		s.want(OK, s.admin, &Submit{ID: "drop", Namespace: "acct-2", Kind: Drop})
		s.deliver("new", "acct-3", changing("new"))
		s.wantCautions("o/1", 0, since("no-namespace"))
		s.failAgain()
		s.wantCautions("o/1", 0, since("no-namespace"))
	})
}

func TestFirstMessageOfAnObjectLosesItsCaution(t *testing.T) {
	s := newBankOfLevel(t, recordedSequels)
	s.failMessage(func(c *Submit) { c.Namespace = "acct-3" })
	s.want(OK, s.admin, methodCall("stock", "acct-3", "A.Pay", ""))
	s.send("stock")
	s.wantCautions("o/1", 0, "")
}

func TestFailedTaskKnowsWhetherItsKeyHasSucceeded(t *testing.T) {
	atBothLevels(t, func(s *bank, since func(string) string) {
		wantKey := func(want string) {
			t.Helper()
			got := ""
			if hasSucceeded, isKnown := s.state.KeyHasSucceeded(s.state.Task("o/1")); isKnown {
				got = fmt.Sprint(hasSucceeded)
			}
			if got != want {
				t.Errorf("the key has succeeded: %q, want %q", got, want)
			}
		}
		withKey := func(c *Submit) { c.Options.Unique = &UniqueKey{Key: "pay", While: WhileRunning} }
		s.failMessage(withKey)
		wantKey(since("false"))
		again := methodCall("again", "acct-2", "A.Pay", "")
		withKey(again)
		s.want(OK, s.admin, again)
		s.send("again")
		wantKey(since("true"))
		s.state.Advance(s.state.Clock + second)
		s.failAgain()
		wantKey(since("true"))
	})
}
