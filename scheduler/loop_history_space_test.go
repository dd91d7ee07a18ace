package scheduler

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/scheduler/internal/retention"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// filmScene runs loops of one namespace each. Each round creates one bundle of two bytes, such as
// "l1".
type filmScene struct{ *scene }

func newFilmScene(t *testing.T, level, rounds uint64) filmScene {
	return filmScene{newLoopHistoryScene(t, level, rounds, 1)}
}

func (s filmScene) open(id string, rounds uint64) {
	s.do(&record.OpenStep{ID: id, Group: []string{"of-" + id}, Rounds: rounds, Task: methodCall("", "", "T.Round", "program")})
}

// shoot runs the present round of each named loop, one second apart.
func (s filmScene) shoot(ids ...string) {
	for _, id := range ids {
		s.wait(record.Second)
		x := s.state.StepDetails(id, nil)
		frame := fmt.Sprint(id, x.RunningRound)
		c := s.logReport(x.CellIDs[0])
		s.state.Step(uploadOf(frame))
		c.Files = manifestOf(frame)
		s.do(c)
	}
}

func (s filmScene) receipt(id string, next uint64) *record.ReceiveFiles {
	return &record.ReceiveFiles{Loop: id, LoopHistory: s.state.LoopHistory(id, nil, record.LoopHistoryQuery{}).Space.ID, NextBundle: next}
}

// wantFrames checks which of some frames the farm still stores.
func (s filmScene) wantFrames(among, want string) {
	s.t.Helper()
	s.reload()
	if err := CheckInvariants(s.state); err != nil {
		s.t.Fatal(err)
	}
	got := slices.DeleteFunc(strings.Fields(among), func(frame string) bool {
		_, exists := s.state.blobs.Chunks.Count(chunk.HashOf([]byte(frame)))
		return !exists
	})
	if strings.Join(got, " ") != want {
		s.t.Errorf("the farm stores %q, want %q", got, want)
	}
}

func TestReceivedFilesGiveWayOldestFirst(t *testing.T) {
	const all = "l1 m1 m2 l2 l3 m3 l4 m4"
	s := newFilmScene(t, since.YieldingFiles, 9)
	s.open("m", 9)
	s.shoot("l", "m", "m", "l", "l", "m", "l", "m")
	s.do(&record.FreeFiles{Bytes: 1 << 30})
	s.wantFrames(all, all)

	s.do(s.receipt("l", 2))
	s.do(s.receipt("m", 3))
	s.refused(s.receipt("m", 1), record.Duplicate, "")
	s.wantFrames(all, all)
	s.do(&record.FreeFiles{Bytes: 3})
	s.wantFrames(all, "m2 l2 l3 m3 l4 m4")
	s.do(&record.FreeFiles{Bytes: 1})
	s.wantFrames(all, "l2 l3 m3 l4 m4")
	s.do(&record.FreeFiles{Bytes: 1 << 30})
	s.wantFrames(all, "l3 l4 m4")
	if s.state.CanFreeFiles(s.now) {
		t.Error("the leader would keep asking for space")
	}

	for from, lacksFiles := range []bool{true, true, false} {
		j := s.state.LoopHistory("l", nil, record.LoopHistoryQuery{Files: true, FromBundle: uint64(from)})
		if j.Space.GaveWay != lacksFiles || j.Space.GaveWayRound != 2 || j.FileBytes != 4 {
			t.Errorf("from bundle %d, the journal is %+v", from, j)
		}
	}
}

func TestLastPartsGiveWayOnlyOnFullDisks(t *testing.T) {
	s := newFilmScene(t, since.YieldingFiles, 2)
	s.open("m", 1)
	s.shoot("l", "l", "m")
	s.do(s.receipt("l", 2))
	s.do(&record.SetFull{Reason: "n1"})
	s.do(&record.FreeFiles{Bytes: 1 << 30})
	s.wantFrames("l1 l2 m1", "l2 m1") // the client has yet to read the part
	if s.state.CanFreeFiles(s.now) || !s.state.CanFreeFiles(s.now+retention.LastPartsTime) {
		t.Error("the leader does not ask again at the right time")
	}
	s.wait(retention.LastPartsTime)
	s.do(&record.SetFull{})
	s.do(&record.FreeFiles{Bytes: 1 << 30})
	s.wantFrames("l2 m1", "l2 m1")
	s.wantBundles("l2")

	s.do(&record.SetFull{Reason: "n1"})
	s.do(&record.FreeFiles{Bytes: 1 << 30})
	s.wantFrames("l2 m1", "m1")
}

func TestLastPartsWithResultsStayOnFullDisks(t *testing.T) {
	for _, result := range []*api.Outcome{{Value: []byte("42")}, {Stdout: []byte("42")}} {
		s := newFilmScene(t, since.YieldingFiles, 2)
		s.shoot("l")
		report := s.reportWith(result, "l2")
		s.do(report)
		s.do(s.receipt("l", 2))
		s.do(&record.SetFull{Reason: "n1"})
		s.wait(retention.LastPartsTime)
		s.do(&record.FreeFiles{Bytes: 1 << 30})
		s.wantFrames("l1 l2", "l2")
		s.wantState(report.Task, record.Succeeded)
	}
}

