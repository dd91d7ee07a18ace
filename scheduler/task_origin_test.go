package scheduler

import (
	"testing"

	"farm/scheduler/record"
	"farm/scheduler/since"
)

func TestMessagesOfAnOrigin(t *testing.T) {
	f := newSmallFarm(t, 1<<30, 1)
	send := func(messages ...*record.Submit) {
		f.must(&record.Submit{ID: "root", Namespace: "a", Kind: record.Run})
		report := success(f.state.Task("root"), 0)
		report.Epoch, report.Submits = f.state.namespaces.Get("a").Epoch, messages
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
	unserved := &record.TaskOptions{Needs: []string{"label:no=worker"}}
	send(&record.Submit{ID: "own", Namespace: "b", Kind: record.Run, Options: unserved}, &record.Submit{ID: "timer", Namespace: "b", Kind: record.Run, Delay: 2 * record.Retention})
	want(1, 0)
	f.must(&record.Cancel{ID: "own"})
	want(0, 1)
	f.must(&record.Retry{ID: "own"})
	want(1, 0)
	f.must(&record.Cancel{ID: "own"}, &record.PurgeTask{ID: "root"})
	want(0, 1)
	send() // another task with the same ID
	want(0, 0)

	f.state.Advance(f.state.Clock + record.Retention + 120*record.Second)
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
		want            record.TaskState
	}{{since.GuardedRestores, 2, record.Succeeded}, {since.GuardedRestores, 1, record.Failed}, {since.GuardedRestores - 1, 2, record.Failed}} {
		f := smallFarm{mustLoad(plainRecords{}), t}
		f.must(&record.RaiseLevel{Level: c.level})
		for _, id := range []string{"first", "second"} {
			change := &record.Access{Writes: []record.Write{{Namespace: "a", Delta: record.Delta{Put: []record.Item{{Key: "x", Value: []byte(id)}}}}}}
			f.must(change.CommitTask(id))
		}
		f.must(&record.Submit{ID: "undo", Namespace: "a", Kind: record.Restore, Body: append(record.RestoreBody(1), record.RestoreBody(c.expected)...)})
		if got := f.state.Task("undo").State; got != c.want {
			t.Errorf("%+v: the task has %v", c, got)
		}
	}
}
