package taskindex

import (
	"maps"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// indexedState is a scheduler with its index.
type indexedState struct {
	testing.TB
	records    record.MapRecords
	state      *scheduler.State
	index      *Index
	now        int64
	beforeStep func() // stands for the log entries between two steps of a query; can be nil
}

func newIndexedState(t testing.TB, level uint64) *indexedState {
	f := &indexedState{TB: t, records: record.MapRecords{}, now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC).UnixNano()}
	f.index = New(func(fn func(*scheduler.State)) {
		if f.beforeStep != nil {
			f.beforeStep()
		}
		fn(f.state)
	})
	f.reload()
	f.apply(&record.FoundCluster{Cluster: "c"}, &record.RaiseLevel{Level: level})
	return f
}

// reload replaces the state, as an installed snapshot does.
func (f *indexedState) reload() {
	if f.state != nil {
		f.state.Settle()
	}
	f.records = maps.Clone(f.records)
	var err error
	if f.state, err = scheduler.Load(f.records); err != nil {
		f.Fatal(err)
	}
}

// apply applies one log entry.
func (f *indexedState) apply(commands ...record.Command) {
	f.state.Advance(f.now)
	for _, c := range commands {
		if r := f.state.Step(c); r.Code == record.Invalid {
			f.Fatalf("%+v: %s", c, r.Detail)
		}
	}
	f.state.Effects()
	f.index.Applied(f.state)
}

func (f *indexedState) pass(d time.Duration) { f.now += int64(d) }

func submit(id string, o record.TaskOptions) *record.Submit {
	return &record.Submit{ID: id, Kind: record.Run, Options: &o}
}

func workerUp(id string, slots uint32, has ...string) *record.WorkerUp {
	return &record.WorkerUp{Worker: id, Incarnation: 1, Node: "n", Slots: slots, Has: has}
}

// report returns the end of a running task. An empty cause means success.
func (f *indexedState) report(id, cause string) *record.Complete {
	t := f.state.Task(id)
	c := &record.Complete{Task: id, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Epoch: t.Epoch, Status: record.Success}
	if kind, message, failed := strings.Cut(cause, ": "); failed {
		c.Status, c.Cause = record.Failure, cause
		c.Outcome, _ = proto.Marshal(&api.Outcome{Error: &api.TaskError{Kind: kind, Message: message}})
	}
	return c
}

// run submits a task and ends it. A worker must have capacity for it.
func (f *indexedState) run(id, cause string, o record.TaskOptions) {
	f.apply(submit(id, o))
	f.apply(f.report(id, cause))
}

func (f *indexedState) ask(c *api.Call, token *record.Token) *api.Reply {
	r := f.index.Answer(f.Context(), c, token, f.now)
	if r.Error != nil {
		f.Fatalf("%v: %v", c, r.Error)
	}
	return r
}

func searchCall(q *api.SearchTasks) *api.Call {
	return &api.Call{Op: &api.Call_SearchTasks{SearchTasks: q}}
}

var overviewCall = &api.Call{Op: &api.Call_GetOverview{GetOverview: &api.GetOverview{}}}

func (f *indexedState) attempts(q *api.ListAttempts, token *record.Token) *api.AttemptSpans {
	return f.ask(&api.Call{Op: &api.Call_ListAttempts{ListAttempts: q}}, token).GetAttempts()
}

// searchAll follows the cursors of a search.
func (f *indexedState) searchAll(q *api.SearchTasks, token *record.Token) (ids []string, count int) {
	q = proto.CloneOf(q)
	if q.List == nil {
		q.List = &api.ListTasks{}
	}
	for {
		page := f.ask(searchCall(q), token).GetTasks()
		for _, t := range page.Tasks {
			ids = append(ids, t.Id)
		}
		count += int(page.Count)
		if page.Indexing || page.Examined > MaxExamined || q.List.Limit > 0 && len(page.Tasks) > int(q.List.Limit) {
			f.Fatalf("%v: the page is %v", q, page)
		}
		q.List.From = page.Next
		if page.Next == "" {
			return ids, count
		}
	}
}

func tokenFor(namespace, queue string) *record.Token {
	return &record.Token{ID: "token", Grant: record.Grant{Namespaces: []string{namespace}, Queues: []string{queue}}}
}
