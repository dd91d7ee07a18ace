package taskindex

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/seeds"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

var histories = flag.Int("histories", 4, "number of random histories")

// randomHistory applies random entries, and compares the index with a plain scan of the state.
type randomHistory struct {
	*indexedState
	*rand.Rand
}

func oneOf[T any](h randomHistory, values ...T) T { return values[h.IntN(len(values))] }

// rarely returns the zero value most of the time.
func rarely[T any](h randomHistory, values ...T) (zero T) {
	if h.IntN(7) > 0 {
		return zero
	}
	return oneOf(h, values...)
}

func TestIndexAgreesWithScan(t *testing.T) {
	for seed := range seeds.Range(1, *histories) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			level := []uint64{record.NewestLevel, record.FirstLevel}[seed%2]
			h := randomHistory{newIndexedState(t, level), rand.New(rand.NewPCG(seed, 0))}
			if seed%4 != 2 { // most classes with a namespace are then pooled
				h.index.maxNamed = 2
				h.reload()
				h.index.Build(t.Context())
			}
			h.apply(&record.OpenJob{ID: "j1"}, &record.OpenJob{ID: "j2"})
			for i := range seed / 2 % 2 * (stepTasks + 100) { // searches then need the census
				h.apply(submit(fmt.Sprint("stuck", i), record.TaskOptions{Needs: []string{"label:rare=1"}}))
			}
			for round := range 6 {
				for range 400 {
					h.entry()
				}
				if round%3 == 2 {
					h.reload()
					h.beforeStep = h.entry
					h.index.Build(t.Context())
					h.beforeStep = nil
				}
				h.pass([]time.Duration{100 * time.Hour, time.Second}[round%2]) // the first tasks expire
				h.compare()
			}
		})
	}
}

func (h randomHistory) id() string { return fmt.Sprint("t", h.IntN(6000)) }

func (h randomHistory) entry() {
	h.pass(oneOf(h, 0, time.Millisecond, 300*time.Millisecond))
	var commands []record.Command
	for range h.IntN(12) {
		commands = append(commands, h.command())
	}
	h.apply(commands...)
}

func (h randomHistory) command() record.Command {
	worker := oneOf(h, "w1", "w2")
	switch n, assigned := h.IntN(100), h.state.Assigned(worker); {
	case n < 30:
		return h.submission()
	case n < 75 && len(assigned) > 0:
		c := h.report(assigned[0].ID, oneOf(h, "", "", "timeout: Too slow", fmt.Sprint("error: no user ", h.IntN(30))))
		if c.Status == record.Success && n < 35 {
			c.Submits = []*record.Submit{{ID: h.id() + "c", Kind: record.Run}}
		}
		return c
	case n == 99:
		return &record.WorkerLost{Worker: worker, Incarnation: 1, Guess: true, Cause: "silence"}
	case n == 98:
		return &record.SetQueue{Name: "mail", Paused: new(rarely(h, true)), KeyConcurrency: new(h.Uint32N(2))}
	}
	return oneOf[record.Command](h, &record.Cancel{ID: h.id()}, &record.Retry{ID: h.id()}, &record.RemoveTask{ID: h.id()}, workerUp(worker, 3, "label:gpu=1"))
}

func (h randomHistory) submission() *record.Submit {
	c := submit(h.id(), record.TaskOptions{Queue: oneOf(h, "", "mail"), Key: oneOf(h, "", "k1", "k2"), Needs: rarely(h, []string{"label:gpu=1"})})
	c.Options.Keep, c.Options.Within = int64(rarely(h, time.Second, 1000*time.Hour)), int64(rarely(h, time.Second))
	c.Namespace, c.Job, c.Retries, c.Delay = rarely(h, "a", "b"), rarely(h, "j1", "j2"), h.Uint32N(2), int64(rarely(h, time.Second, 300*time.Hour))
	if after := rarely(h, h.id()); after != "" && after != c.ID {
		c.Options.After, c.Options.AfterWhen = []string{after}, record.AllSucceeded
	}
	if c.Delay > 0 {
		c.Options.Within = 0
	}
	return c
}

// scannedTask is a task as a plain scan sees it.
type scannedTask struct {
	*api.Task
	cause, reason string
}

