package scheduler

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A sharedFarm drives the fast path as the leader and the workers do. Their calls take slots of
// which the state knows nothing, and the log gets an entry only twice a second.

const (
	tellsEvery         = record.Second / 2
	returnsSuperstepIn = 5 * record.Second
)

type playedFastPath struct {
	round, superstep       uint64
	superstepBegan, toldAt int64
	calls                  []*playedCall // of the superstep, until they end
}

type playedCall struct {
	loop                 string
	on                   *record.Worker
	asked                resources.Amounts
	takes, arrived, ends int64 // ends is 0 while it waits
}

func (f *sharedFarm) playedFastPaths() (list []*playedFastPath) {
	for _, number := range slices.Sorted(maps.Keys(f.fastPaths)) {
		list = append(list, f.fastPaths[number])
	}
	return list
}

// callsOn returns the calls of a worker in the order of their arrival.
func (f *sharedFarm) callsOn(w *record.Worker) (calls []*playedCall) {
	for _, p := range f.playedFastPaths() {
		for _, c := range p.calls {
			if c.on.ID == w.ID {
				calls = append(calls, c)
			}
		}
	}
	slices.SortStableFunc(calls, func(a, b *playedCall) int { return int(a.arrived - b.arrived) })
	return calls
}

func (f *sharedFarm) nextEventOfFastPaths() int64 {
	next := int64(math.MaxInt64)
	for _, p := range f.fastPaths {
		next = min(next, p.superstepBegan+returnsSuperstepIn)
		for _, c := range p.calls {
			if c.ends != 0 {
				next = min(next, c.ends)
			}
		}
	}
	return next
}

// roundOf returns the round that a loop runs, which the log may not know yet.
func (f *sharedFarm) roundOf(x *loops.Step) uint64 {
	if p := f.fastPaths[x.StoreInterval.FastPath.Number]; p != nil {
		return p.round
	}
	return x.Round
}

// leadFastPaths begins, continues and ends the fast-path runs.
func (f *sharedFarm) leadFastPaths() {
	f.t.Helper()
	for _, v := range f.state.FastPaths(f.now) {
		switch p := f.fastPaths[v.Number]; {
		case v.Ended:
		case v.Lost != "":
			f.t.Fatal(v.Lost)
		case p == nil:
			f.fastPaths[v.Number] = &playedFastPath{round: v.Round, toldAt: f.now}
			f.sendSuperstep(v)
		default:
			f.leadFastPath(v, p)
		}
	}
}

func (f *sharedFarm) leadFastPath(v record.FastPathInfo, p *playedFastPath) {
	f.t.Helper()
	p.calls = slices.DeleteFunc(p.calls, func(c *playedCall) bool { return c.ends != 0 && c.ends <= f.now })
	isLastRound := v.EndsWithRound || p.round >= v.Last || f.now >= v.Until
	switch {
	case len(p.calls) > 0 && f.now < p.superstepBegan+returnsSuperstepIn:
	case len(p.calls) > 0, v.EndsWithSuperstep:
		f.tell(v, &record.FastPathEnd{Superstep: p.superstep})
	case f.hasRing && p.superstep == 0:
		p.superstep++
		f.sendSuperstep(v)
	case isLastRound:
		f.tell(v, &record.FastPathEnd{Superstep: p.superstep})
	default:
		p.round, p.superstep = p.round+1, 0
		f.sendSuperstep(v)
		if f.now >= p.toldAt+tellsEvery {
			f.tell(v, nil)
		}
	}
}

func (f *sharedFarm) sendSuperstep(v record.FastPathInfo) {
	p, takes := f.fastPaths[v.Number], f.takes[v.Loop]
	if p.superstep > 0 {
		takes = millisecond
	}
	p.superstepBegan = f.now
	asked := f.state.steps.Get(v.Loop).Task.Options.Requires.ForPlacement().Amounts
	for _, name := range v.Group {
		p.calls = append(p.calls, &playedCall{loop: v.Loop, on: f.state.homeWorkers.HomeOf(name), asked: asked, takes: takes, arrived: f.now})
	}
}

// tell writes the round of a fast-path run into the log, and its end unless that is nil.
func (f *sharedFarm) tell(v record.FastPathInfo, end *record.FastPathEnd) {
	f.t.Helper()
	p := f.fastPaths[v.Number]
	p.toldAt = f.now
	f.wait(0)
	f.do(&record.AdvanceFastPath{Loop: v.Loop, FastPath: v.Number, Serial: v.Told + 1, Round: p.round, End: end})
	if end != nil {
		delete(f.fastPaths, v.Number)
	}
}

