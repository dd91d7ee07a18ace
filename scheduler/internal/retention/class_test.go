package retention

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
)

// A retention class must return its entries like a sorted list, however much of it is in memory.
func TestClassesLikeSortedList(t *testing.T) {
	for seed := range seeds.Range(2, 10) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		classes := new(newClassSet(record.MapRecords{}))
		var all []classEntry
		for i := range 1500 {
			addsOfTen := []int{8, 3}[i/250%2]
			switch {
			case len(all) == 0 || rnd.IntN(10) < addsOfTen:
				at := []int64{0, 5, rnd.Int64N(50), rnd.Int64N(record.Retention)}[rnd.IntN(4)]
				e := classEntry{listEntry: listEntry{kind: listedTask, at: at, size: 1, id: fmt.Sprint(i)}, until: rnd.Int64N(100), class: keepClass}
				classes.add(e)
				all = append(all, e)
				slices.SortFunc(all, compareExpiry)
			default:
				k := []int{0, rnd.IntN(len(all))}[rnd.IntN(2)]
				classes.removeIfPresent(listedTask, all[k].id, all[k].at)
				all = slices.Delete(all, k, k+1)
			}
			if first := classes.first(); len(all) > 0 && *first != all[0] {
				t.Fatalf("seed %d, step %d: the first entry is %v, want %v", seed, i, first, all[0])
			}
			if i%100 != 99 {
				continue
			}
			classes = reloaded(t, classes)
			checkNewestFirst(t, classes, slices.Clone(all), 1+rnd.IntN(30))
		}
	}
}

func checkNewestFirst(t *testing.T, a *classSet, want []classEntry, limit int) {
	t.Helper()
	slices.SortFunc(want, func(a, b classEntry) int { return strings.Compare(a.id, b.id) })
	slices.SortStableFunc(want, func(a, b classEntry) int { return cmp.Compare(b.at, a.at) })
	for last := (listEntry{at: record.Retention}); len(want) > 0; {
		n := min(limit, len(want))
		if got := a.tasksOlderThan(last.at, last.id, limit); len(got) < n || !reflect.DeepEqual(got[:n], want[:n]) {
			t.Fatalf("behind %v: %v, want %v", last, got, want[:n])
		}
		last, want = want[n-1].listEntry, want[n:]
	}
}

func TestManyDestinationsAreBounded(t *testing.T) {
	r := &Store{classes: newClassSet(record.MapRecords{}), Limits: DefaultLimits()}
	r.Limits.Lasting.Count = 200
	fill := func(class string, n int) {
		for i := range n {
			r.classes.add(classEntry{listEntry: listEntry{kind: listedParked, id: fmt.Sprint(class, i)}, until: forever, class: class})
		}
	}
	for i := range MaxDestinations {
		fill(r.classOfDestination(fmt.Sprint("c", i), "", nil), 1)
	}
	mail := r.classOfDestination("", "", &record.TaskOptions{Needs: []string{record.NeedHandler + "mail"}})
	fill(mail, 2)
	if r.classes.destinations != MaxDestinations/2+2 || !r.IsDestinationFull("uns=*") || r.IsDestinationFull(mail) {
		t.Errorf("there are %d destinations, and the shared one has %+v", r.classes.destinations, r.classes.total("uns=*"))
	}
	fill("uns=c1x", 1000)
	if !r.IsDestinationFull(mail) || r.IsDestinationFull("uns=c0") {
		t.Errorf("with %+v in all, the limit is %+v", r.classes.keptFailures, r.destinationLimit())
	}
}

// reloaded returns the classes as a node finds them after a restart.
func reloaded(t *testing.T, old *classSet) *classSet {
	t.Helper()
	old.settle()
	classes := newClassSet(old.rec)
	old.rec.Scan(classPrefix, "", func(_ string, b []byte) bool {
		if err := classes.load(b); err != nil {
			t.Fatal(err)
		}
		return true
	})
	if err := classes.finishLoading(); err != nil {
		t.Fatal(err)
	}
	return &classes
}
