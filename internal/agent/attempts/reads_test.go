package attempts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/work/kinds"
)

// reader drives a tracker with calls and reads of the variable n.
type reader struct {
	*Tracker
	t     *testing.T
	last  uint64
	clock time.Time
}

type noExecution struct{}

func (noExecution) Cancel()  {}
func (noExecution) Discard() {}

func firstVersion(padding int) *api.Load {
	return &api.Load{Version: 1, Items: []*api.Item{item("v/n", "1"), {Key: "v/padding", Value: make([]byte, padding)}}}
}

// read adds a read. The part of the namespace before a hyphen is its deployment.
func (r *reader) read(namespace string, load *api.Load) {
	r.last++
	deployment, _, _ := strings.Cut(namespace, "-")
	r.Handle(assign(&api.Assign{Read: r.last, Namespace: namespace, Deployment: deployment, Load: load}), r.clock)
}

// expectReads starts reads, and compares their namespaces and values.
func (r *reader) expectReads(want string) (started []*Attempt) {
	r.t.Helper()
	got := ""
	r.clock = r.clock.Add(SlowRead)
	r.StartReads(r.clock, func(a *Attempt) Execution {
		started = append(started, a)
		got += fmt.Sprintf("%s%s", a.Namespace.Name, a.Namespace.Items["v/n"])
		return noExecution{}
	})
	if got != want {
		r.t.Fatalf("the started reads see %q, want %q", got, want)
	}
	return started
}

// runCall lets the next call set n.
func (r *reader) runCall(value string) *Attempt {
	a := r.Next()
	r.Start(a, noExecution{}, time.Time{})
	report := &api.Complete{Task: a.Task, Ending: api.Ending_SUCCESS, Put: []*api.Item{item("v/n", value)}}
	r.Finish(a, Report{Complete: report, Changes: ItemDelta{Put: map[string][]byte{"v/n": []byte(value)}}}, time.Time{})
	return a
}

func readerWithCalls(t *testing.T, padding int) *reader {
	r := &reader{Tracker: New(&outbox{}, 1), t: t, clock: time.Now()}
	r.Handle(assign(&api.Assign{Task: "first", Attempt: 1, Namespace: "a", Load: firstVersion(padding)}), time.Time{})
	r.Handle(assign(&api.Assign{Task: "second", Attempt: 1, Namespace: "a"}), time.Time{})
	return r
}

func TestReadSeesNoUnsettledChange(t *testing.T) {
	r := readerWithCalls(t, 0)
	r.runCall("2")
	r.read("a", firstVersion(0))
	r.expectReads("a1")
}

func TestReadsOfOneObjectLeaveSlotsToOthers(t *testing.T) {
	r := readerWithCalls(t, 0)
	for range 10 {
		r.read("a", firstVersion(0))
	}
	r.expectReads("a1")
	r.expectReads("a1")
	r.expectReads("")
	r.read("unknown", nil)
	for _, name := range []string{"a-b", "a-b", "a-c", "a-d"} {
		r.read(name, firstVersion(0))
	}
	r.expectReads("a-b1")
	r.expectReads("a-c1")
	r.expectReads("")
	r.runCall("2")
}

func TestReadsOfALargeObjectTakeTurnsWithCalls(t *testing.T) {
	for name, c := range map[string]struct {
		answer func(*reader, *Attempt)
		want   string
	}{
		"committed":          {func(r *reader, a *Attempt) { r.settle(a, 3) }, "a2"},
		"taken as a failure": {func(r *reader, a *Attempt) { r.settle(a, 2) }, "a1"},
		"refused":            {func(r *reader, a *Attempt) { r.void(a) }, "a1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := readerWithCalls(t, kinds.SmallObjectBytes)
			call := r.runCall("2")
			r.read("a", firstVersion(kinds.SmallObjectBytes))
			r.expectReads("")
			c.answer(r, call)
			running := r.expectReads(c.want)[0]
			if r.Next() != nil {
				t.Fatal("a call starts beside the read")
			}
			r.read("a", nil)
			r.FinishRead(running, Report{})
			r.expectReads("")
			call = r.runCall("3")
			r.settle(call, call.Base+2)
			r.expectReads("a3")
		})
	}
}

func TestSlowReadsLeaveOtherDeploymentsTheirShare(t *testing.T) {
	r := readerWithCalls(t, 0)
	var slow []*Attempt
	for i := range 6 {
		r.read(fmt.Sprint("slow-", i), firstVersion(0))
	}
	for i := range 4 {
		slow = append(slow, r.expectReads(fmt.Sprintf("slow-%d1", i))...)
	}
	r.expectReads("")
	for _, name := range []string{"b-x", "b-y", "b-z"} {
		r.read(name, firstVersion(0))
	}
	r.expectReads("b-x1")
	r.expectReads("b-y1")
	r.FinishRead(slow[0], Report{})
	r.FinishRead(slow[1], Report{})
	r.expectReads("")
	r.FinishRead(slow[2], Report{})
	r.expectReads("slow-41")
	for i := range 12 {
		r.read(fmt.Sprint("c", i), firstVersion(0))
		r.expectReads(fmt.Sprintf("c%d1", i))
	}
	r.read("beyond all slots", firstVersion(0))
	r.expectReads("")
}