func (h randomHistory) scan(token *record.Token) (out []scannedTask) {
	finished := h.state.Finished("", "", math.MaxInt)
	slices.SortFunc(finished, func(a, b *record.Task) int {
		return cmp.Or(cmp.Compare(b.Finished, a.Finished), cmp.Compare(b.ID, a.ID))
	})
	for _, t := range append(h.state.Live("", "", math.MaxInt), finished...) {
		x := scannedTask{Task: apiconv.Task(t), reason: h.state.WaitReasons().Of(t).Text}
		if t.State == record.Failed {
			x.cause = generalize(lastCause(t))
		}
		if token == nil || token.CoversTask(t).Code == record.OK {
			out = append(out, x)
		}
	}
	return out
}

func (t scannedTask) matches(q *api.SearchTasks) bool {
	l, at := q.List, cmp.Or(t.Finished, t.Submitted)
	namespacesOf := map[string][]string{"a": {"a"}, "*": {"a", "b"}, "b,c{0..3}": {"b"}}
	if l.Namespace != "" && !slices.Contains(namespacesOf[l.Namespace], t.Namespace) {
		return false
	}
	for _, pair := range [][2]string{{l.State, t.State}, {l.Queue, t.Queue}, {l.Key, t.Key}, {l.Job, t.Job},
		{l.Parent, t.Parent}, {q.Worker, t.Worker}, {q.Waiting, t.reason}} {
		if pair[0] != "" && pair[0] != pair[1] {
			return false
		}
	}
	return (q.Worker == "" || t.State != "queued") && (l.Needs == nil || slices.Equal(l.Needs, t.Needs)) && at >= q.Since && (q.Until == 0 || at < q.Until) &&
		strings.HasPrefix(t.cause, q.Cause) && strings.Contains(strings.ToUpper(strings.Join(t.Causes, "\n")), q.Text)
}

func (h randomHistory) compare() {
	for _, token := range []*record.Token{nil, oneOf(h, tokenFor("a", "*"), tokenFor("*", "mail"))} {
		all := h.scan(token)
		h.compareOverview(all, token)
		for range 20 {
			like := oneOf(h, all...)
			at := cmp.Or(like.Finished, like.Submitted)
			q := &api.SearchTasks{Worker: rarely(h, "w1"), Cause: rarely(h, like.cause, "timeout"), Text: rarely(h, "USER 1", "TOO", "SILENCE"),
				Waiting: rarely(h, like.reason), Since: rarely(h, at), Until: rarely(h, at, at+1),
				List: &api.ListTasks{Limit: oneOf[uint32](h, 7, 1000), State: oneOf(h, "", like.State, rarely(h, "running", "queued")), Queue: rarely(h, like.Queue),
					Key: rarely(h, "k1"), Job: rarely(h, "j1"), Namespace: rarely(h, "a", "*", "b,c{0..3}"), Parent: like.Parent, Needs: rarely(h, like.Needs)}}
			var want []string
			for _, t := range all {
				if t.matches(q) {
					want = append(want, t.Id)
				}
			}
			got, _ := h.searchAll(q, token)
			q.Count = true
			if _, count := h.searchAll(q, token); !slices.Equal(got, want) || count != len(want) {
				h.Fatalf("%v: found %d tasks and counted %d, want %d:\n%.300s\n%.300s", q, len(got), count, len(want), fmt.Sprint(got), fmt.Sprint(want))
			}
		}
	}
}

func (h randomHistory) compareOverview(all []scannedTask, token *record.Token) {
	want := map[string]uint64{}
	for _, t := range all {
		want[t.State]++
		switch t.State {
		case "queued":
			want[t.Queue+" waits for "+t.reason]++
			want[t.Queue+" oldest"] = min(cmp.Or(want[t.Queue+" oldest"], math.MaxUint64), uint64(t.Submitted))
		case "failed":
			want[t.cause]++
			if want[t.cause] == 1 {
				want["example "+t.Id] = uint64(t.Finished)
			}
		case "succeeded", "cancelled":
			continue
		}
		want[t.Queue+" "+t.State]++
	}
	o := h.ask(overviewCall, token).GetOverview()
	got := o.Tasks
	for _, q := range o.Queues {
		got[q.Name+" queued"], got[q.Name+" running"], got[q.Name+" failed"], got[q.Name+" oldest"] = q.Queued, q.Running, q.Parked, uint64(q.Oldest)
	}
	for _, g := range o.Failures {
		got[g.Cause], got["example "+g.Task] = g.Count, uint64(g.Newest)
	}
	for _, g := range o.Waiting {
		got[g.Queue+" waits for "+g.Reason] = g.Count
	}
	maps.DeleteFunc(got, func(_ string, n uint64) bool { return n == 0 })
	if !maps.Equal(got, want) {
		h.Fatalf("the overview has\n%v, want\n%v", got, want)
	}
}
