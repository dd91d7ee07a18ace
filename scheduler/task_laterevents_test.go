package scheduler

import (
	"fmt"
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func newBankOfLevel(t *testing.T, level uint64) *bank {
	s := newBank(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: level})
	s.want(record.OK, s.admin, methodCall("open", "acct-2", "A.Pay", ""))
	s.send("open")
	return s
}

// deliver lets a sender send one message to acct-2, which ends with a report.
func (s *bank) deliver(id, sender string, c record.Complete) {
	s.t.Helper()
	s.want(record.OK, s.admin, methodCall(id, sender, "A.Pay", ""))
	s.send(id, methodCall(id+"/1", "acct-2", "A.Pay", ""))
	s.report(id+"/1", c)
}

func changing(value string) record.Complete {
	return record.Complete{Status: record.Success, Delta: record.Delta{Put: []record.Item{{Key: "v/state", Value: []byte(value)}}}}
}

// failAgain retries the message o/1 by its ID, and lets it fail.
func (s *bank) failAgain() {
	s.t.Helper()
	s.want(record.OK, s.admin, &record.Retry{ID: "o/1"})
	s.report("o/1", record.Complete{Status: record.Failure, Cause: panicked})
}

func (s *bank) wantNoLaterEventRecords() {
	s.t.Helper()
	s.state.rec.Scan(record.LaterEventPrefix, "", func(key string, _ []byte) bool {
		s.t.Errorf("nobody watches %q", key)
		return true
	})
}

// atBothLevels runs a test, whose function since returns a caution only at the level
// RecordedLaterEvents.
func atBothLevels(t *testing.T, test func(s *bank, since func(string) string)) {
	test(newBankOfLevel(t, since.RecordedLaterEvents-1), func(string) string { return "" })
	test(newBankOfLevel(t, since.RecordedLaterEvents), func(code string) string { return code })
}

func TestCautionOfAnOvertakenMessage(t *testing.T) {
	atBothLevels(t, func(s *bank, since func(string) string) {
		s.deliver("before", "acct-1", changing("parked"))
		s.failMessage(func(*record.Submit) {})
		s.deliver("other", "acct-3", changing("cleaned"))
		s.wantCautions("o/1", 0, "")

		s.deliver("later", "acct-1", record.Complete{Status: record.Success}) // it is parked already
		for i := range record.HistoryVersions {
			s.deliver(fmt.Sprint("other", i), "acct-3", changing(fmt.Sprint(i)))
		}
		s.wantCautions("o/1", 0, since("overtaken"))
		s.failAgain()
		s.wantCautions("o/1", 0, since("overtaken"))
		s.want(record.OK, s.admin, &record.RemoveTask{ID: "o/1"})
		s.wantNoLaterEventRecords()
	})
}

func TestRetryOfAnEarlierMessageOvertakesNothing(t *testing.T) {
	s := newBankOfLevel(t, since.RecordedLaterEvents)
	s.failMessage(func(*record.Submit) {})
	s.state.Advance(s.state.Clock + record.Second)
	s.deliver("second", "acct-1", record.Complete{Status: record.Failure, Cause: panicked})
	s.want(record.OK, s.admin, &record.Retry{ID: "o/1"})
	s.report("o/1", changing("taken"))
	s.wantCautions("second/1", 0, "")
	s.state.Advance(s.state.Clock + 2*record.Retention)
	s.wantNoLaterEventRecords()
}

func TestCautionOfADeadlineOutlastsARetry(t *testing.T) {
	atBothLevels(t, func(s *bank, since func(string) string) {
		s.failMessage(func(c *record.Submit) { c.Options.Deadline = s.state.Today() + record.Second })
		s.state.Advance(s.state.Clock + 2*record.Second)
		s.wantCautions("o/1", 0, "late")
		s.failAgain()
		s.wantCautions("o/1", 0, since("late"))
	})
}

func TestCautionOfARemovedReceiverOutlastsItsNamesake(t *testing.T) {
	atBothLevels(t, func(s *bank, since func(string) string) {
		s.failMessage(func(*record.Submit) {})
		s.want(record.OK, s.admin, &record.Submit{ID: "drop", Namespace: "acct-2", Kind: record.Drop})
		s.deliver("new", "acct-3", changing("new"))
		s.wantCautions("o/1", 0, since("no-namespace"))
		s.failAgain()
		s.wantCautions("o/1", 0, since("no-namespace"))
	})
}

func TestFirstMessageOfAnObjectLosesItsCaution(t *testing.T) {
	s := newBankOfLevel(t, since.RecordedLaterEvents)
	s.failMessage(func(c *record.Submit) { c.Namespace = "acct-3" })
	s.want(record.OK, s.admin, methodCall("stock", "acct-3", "A.Pay", ""))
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
		withKey := func(c *record.Submit) { c.Options.Unique = &record.UniqueKey{Key: "pay", While: record.WhileRunning} }
		s.failMessage(withKey)
		wantKey(since("false"))
		again := methodCall("again", "acct-2", "A.Pay", "")
		withKey(again)
		s.want(record.OK, s.admin, again)
		s.send("again")
		wantKey(since("true"))
		s.state.Advance(s.state.Clock + record.Second)
		s.failAgain()
		wantKey(since("true"))
	})
}