func TestDeploymentsTakeTurns(t *testing.T) {
	r := readerWithCalls(t, 0)
	for _, name := range []string{"a-u", "a-v", "a-w", "b-x", "b-y"} {
		r.read(name, firstVersion(0))
	}
	for _, want := range []string{"a-u1", "b-x1", "a-v1", "b-y1", "a-w1"} {
		r.FinishRead(r.expectReads(want)[0], Report{})
	}
}

// patientBytes gives an object a patience between one and two steps of expectReads.
const patientBytes = int(3 * SlowRead / 2 / decodingPerByte)

func (r *reader) expectLender(read *Attempt, want *CachedNamespace) {
	r.t.Helper()
	if read.Lender != want {
		r.t.Fatalf("the read uses the fields of the calls: %v", read.Lender != nil)
	}
}

func TestReadOfASmallObjectWaitsOnlyForQuickCalls(t *testing.T) {
	r := readerWithCalls(t, patientBytes)
	quick := r.runCall("2")
	r.read("a", firstVersion(patientBytes))
	r.expectReads("")
	r.settle(quick, 3)
	read := r.expectReads("a2")[0]
	r.expectLender(read, quick.Namespace)
	r.FinishRead(read, Report{})
	r.expectReads("")

	slow := r.runCall("3")
	r.read("a", nil)
	r.expectReads("")
	r.expectReads("")
	read = r.expectReads("a2")[0]
	r.expectLender(read, nil)
	r.FinishRead(read, Report{})

	r.settle(slow, 4)
	r.clock = r.clock.Add(apartFactor * 2 * SlowRead)
	r.read("a", nil)
	r.expectLender(r.expectReads("a2")[0], slow.Namespace)
}

func TestNobodyWaitsLongForTheReadOfASmallObject(t *testing.T) {
	r := readerWithCalls(t, patientBytes)
	r.read("a", firstVersion(patientBytes))
	r.read("a", nil)
	r.expectReads("a1")
	r.expectReads("")
	if r.Next() != nil {
		t.Fatal("a call starts beside a read that may be quick")
	}
	r.expectLender(r.expectReads("a1")[0], nil)
	if r.Next() == nil {
		t.Fatal("a call waits for a slow read")
	}
}

func TestCrowdedReadsOfALastingVersionRunApart(t *testing.T) {
	r := readerWithCalls(t, patientBytes)
	r.read("a", firstVersion(patientBytes))
	r.FinishRead(r.expectReads("a1")[0], Report{})
	r.clock = r.clock.Add(apartFactor * 2 * SlowRead)
	r.read("a", nil)
	r.read("a", nil)
	r.expectLender(r.expectReads("a1")[0], nil)
	r.expectLender(r.expectReads("a1")[0], nil)
}

// chunkedVersion is firstVersion with a padding that the worker must fetch.
func chunkedVersion(padding int) *api.Load {
	m, _ := transfer.Split(make([]byte, padding))
	load := firstVersion(0)
	load.Items[1].Parts = transfer.EncodeManifest(&m)
	return load
}

// Each new version would replace the variable that the copy fetches, so its reads must stop the
// calls.
func TestLargeCopyTakesItsTurnWhileItLacksAVariable(t *testing.T) {
	r := readerWithCalls(t, 0)
	call := r.runCall("2")
	r.read("a", chunkedVersion(2*kinds.SmallObjectBytes))
	r.expectReads("")
	if r.Next() != nil {
		t.Fatal("the calls go on")
	}
	r.settle(call, 3)
	r.expectReads("a2")
}

func TestCopyBorrowsTheVariableThatACallHasReplaced(t *testing.T) {
	r := readerWithCalls(t, chunk.LargeBytes)
	call := r.Next()
	r.Start(call, noExecution{}, r.clock)
	report := Report{Complete: &api.Complete{Task: call.Task, Ending: api.Ending_SUCCESS}}
	report.SetChanges(ItemDelta{Put: map[string][]byte{"v/padding": nil}}, 0)
	r.Finish(call, report, r.clock)
	r.read("a", chunkedVersion(chunk.LargeBytes))
	if len(r.TakeCopyFetches()) > 0 {
		t.Error("the worker fetches a variable that it has")
	}
}

func TestDroppedCopyLeavesTheTurnToItsSuccessor(t *testing.T) {
	r := readerWithCalls(t, kinds.SmallObjectBytes)
	r.read("a", firstVersion(kinds.SmallObjectBytes))
	first := r.expectReads("a1")[0]
	r.DropCopy(first.Namespace, "a fetch has failed")
	r.read("a", firstVersion(kinds.SmallObjectBytes))
	r.expectReads("a1")
	r.FinishRead(first, Report{})
	r.expectReads("")
	if r.Next() != nil {
		t.Error("a call starts in the turn of the reads")
	}
}
