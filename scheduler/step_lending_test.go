package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/superstep"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

func encodedWork(t *testing.T, w *api.Work) []byte {
	b, err := proto.Marshal(w)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// lentIn returns the fields that the first task of a namespace, which must be a message, gets from
// its step.
func (s *scene) lentIn(namespace string) *api.Work {
	s.t.Helper()
	s.reload()
	message, w := s.state.Head(namespace), &api.Work{}
	if message == nil || message.IsPart() {
		s.t.Fatalf("the first task of %s is %+v", namespace, message)
	}
	if err := proto.Unmarshal(s.state.WorkingCopyOf(message).Lent, w); err != nil {
		s.t.Fatal(err)
	}
	return w
}

func TestLoopLendsItsArgumentsAndKeepsFiles(t *testing.T) {
	forEachCase(t, map[string]int64{"ordinary rounds": 0, "stretches": storeEvery}, func(t *testing.T, s *storeIntervalScene, every int64) {
		args := map[string]string{"dt": "1", "n": "2"}
		c := loopOf(9, false)
		c.StoreEvery, c.Task.Body = every, encodedWork(t, &api.Work{Source: "part", Args: args, KeepFiles: true, KeepFailedFiles: true})
		s.do(c)
		s.runToRound(3)
		s.runIn(trio...)
		keeps := s.state.Level >= since.LentToMessages
		if got := s.lentIn("c0"); !proto.Equal(got, &api.Work{Args: args, KeepFiles: keeps, KeepFailedFiles: keeps}) {
			t.Errorf("the message gets %v", got)
		}
	})
}

func TestPlainStepLendsItsArguments(t *testing.T) {
	type args = map[string]string
	common := args{"a": "1", "b": "2", "c": "3", "d": "4"}
	for name, c := range map[string]struct {
		level        uint64
		first, other args // of the part in c0, and of the others
		want         args // in c1
	}{
		"equal parts":      {level: since.LentToMessages, first: common, other: common, want: common},
		"different parts":  {level: since.LentToMessages, first: args{"rank": "0"}, other: args{"rank": "1"}, want: args{"rank": "1"}},
		"only later parts": {level: since.LentToMessages, other: common, want: common},
		"only the first":   {level: since.LentToMessages, first: common},
		"an earlier level": {level: since.LentToMessages - 1, first: common, other: common},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStoreIntervalSceneOfLevel(t, c.level).scene
			s.do(&record.OpenStep{ID: "a", Group: trio})
			for i, args := range []args{c.first, c.other, c.other} {
				s.do(&record.Submit{ID: fmt.Sprint("a-", i), Step: "a", Namespace: trio[i], Kind: record.Run, Body: encodedWork(t, &api.Work{Args: args})})
			}
			s.do(s.logReport("a-0", "c1", "outside"))
			s.do(s.logReport("a-1"))
			if got := s.lentIn("c1").Args; !maps.Equal(got, c.want) {
				t.Errorf("the message gets %v, want %v", got, c.want)
			}
			if got := s.lentIn("outside").Args; got != nil {
				t.Errorf("a receiver outside the group gets %v", got)
			}
		})
	}
}

func TestLoanOutlastsThePartsAndFollowsAResumption(t *testing.T) {
	s := newStoreIntervalSceneOfLevel(t, since.LentToMessages).scene
	body := func(k string) []byte { return encodedWork(t, &api.Work{Args: map[string]string{"k": k}}) }
	s.do(&record.OpenStep{ID: "a", Group: trio[:1]})
	s.do(&record.Submit{ID: "a-0", Step: "a", Namespace: "c0", Kind: record.Run, Body: body("first")})
	s.do(s.logReport("a-0", "c0"))
	s.do(&record.PurgeTask{ID: "a-0"})
	if got := s.lentIn("c0").Args["k"]; got != "first" {
		t.Errorf("the message gets %q", got)
	}
	s.end(s.state.Head("c0").ID, record.Permanent)
	s.do(&record.OpenStep{ID: "a", Group: trio[:1], Resume: true, Task: &record.Submit{Kind: record.Run, Body: body("second")}})
	if got := s.lentIn("c0").Args["k"]; got != "second" {
		t.Errorf("the resumed message gets %q", got)
	}
}