func TestReceiptsAreChecked(t *testing.T) {
	s := newFilmScene(t, since.YieldingFiles, 1)
	s.shoot("l")
	s.refused(s.receipt("l", 2), record.Invalid, "only 1 bundles")
	late := s.receipt("l", 1)
	s.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
	s.refused(late, record.NotFound, "no loop l")
	s.open("l", 1)
	s.shoot("l")
	s.refused(late, record.NotFound, "no loop l")

	for role, may := range map[record.Role]bool{record.RoleRead: false, record.RoleRun: true} {
		token := &record.Token{ID: "t", Grant: record.Grant{Role: role, Namespaces: allNames, Queues: allNames, Handlers: allNames}}
		if r := s.state.permits(token, s.receipt("l", 1)); (r.Code == record.OK) != may {
			t.Errorf("the role %v gets %+v", role, r)
		}
	}
	colleague := &record.Token{ID: "t", Grant: record.Grant{Role: record.RoleRun, Namespaces: []string{"of-*"}, Queues: allNames}}
	if r := s.state.permits(colleague, s.receipt("l", 1)); r.Code != record.Denied {
		t.Errorf("a token that cannot remove the loop gets %+v", r)
	}
}

func TestFilesFromBeforeTheLevelGiveWay(t *testing.T) {
	s := newFilmScene(t, since.YieldingFiles-1, 3)
	s.shoot("l", "l", "l")
	s.refused(s.receipt("l", 3), record.Invalid, "feature level 11")
	s.refused(&record.FreeFiles{Bytes: 1}, record.Invalid, "feature level 11")
	if got := s.state.LoopsBySpace(nil, true, 9); !slices.Equal(got, []string{"l"}) {
		t.Errorf("the loops are %q", got)
	}
	s.do(&record.RaiseLevel{Level: since.YieldingFiles})
	s.do(s.receipt("l", 3))
	s.do(&record.FreeFiles{Bytes: 1 << 30})
	s.wantFrames("l1 l2 l3", "l3")
}

func TestRemovalOfALoopFreesItsFiles(t *testing.T) {
	for level, want := range map[uint64]string{since.YieldingFiles - 1: "l2", since.YieldingFiles: ""} {
		s := newFilmScene(t, level, 2)
		s.shoot("l", "l")
		s.do(&record.SetFull{Reason: "n1"})
		s.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
		s.wait(1)
		s.wantFrames("l1 l2", want)
	}
}

func TestLastPartsWithFilesGoInPortions(t *testing.T) {
	s := filmScene{newLoopHistoryScene(t, since.YieldingFiles, 1, len(trio))}
	workBudget := s.smallWorkBudget()
	for _, name := range trio {
		s.do(s.reportWith(&api.Outcome{Stdout: make([]byte, 2*workBudget)}, name))
		s.wait(1)
	}
	s.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
	if s.state.StepInfo("l", nil) == nil {
		t.Error("one entry has removed all parts")
	}
	for range trio {
		s.reload()
		if s.state.StepInfo("l", nil) != nil && s.state.NextDeadline() > s.now {
			t.Fatal("no entry continues the removal")
		}
		s.wait(1)
	}
	s.wantFrames(strings.Join(trio, " "), "")
}

func TestRemovalOfALoopLeavesItsPartsWithoutFiles(t *testing.T) {
	s := newFilmScene(t, since.YieldingFiles, 1)
	report := s.reportWith(&api.Outcome{}, "")
	s.do(report)
	s.do(&record.ChangeStep{ID: "l", Change: record.RemoveStep})
	s.wantState(report.Task, record.Succeeded)
}

func TestLoopsAreListedByTheirSpace(t *testing.T) {
	keptBytes := func(s filmScene) uint64 {
		list := s.state.LimitUsages()
		return list[slices.IndexFunc(list, func(l record.LimitUsage) bool { return l.Name == "kept_bytes" })].Used
	}
	s := newFilmScene(t, since.YieldingFiles, 21)
	for range 20 {
		s.do(s.reportWith(&api.Outcome{Stdout: make([]byte, 1000)}, ""))
	}
	s.do(s.reportWith(&api.Outcome{}, ""))
	if got := keptBytes(s); got < 20_000 {
		t.Errorf("kept_bytes is %d", got)
	}
	s.open("m", 1)
	s.open("n", 9)
	s.shoot("m", "n", "n")
	limited := &record.Token{ID: "t", Grant: record.Grant{Role: record.RoleRead, Namespaces: []string{"c*", "of-n"}, Queues: allNames}}
	for want, got := range map[string][]string{
		"n m l": s.state.LoopsBySpace(nil, false, 9),
		"m l":   s.state.LoopsBySpace(nil, true, 9),
		"n":     s.state.LoopsBySpace(nil, false, 1),
		"n l":   s.state.LoopsBySpace(limited, false, 2),
	} {
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}
