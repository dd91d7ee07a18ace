package scheduler

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

var wholeLoopHistory = record.LoopHistoryQuery{Output: true, Series: true, Files: true}

// newLoopHistoryScene starts the loop l of a method in the first namespaces of trio.
func newLoopHistoryScene(t *testing.T, level, rounds uint64, namespaces int) *scene {
	s := newSceneOfLevel(t, level)
	has := append(slices.Clone(runsEverything), "level:10", "level:9")
	s.do(&record.WorkerUp{Worker: "w", Node: "w", Incarnation: 3, Slots: 8, Has: has})
	s.do(uploadOf("program"))
	s.do(&record.OpenStep{ID: "l", Group: trio[:namespaces], Rounds: rounds, Task: methodCall("", "", "T.Round", "program")})
	return s
}

// reportWith returns the report of the next task, with an outcome, and with a bundle unless files
// is empty.
func (s *scene) reportWith(o *api.Outcome, files string, receivers ...string) *record.Complete {
	s.t.Helper()
	c := s.logReport(s.heads()[0].ID, receivers...)
	c.Delta = record.Delta{}
	var err error
	if c.Outcome, err = proto.Marshal(o); err != nil {
		s.t.Fatal(err)
	}
	if files != "" {
		s.state.Step(uploadOf(files))
		c.Files = manifestOf(files)
	}
	return c
}

func (s *scene) loopHistory() *record.LoopHistory {
	s.t.Helper()
	s.reload()
	if err := s.state.CheckRecords(func() error { return nil }); err != nil {
		s.t.Fatal(err)
	}
	return s.state.LoopHistory("l", nil, wholeLoopHistory)
}

func (s *scene) wantEntries(list []record.LoopHistoryEntry, want ...string) {
	s.t.Helper()
	var got []string
	for _, e := range list {
		got = append(got, strings.TrimSpace(fmt.Sprint(e.Round, " ", e.Scope.Namespace, " ", e.Kind, " ", e.Text)))
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("the entries are %q, want %q", got, want)
	}
}

func (s *scene) wantBundles(want ...string) {
	s.t.Helper()
	isSame := func(b *record.LoopHistoryBundle, text string) bool {
		return b.Files.Chunks[0] == chunk.HashOf([]byte(text))
	}
	if got := s.loopHistory().Bundles; !slices.EqualFunc(got, want, isSame) {
		s.t.Errorf("the %d bundles are not %q", len(got), want)
	}
}

func (s *scene) loopHistoryRecords() (n int) {
	s.state.rec.Scan("J", "", func(string, []byte) bool {
		n++
		return true
	})
	return n
}

func TestLoopHistoryHasOutputAndWarningsOfAllRounds(t *testing.T) {
	s := newLoopHistoryScene(t, since.LoopHistories, 2, 1)
	s.do(s.reportWith(&api.Outcome{Stdout: []byte("one"), StdoutCut: true, Discarded: "a.csv", Took: -1}, "", "outside"))
	s.do(s.reportWith(&api.Outcome{Stderr: []byte("x\nwarning: odd\n"), Notice: "slow"}, ""))
	disturbed := s.reportWith(&api.Outcome{Stdout: []byte("never")}, "")
	disturbed.Status = record.Disturbed
	s.do(disturbed)
	s.wait(60 * record.Second)
	failure := s.reportWith(&api.Outcome{Stdout: []byte("last words"), Discarded: "b.csv", Notice: "slow", Value: []byte("1")}, "")
	failure.Status = record.Permanent
	s.do(failure)

	j := s.loopHistory()
	s.wantEntries(j.Output, "1 c0 stdout one", "1 c0 cut", "1 outside stderr x\nwarning: odd", "2 c0 stdout last words")
	s.wantEntries(j.Warnings, "1 c0 discarded a.csv", "1 outside notice slow", "1 outside printed warning: odd")
	if j.ValueRound != 0 {
		t.Errorf("a failed part has left the value %s", j.Value)
	}

	limited := &record.Token{ID: "web", Grant: record.Grant{Role: record.RoleRun, Namespaces: []string{"c*"}, Queues: allNames}}
	j = s.state.LoopHistory("l", limited, wholeLoopHistory)
	s.wantEntries(j.Output, "1 c0 stdout one", "1 c0 cut", "2 c0 stdout last words")
	s.wantEntries(j.Warnings, "1 c0 discarded a.csv")
	limited.Namespaces = []string{"outside"}
	if s.state.LoopHistory("l", limited, wholeLoopHistory) != nil {
		t.Error("a token for other namespaces sees the journal")
	}
}

