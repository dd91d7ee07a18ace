package store

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"farm/fsm/overlay"
	"farm/replica/internal/logtypes"
	"farm/scheduler"
	"farm/scheduler/record"
)

// meteredFarm is a log and a machine. It records the weight and the stored bytes of the last
// command.
type meteredFarm struct {
	Log
	Machine
	record.Records
	state          *scheduler.State
	stored, weight int
}

func (f *meteredFarm) BeginView() (*scheduler.State, uint64) { return f.state, 0 }
func (f *meteredFarm) EndView()                              {}

func (f *meteredFarm) Put(key string, value []byte) {
	f.stored += len(value)
	f.Records.Put(key, value)
}

func (f *meteredFarm) ProposeWeighted(cmd []byte, weight int, _ func(logtypes.Result, error)) error {
	f.weight = len(cmd) + weight
	return nil
}

func newMeteredFarm(t *testing.T) *meteredFarm {
	f := &meteredFarm{Records: overlay.New(nil)}
	var err error
	if f.state, err = scheduler.Load(f); err != nil {
		t.Fatal(err)
	}
	f.state.Advance(int64(time.Hour))
	f.apply(t, &record.RaiseLevel{Level: record.NewestLevel})
	f.apply(t, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 8})
	return f
}

func (f *meteredFarm) apply(t *testing.T, c record.Command) {
	t.Helper()
	f.stored = 0
	if r := f.state.Step(c); r.Code != record.OK {
		t.Fatalf("%T: %+v", c, r)
	}
	f.state.Settle()
}

var large = make([]byte, 250_000)

func (f *meteredFarm) failLoudly(t *testing.T, id string) {
	f.apply(t, &record.Submit{ID: id, Kind: record.Run})
	f.apply(t, &record.Complete{Task: id, Attempt: 1, Worker: "w", Incarnation: 1, Status: record.Permanent, Outcome: large})
}

func TestWeightCoversTheStoredBytes(t *testing.T) {
	const second = int64(time.Second)
	f := newMeteredFarm(t)
	f.failLoudly(t, "loud")
	patch := record.Delta{Put: []record.Item{{Key: "v/x", Value: large}}}
	f.apply(t, &record.Submit{ID: "cell", Namespace: "n", Kind: record.Run})
	f.apply(t, &record.Submit{ID: "set", Namespace: "n", Kind: record.Patch, Body: patch.Encode()})
	f.apply(t, &record.OpenJob{ID: "j", Body: large})
	f.apply(t, &record.OpenJob{ID: "k", Body: large})
	f.apply(t, &record.PutSchedule{Name: "s", Spec: "@every 1s", CatchUp: record.CatchUpAll, Next: second,
		Task: &record.Submit{Kind: record.Run, Body: large}})
	n := &Store{Log: f, FSM: State{f}}
	for _, c := range []record.Command{
		&record.Hear{ID: "loud", Order: f.state.Task("loud").Order},
		&record.Retry{ID: "loud"},
		&record.Cancel{ID: "set"},
		&record.Retry{ID: "set"},
		&record.LimitJob{ID: "j", Concurrency: 1},
		&record.RaiseRetries{ID: "j", Retries: 3},
		&record.SealJob{ID: "j"},
		&record.CancelJob{ID: "k"},
		&record.FireSchedule{Name: "s", Revision: f.state.Schedule("s").Revision, From: second, Times: []int64{second, 2 * second}, Next: 3 * second},
	} {
		n.Propose(c, func(r record.Result, err error) { t.Fatalf("%T: %+v, %v", c, r, err) })
		f.apply(t, c)
		if difference := f.stored - f.weight; max(difference, -difference) > 2000 {
			t.Errorf("%T%+[1]v weighs %d bytes, but stores %d", c, f.weight, f.stored)
		}
	}
}

func TestHeavyCommandsWaitOutsideTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, log := newMeteredFarm(t), newStalledLog()
		var retries []record.Command
		for i := range 30 {
			f.failLoudly(t, fmt.Sprint("t", i))
			retries = append(retries, &record.Retry{ID: fmt.Sprint("t", i)})
		}
		n := &Store{Log: log, FSM: State{f}}
		go n.ProposeAll(t.Context(), retries, func([]record.Result, error) {})
		for _, want := range []int{17, 13} {
			synctest.Wait()
			if got := len(log.waiting); got != want {
				t.Fatalf("the log has %d retries without an answer, want %d", got, want)
			}
			log.answer(want)
		}
	})
}