func TestLoopWithFilesAvoidsFastPathsOnEarlierWorkers(t *testing.T) {
	for _, keepsFiles := range []bool{false, true} {
		s := newStoreIntervalSceneOfLevel(t, since.LentToMessages)
		c := intervalLoop(9, false)
		c.Task.Body = encodedWork(t, &api.Work{KeepFiles: keepsFiles})
		s.do(c)
		x, w := s.state.steps.Get("l"), *s.state.workers.Get("w")
		if x.MayLoseDirectMessageFiles([]*record.Worker{&w}, s.state.Level) {
			t.Error("a worker of this release would lose files")
		}
		w.Node, w.Has = "", slices.DeleteFunc(slices.Clone(w.Has), func(has string) bool { return has == fmt.Sprint("level:", since.LentToMessages) })
		if got := x.MayLoseDirectMessageFiles([]*record.Worker{&w}, s.state.Level); got != keepsFiles {
			t.Errorf("with keepsFiles=%t, an earlier worker would lose files: %t", keepsFiles, got)
		}
	}
}

func TestStepListsTheMessagesWithFiles(t *testing.T) {
	for level, want := range map[uint64]string{since.LentToMessages - 1: "[]", since.LentToMessages: "[c0 c1 c1]"} {
		s := newStoreIntervalSceneOfLevel(t, level).scene
		s.do(&record.OpenStep{ID: "a", Group: trio[:2]})
		s.part("a", 0)
		s.part("a", 1)
		s.do(s.logReport("a-0", "c1", "outside"))
		s.do(s.logReport("a-1", "c0", "c1"))
		for len(s.heads()) > 0 {
			s.do(s.reportWith(&api.Outcome{Discarded: "frame"}, ""))
		}
		s.reload()
		var receivers []string
		q := s.state.MessageQueries()
		for cursor, isFirst := "", true; isFirst || cursor != ""; isFirst = false {
			var page []*record.Task
			page, cursor = q.FilesOfStep("a", cursor, 2)
			for _, m := range page {
				receivers = append(receivers, m.Namespace)
			}
		}
		if got := fmt.Sprint(receivers); got != want {
			t.Errorf("at level %d, the receivers are %s, want %s", level, got, want)
		}
		if list, _ := q.FilesOfPart("a-1", "", 9); len(list) != strings.Count(want, "c1") {
			t.Errorf("at level %d, c1 has %d messages with files", level, len(list))
		}
		s.state.Advance(s.state.Clock + record.Retention + 120*record.Second)
		s.state.rec.Scan("gf/", "", func(key string, _ []byte) bool {
			t.Errorf("record %q has outlived its message", key)
			return true
		})
	}
}

func TestBufferedMessagesCountForTheirReceiver(t *testing.T) {
	if record.MaxNamespaceQueue != superstep.MaxReceived || record.MaxLive != superstep.MaxSent {
		t.Error("the workers have other limits")
	}
	for level, want := range map[uint64]record.TaskState{since.CountedSupersteps - 1: record.Succeeded, since.CountedSupersteps: record.Failed} {
		s := newStoreIntervalSceneOfLevel(t, level).scene
		s.do(loopOf(1, false))
		parts := s.heads()
		s.do(s.logReport(parts[0].ID, "outside"))
		s.reload()
		if got := s.state.steps.BufferedFor("outside"); got != 1 {
			t.Fatalf("%d messages are withheld", got)
		}
		message := &record.Task{Namespace: "outside", Options: &record.TaskOptions{Step: &record.StepLink{InLoop: true}}}
		s.state.steps.CountBuffered(message, record.MaxNamespaceQueue-2)
		s.do(s.logReport(parts[1].ID, "outside"))
		s.wantState(parts[1].ID, record.Succeeded)
		s.state.Step(s.logReport(parts[2].ID, "outside"))
		s.wantState(parts[2].ID, want)

		s.do(&record.Submit{ID: "other", Namespace: "other", Kind: record.Run})
		s.do(s.logReport("other", "outside"))
		s.wantState("other", record.Succeeded)
	}
}