func TestLoopHistoryKeepsABoundedTail(t *testing.T) {
	const rounds, size = 30, 100 << 10
	s := newLoopHistoryScene(t, since.LoopHistories, rounds, 1)
	for i := range rounds {
		s.do(s.reportWith(&api.Outcome{Stdout: make([]byte, size), Stderr: fmt.Appendln(nil, "warning: round", i)}, ""))
	}
	var got []record.LoopHistoryEntry
	for j := s.loopHistory(); len(j.Output) > 0; j = s.state.LoopHistory("l", nil, record.LoopHistoryQuery{Output: true, FromEntry: j.NextEntry}) {
		got = append(got, j.Output...)
	}
	if n := loops.CountKind(got, record.EntryStdout); n != record.MaxLoopHistoryOutput/size || got[len(got)-1].Round != rounds {
		t.Errorf("the tail has %d prints", n)
	}
	s.wantEntries(s.state.LoopHistory("l", nil, record.LoopHistoryQuery{Output: true, LastEntries: 1}).Output, "30 c0 stderr warning: round 29")
	s.wantEntries(s.loopHistory().Warnings[record.MaxWarningsOfKind-1:], "8 c0 printed warning: round 7", "9  more")
}

func TestSeriesIsThinned(t *testing.T) {
	s := newLoopHistoryScene(t, since.LoopHistories, 1, 1)
	j := s.state.steps.Histories.Ensure(s.state.steps.Get("l"), s.state.Level)
	for round := uint64(1); round <= 1_000_000; round++ {
		j.AddValue(round, fmt.Append(nil, round), "")
		if round != loops.MaxPoints && round != loops.MaxPoints+1 {
			continue
		}
		if want := map[uint64]int{loops.MaxPoints: loops.MaxPoints, loops.MaxPoints + 1: loops.MaxPoints/2 + 1}[round]; s.loopHistoryRecords() != want {
			t.Errorf("round %d has %d points, want %d", round, s.loopHistoryRecords(), want)
		}
	}
	j.Save()
	v := s.loopHistory()
	for i, round := range v.SeriesRounds {
		if (round%1024 != 1 && round != 1_000_000) || v.SeriesValues[i] != fmt.Sprint(round) {
			t.Errorf("round %d has the value %s", round, v.SeriesValues[i])
		}
	}
	if len(v.SeriesRounds) != 978 {
		t.Errorf("the series has %d points", len(v.SeriesRounds))
	}
}

func TestLoopHistoryHasTheValuesOfTheFirstNamespace(t *testing.T) {
	s := newLoopHistoryScene(t, since.LoopHistories, 4, 2)
	for _, x := range []struct {
		outcome *api.Outcome
		want    string
	}{
		{&api.Outcome{Value: []byte("-1.5e-7")}, "-1.5e-7"},
		{&api.Outcome{ValueShown: fmt.Append(nil, math.Inf(-1))}, "-Inf"},
		{&api.Outcome{Value: []byte(`"` + strings.Repeat("é", 60) + `"`)}, `"` + strings.Repeat("é", 49) + "…"},
		{&api.Outcome{Value: []byte("3"), ValueShown: []byte("3ns")}, "3"},
	} {
		s.do(s.reportWith(x.outcome, ""))
		s.do(s.reportWith(&api.Outcome{Value: []byte("99")}, ""))
		if got := s.loopHistory().Value; got != x.want {
			t.Errorf("the value is %s, want %s", got, x.want)
		}
	}
	if j := s.loopHistory(); fmt.Sprint(j.SeriesRounds, j.SeriesValues) != "[1 4] [-1.5e-7 3]" {
		t.Errorf("the series is %v %v", j.SeriesRounds, j.SeriesValues)
	}
}

