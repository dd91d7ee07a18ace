package leaderstream

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

// opened returns an outbox with an open stream.
func opened() *Outbox {
	o := NewOutbox()
	o.BeginHello()
	o.Open()
	return o
}

func ref(task string) *api.AttemptRef { return &api.AttemptRef{Task: task, Attempt: 1} }

func report(task string) *api.Complete { return &api.Complete{Task: task, Attempt: 1} }

// due reports whether a message must be sent now.
func (o *Outbox) due() bool { return len(o.wake) > 0 }

// TestOutboxLingers checks that messages without urgency are sent later, or together with
// an urgent one, and that the start of a finished attempt is omitted.
func TestOutboxLingers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := opened()
		o.Started(ref("a"))
		o.ReportSoon(report("b"))
		o.ReportSoon(report("c"))
		synctest.Wait()
		if o.due() {
			t.Error("what is not urgent is sent at once")
		}
		o.Report(report("a"))
		if !o.due() {
			t.Error("a report is not sent at once")
		}
		<-o.wake
		if m, more := o.take(); len(m.Completes) != 3 || len(m.Began) != 0 || more {
			t.Errorf("%v, more %v", m, more)
		}
		for range 3 { // uses the timer again
			o.Started(ref("d"))
			time.Sleep(sendDelay)
			synctest.Wait()
			if !o.due() {
				t.Fatal("what is not urgent is not sent after the delay")
			}
			<-o.wake
			if m, _ := o.take(); len(m.Began) != 1 {
				t.Errorf("%v", m)
			}
		}
	})
}

// TestOutboxWakesOnce checks that the timer sends nothing if everything has already been
// sent.
func TestOutboxWakesOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := opened()
		o.ReportSoon(report("a"))
		o.Report(report("b"))
		<-o.wake
		o.take()
		time.Sleep(20 * sendDelay)
		if o.due() {
			t.Error("there is nothing to send")
		}
		o.ReportSoon(report("c"))
		o.Close()
		time.Sleep(20 * sendDelay)
		if o.due() {
			t.Error("there is no stream")
		}
	})
}

func TestOnlyLittleOutputWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := opened()
		o.Output(&api.Output{Data: []byte("a line\n")})
		<-time.After(sendDelay + 1)
		if !o.due() {
			t.Fatal("a line is not sent after the delay")
		}
		<-o.wake
		o.take()
		o.Output(&api.Output{Data: make([]byte, delayedOutputBytes)})
		if !o.due() {
			t.Error("much output waits")
		}
	})
}

// TestSteadyReportsShareMessages checks the budget for short commands, and that no report waits for
// long.
func TestSteadyReportsShareMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := opened()
		for gap, perMessage := range map[time.Duration]int{5 * time.Millisecond: 10, 13 * time.Millisecond: 4, 19 * time.Millisecond: 3} {
			for !o.due() {
				o.Output(&api.Output{Task: "a", Data: []byte("a line\n")})
				o.ReportSoon(report("a"))
				<-time.After(gap)
			}
			<-o.wake
			if m, _ := o.take(); len(m.Completes) != perMessage {
				t.Errorf("with gaps of %v a message has %d reports, want %d", gap, len(m.Completes), perMessage)
			}
		}
		o.ReportSoon(report("last"))
		<-time.After(maxDelays*sendDelay + 1)
		if !o.due() {
			t.Error("the last report waits beyond the limit")
		}
	})
}

func TestReportsWithLargeFilesFitIntoMessages(t *testing.T) {
	o := opened()
	const reports = 8
	for range reports {
		o.reports = append(o.reports, &api.Complete{Task: "t", Files: &api.Manifest{Hashes: make([]byte, 3<<19)}})
	}
	taken := 0
	for more := true; more; {
		var m *api.FromWorker
		m, more = o.take()
		taken += len(m.Completes)
		if size := proto.Size(m); size > api.MaxMessage {
			t.Errorf("a message has %d bytes", size)
		}
	}
	if taken != reports {
		t.Errorf("%d reports have left", taken)
	}
}

// A large answer must not hold up the next report, and none of it may reach the next stream.
func TestReportsPassBetweenPieces(t *testing.T) {
	o := opened()
	o.Answer(superstep.Encoding{make([]byte, 3*superstep.PieceBytes)})
	o.Answer(superstep.Encoding{[]byte("next")})
	if m, more := o.take(); len(m.Pieces) != 1 || m.Pieces[0].Rest != 2*superstep.PieceBytes || !more {
		t.Errorf("the first message has %d pieces, more %v", len(m.Pieces), more)
	}
	o.Report(report("a"))
	if m, more := o.take(); len(m.Completes) != 1 || len(m.Pieces) != 1 || !more {
		t.Errorf("the second message has %d reports and %d pieces", len(m.Completes), len(m.Pieces))
	}
	o.BeginHello()
	o.Answer(superstep.Encoding{[]byte("early")})
	o.Open()
	if m, more := o.take(); len(m.Pieces) > 0 || more {
		t.Errorf("the new stream gets %d pieces", len(m.Pieces))
	}
}
