package scheduler

import "testing"

func TestMessagesOfAnOrigin(t *testing.T) {
	f := newSmallFarm(t, 1<<30, 1)
	send := func(messages ...*Submit) {
		f.must(&Submit{ID: "root", Namespace: "a", Kind: Run})
		report := success(f.state.Task("root"), 0)
		report.Epoch, report.Submits = f.state.namespaces.get("a").Epoch, messages
		f.must(report)
	}
	want := func(live, failed int) {
		t.Helper()
		f.state.Settle()
		f.state = mustLoad(f.state.rec.(plainRecords))
		if n, list, _ := f.state.MessagesFrom("root", 10); n != live || len(list) != failed {
			t.Errorf("%d live and %d failed messages, want %d and %d", n, len(list), live, failed)
		}
	}
	unserved := &TaskOptions{Needs: []string{"label:no=worker"}}
	send(&Submit{ID: "own", Namespace: "b", Kind: Run, Options: unserved}, &Submit{ID: "timer", Namespace: "b", Kind: Run, Delay: 2 * Retention})
	want(1, 0)
	f.must(&Cancel{ID: "own"})
	want(0, 1)
	f.must(&Retry{ID: "own"})
	want(1, 0)
	f.must(&Cancel{ID: "own"}, &PurgeTask{ID: "root"})
	want(0, 1)
	send() // another task with the same ID
	want(0, 0)

	f.state.Advance(f.state.Clock + Retention + 120*second)
	for _, prefix := range []string{"go/", "gn/"} {
		f.state.rec.Scan(prefix, "", func(key string, _ []byte) bool {
			t.Errorf("record %q has outlived its message", key)
			return true
		})
	}
}

func TestGuardedRestore(t *testing.T) {
	for _, c := range []struct {
		level, expected uint64
		want            TaskState
	}{{guardedRestores, 2, Succeeded}, {guardedRestores, 1, Failed}, {guardedRestores - 1, 2, Failed}} {
		f := smallFarm{mustLoad(plainRecords{}), t}
		f.must(&RaiseLevel{c.level})
		for _, id := range []string{"first", "second"} {
			change := &Access{Writes: []Write{{Namespace: "a", Delta: Delta{Put: []Item{{Key: "x", Value: []byte(id)}}}}}}
			f.must(change.CommitTask(id))
		}
		f.must(&Submit{ID: "undo", Namespace: "a", Kind: Restore, Body: append(RestoreBody(1), RestoreBody(c.expected)...)})
		if got := f.state.Task("undo").State; got != c.want {
			t.Errorf("%+v: the task has %v", c, got)
		}
	}
}