func TestFilesCountWithTheirRound(t *testing.T) {
	s := newLoopHistoryScene(t, since.LoopHistories, 3, 2)
	named := func(names string) *api.Outcome { return &api.Outcome{FileNames: []byte(names)} }
	s.do(s.reportWith(named("state"), "c0 state 1"))
	s.wantBundles()
	s.do(s.reportWith(named("state"), "c1 state 1"))
	s.do(s.reportWith(named("state"), "c0 state 2"))
	s.wantBundles("c0 state 1", "c1 state 1")
	s.do(s.reportWith(named("frame"), "c1 frame 2"))
	s.do(s.reportWith(named(""), "c0 unknown 3"))
	s.do(s.reportWith(named(""), ""))
	s.wantBundles("c1 state 1", "c0 state 2", "c1 frame 2", "c0 unknown 3")
	users, _ := s.state.ChunkUsers(map[chunk.Hash]bool{chunk.HashOf([]byte("c1 state 1")): true}, "")
	if !slices.Equal(users, []string{"loop l"}) {
		t.Errorf("the users of a file are %q", users)
	}
}

func TestOldestFilesMakeSpace(t *testing.T) {
	s := newLoopHistoryScene(t, since.LoopHistories, 1, 1)
	j := s.state.steps.Histories.Ensure(s.state.steps.Get("l"), s.state.Level)
	for round, size := range []uint64{1 << 30, 2 << 30, 1 << 30, 1, 5 << 30} {
		text := fmt.Sprint("round ", round+1)
		s.do(uploadOf(text))
		j.AddBundle(&record.LoopHistoryBundle{Round: uint64(round + 1), Files: chunk.Manifest{Size: size, Chunks: manifestOf(text).Chunks}}, false)
		j.StoreBundles(uint64(round + 1))
		j.Save()
		v := s.state.LoopHistory("l", nil, wholeLoopHistory)
		if want := []uint64{0, 0, 0, 1, 4}[round]; v.LostRound != want || v.Bundles[0].Round != want+1 || v.LacksFiles != (want > 0) {
			t.Errorf("after round %d, the files of round %d are lost", round+1, v.LostRound)
		}
	}
	if s.state.LoopHistory("l", nil, record.LoopHistoryQuery{Files: true, FromBundle: 4}).LacksFiles {
		t.Error("a client that has the earlier files lacks some")
	}
}

func TestLoopHistoryForgetsDroppedRounds(t *testing.T) {
	s := newLoopHistoryScene(t, since.LoopHistories, 3, 2)
	s.do(s.reportWith(&api.Outcome{Value: []byte("1"), FileNames: []byte("a"), Notice: "first"}, "stored"))
	s.do(s.reportWith(&api.Outcome{}, ""))
	s.do(s.reportWith(&api.Outcome{Value: []byte("2"), FileNames: []byte("a"), Notice: "second", Stdout: []byte("two")}, "draft"))
	s.state.steps.RollBackHistory(s.state.steps.Get("l"), 1, s.state.Level)
	s.state.steps.CommitHistory(s.state.steps.Get("l"), 2, s.state.Level)
	s.wantBundles("stored")
	j := s.loopHistory()
	s.wantEntries(j.Output, "2 c0 stdout two", "1  dropped")
	s.wantEntries(j.Warnings, "1 c0 notice first")
	if got := fmt.Sprint(j.ValueRound, j.Value, j.SeriesRounds); got != "11[1]" {
		t.Errorf("the values are %s", got)
	}
}