// endFastPaths returns the present supersteps to the log.
func (f *sharedFarm) endFastPaths() {
	f.t.Helper()
	f.leadFastPaths()
	for _, v := range f.state.FastPaths(f.now) {
		if p := f.fastPaths[v.Number]; p != nil {
			f.tell(v, &record.FastPathEnd{Superstep: p.superstep})
		}
	}
}

// runFastPathIn lets some time pass, and returns the numbers of the store intervals and fast-path
// runs that the loop "l" begins.
func (f *sharedFarm) runFastPathIn(duration int64) (intervals, fastPaths int) {
	f.t.Helper()
	for end := f.now + duration; f.now < end; {
		before := f.state.steps.Get("l").StoreInterval
		f.run(20 * millisecond)
		h := &f.state.steps.Get("l").StoreInterval
		if h.Number != before.Number {
			intervals++
		}
		if h.FastPath.Number != before.FastPath.Number && h.FastPath.Number != 0 {
			fastPaths++
		}
	}
	return intervals, fastPaths
}

func (f *sharedFarm) wantStoreIntervalsIn(duration int64, want int) {
	f.t.Helper()
	if intervals, fastPaths := f.runFastPathIn(duration); intervals != want || fastPaths != want {
		f.t.Errorf("the loop has begun %d stretches and %d sprints, want %d", intervals, fastPaths, want)
	}
	if len(f.fastPaths) != 1 {
		f.t.Errorf("%d loops sprint", len(f.fastPaths))
	}
}

func TestFastPathStoresOnceForEachChange(t *testing.T) {
	for name, x := range map[string]struct {
		priority       int32
		storeIntervals int
		beside         string // the layout beside the map
		after          string
	}{
		"lower priority": {-1, 0, "00112233", "00112233"},
		"equal priority": {0, 1, "00001111", "00221133"},
	} {
		t.Run(name, func(t *testing.T) {
			f := beginLoop(t, simulation{members: 8, every: hour, fastPaths: true})
			f.wantStoreIntervalsIn(2*loops.SpreadAfter, 0)
			f.wantKept(4)
			f.openMap(40, 4*record.Second, x.priority, nil)
			f.wantStoreIntervalsIn(2*loops.SpreadAfter, x.storeIntervals)
			f.wantLayout(x.beside)
			f.wantStoreIntervalsIn(2*loops.SpreadAfter, x.storeIntervals) // the map ends
			f.wantLayout(x.after)
			f.wantNoLoss()
		})
	}
}

func TestFastPathSpreadsToJoiningWorkers(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 1)
	f.openLoop("l", simulation{members: 6, every: hour, fastPaths: true}, 0)
	f.run(record.Second)
	f.join("w1", 1)
	f.join("w2", 1)
	f.wantStoreIntervalsIn(3*loops.SpreadAfter, 1)
	f.wantLayout("001122")
}

func TestLongCallsKeepTheirReservedSlots(t *testing.T) {
	forEachLoop(t, func(t *testing.T, x simulation) {
		x.members = 8
		f := beginLoop(t, x)
		f.openMap(8, hour, -1, nil)
		for _, takes := range []int64{record.Second - 1, 2 * record.Second, 10 * record.Second} {
			f.takes["l"] = takes
			f.run(60 * record.Second)
			f.wantKept(4)
			f.wantRunning("map", 0)
		}
	})
}

func TestFastPathLeavesEvenItsShareToAHigherPriority(t *testing.T) {
	f := beginLoop(t, simulation{members: 2, every: hour, fastPaths: true})
	f.openMap(8, hour, 1, nil)
	f.run(record.Second)
	f.wantRunning("map", 4)
	f.wantStored(19)
}

func TestFastPathKeepsItsWorkersBusy(t *testing.T) {
	f := newSharedFarm(t, since.FirmAnchors, 2, 4)
	wantBusy := func(want string) {
		t.Helper()
		for range 2 {
			if got := fmt.Sprint(f.state.Worker("w0").Busy(), f.state.Worker("w1").Busy()); got != want {
				t.Errorf("the workers have %s busy slots, want %s", got, want)
			}
			f.reload()
		}
	}
	f.openLoop("l", simulation{members: 3, every: hour, fastPaths: true}, 0)
	f.run(record.Second)
	f.wantLayout("110")
	wantBusy("1 2")
	f.do(&record.WorkerLost{Worker: "w0", Incarnation: 1})
	f.join("w0", 2) // before the leader has noticed the loss
	wantBusy("1 2")
	f.submitTaking(hour, &record.Submit{ID: "other"})
	wantBusy("1 3")
	f.do(&record.ChangeStep{ID: "l", Change: record.StopStep})
	f.run(record.Second)
	if got := f.state.Worker("w0").Busy() + f.state.Worker("w1").Busy(); got != 1 {
		t.Errorf("%d slots are busy after the stop", got)
	}
}