func TestLoopHistoryFollowsStoreIntervals(t *testing.T) {
	s := newStoreIntervalScene(t)
	s.do(intervalLoop(5, false))
	runTo := func(round uint64, value string) {
		for len(s.heads()) > 0 && s.loop().RunningRound != round {
			task := s.heads()[0]
			c := s.run(task)
			if task.IsPart() && !s.state.WorkingCopyOf(task).Stores {
				c.Outcome = s.reportWith(&api.Outcome{Value: []byte(value), Notice: value}, "").Outcome
			}
			s.state.Step(c)
		}
	}
	runTo(2, "1")
	runTo(4, "-7")
	s.restartWorker()
	runTo(2, "-7")
	if j := s.loopHistory(); j.Value != "1" || j.ValueRound != 1 {
		t.Errorf("after the loss, the value is %s of round %d", j.Value, j.ValueRound)
	}
	runTo(6, "2")
	j := s.loopHistory()
	s.wantEntries(j.Output, "1  dropped")
	s.wantEntries(j.Warnings, "1 c0 notice 1", "2 c0 notice 2")
	if got := fmt.Sprint(j.SeriesValues); got != "[1 2 2 2 2]" {
		t.Errorf("the series is %s", got)
	}
}

func TestLoopHistoryNeedsTheLevel(t *testing.T) {
	s := newLoopHistoryScene(t, since.LoopHistories-1, 3, 1)
	s.do(s.reportWith(&api.Outcome{Stdout: []byte("one")}, "first"))
	if n := s.loopHistoryRecords(); n > 0 {
		t.Errorf("the earlier level has %d records", n)
	}
	s.do(&record.RaiseLevel{Level: since.LoopHistories})
	s.do(s.reportWith(&api.Outcome{Stdout: []byte("two")}, "second"))
	s.wantBundles("second")
	s.wantEntries(s.loopHistory().Output, "2 c0 stdout two")
	if j := s.loopHistory(); j.LostRound != 1 || !j.LacksFiles {
		t.Errorf("the journal hides that it lacks round 1: %+v", j)
	}
}

func TestLoopHistoryEnds(t *testing.T) {
	const rounds = loops.SweptRecords/2 + 10
	finished := func() *scene {
		s := newLoopHistoryScene(t, since.LoopHistories, rounds, 1)
		for i := range rounds {
			files := map[int]string{0: "first"}[i]
			s.do(s.reportWith(&api.Outcome{Stdout: []byte("x"), Value: []byte("1"), FileNames: []byte("a"), Notice: "n"}, files))
		}
		return s
	}
	sweep := func(s *scene, wantRecords int) {
		s.reload()
		if s.state.NextDeadline() > s.now {
			t.Error("no entry continues the removal")
		}
		s.wait(1)
		s.wantBundles()
		if n := s.loopHistoryRecords(); n != wantRecords || s.state.blobs.Files.References(blobs.ValueID(manifestOf("first"))) > 0 {
			t.Errorf("%d records remain, want %d and no files", n, wantRecords)
		}
	}

	s := finished()
	s.wait(record.Retention - 1)
	s.wantBundles("first")
	s.wait(1)
	s.state.Step(uploadOf("program"))
	more := &record.OpenStep{ID: "l", Group: trio[:1], Rounds: rounds + 2, Task: methodCall("", "", "T.Round", "program")}
	s.do(more) // while a part of the old loop history exists
	s.do(s.reportWith(&api.Outcome{Stdout: []byte("new")}, ""))
	sweep(s, 2)
	s.wantEntries(s.loopHistory().Output, fmt.Sprint(rounds+1, " c0 stdout new"))

	s = finished()
	s.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
	s.wait(1)
	s.do(more)
	sweep(s, 0)
}
