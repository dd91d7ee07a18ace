package leases

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/work/kinds"
	"farm/internal/work/mapjob"
	"farm/replica/apiconv"
	"farm/scheduler/record"
)

// submitBatch submits a task of a map as the leader's service does.
func (l *leader) submitBatch(job string, first, count int) string {
	l.t.Helper()
	id := fmt.Sprint(job, ".", first)
	work := &api.Work{First: uint64(first), Inputs: slices.Repeat([][]byte{[]byte("0")}, count), Divisible: true}
	c, err := apiconv.Submit(&api.Submit{Id: id, Job: job, Work: work})
	if err != nil {
		l.t.Fatal(err)
	}
	apiconv.AddMapSpan(l.s, c, work)
	l.step(c)
	return id
}

func resultAt(position, bytesEach int) []byte { return fmt.Appendf(nil, `"%0*d"`, bytesEach, position) }

// withStage returns a leader whose job a has succeeded on the worker "old", and whose job b follows
// it with one task.
func withStage(t *testing.T, use record.Use, tasks, batch, bytesEach int) *leader {
	l := newLeader(t)
	l.step(&record.WorkerUp{Worker: "old", Incarnation: 1, Slots: 1, Has: []string{"level:11"}})
	l.step(&record.OpenJob{ID: "a"})
	for first := 0; first < tasks*batch; first += batch {
		o := &api.Outcome{}
		for i := range batch {
			o.Results = append(o.Results, resultAt(first+i, bytesEach))
		}
		outcome, _ := proto.Marshal(o)
		id := l.submitBatch("a", first, batch)
		l.step(&record.Complete{Task: id, Attempt: 1, Worker: "old", Incarnation: 1, Status: record.Success, Outcome: outcome, InputsDone: uint64(batch)})
	}
	l.step(&record.SealJob{ID: "a", Total: uint64(tasks), Inputs: uint64(tasks * batch)})
	l.step(&record.OpenJob{ID: "b", Earlier: []record.EarlierJob{{ID: "a", Use: use}}})
	l.submitBatch("b", 0, 1)
	l.step(&record.SealJob{ID: "b", Total: 1, Inputs: map[bool]uint64{true: uint64(tasks * batch), false: 1}[use == record.FromEach]})
	return l
}

func TestOnlyNewWorkersGetProducts(t *testing.T) {
	if task := withStage(t, record.AfterAll, 1, 1, 1).s.Task("b.0"); task.Worker != "old" {
		t.Errorf("a task without products is %v", task.State)
	}
	l := withStage(t, record.FromEach, 1, 1, 1)
	task := l.s.Task("b.0")
	if why := fmt.Sprint(l.s.WaitReasons().Of(task)); task.Worker != "" || !strings.Contains(why, "upgrade a worker") {
		t.Fatalf("the task has the worker %q, and waits for %s", task.Worker, why)
	}
	_, old := l.attach(&api.Hello{Worker: "old", Incarnation: 1})
	q := &api.ProductRequest{Task: "b.0", Attempt: 1}
	if x := l.attachNew(); x.Products(l.s, q) == nil || old.Products(l.s, q) != nil {
		t.Error("the products must go to the worker that holds the attempt, and to no other")
	}
}

func (l *leader) attachNew() *Session {
	l.step(&record.WorkerUp{Worker: "new", Incarnation: 1, Slots: 1, Has: []string{kinds.LevelCapability(kinds.ProductsLevel)}})
	_, x := l.attach(&api.Hello{Worker: "new", Incarnation: 1})
	return x
}

func TestPagesAreBounded(t *testing.T) {
	for _, c := range []struct{ tasks, batch, bytesEach int }{{2, 1, 1}, {requestedPage.tasks + 20, 1, 1}, {8, 4096, 100}} {
		l := withStage(t, record.FromAll, c.tasks, c.batch, c.bytesEach)
		x := l.attachNew()
		feed := feedsOf(l.s, l.s.Task("b.0"))[0]
		page, limits, next := feed.Products, assignedPage, 0
		for len(page) > 0 {
			if size := proto.Size(&api.ProductReply{Products: page}); size > limits.bytes*11/10 || len(page) > limits.tasks {
				t.Fatalf("%v: a page has %d bytes of %d tasks", c, size, len(page))
			}
			for _, r := range page {
				for i := range int(r.Count) {
					if got := mapjob.ResultAt(r.Results, i).JSON; !bytes.Equal(got, resultAt(next, c.bytesEach)) {
						t.Fatalf("%v: position %d has %s", c, next, got)
					}
					next++
				}
			}
			page, limits = x.Products(l.s, &api.ProductRequest{Task: "b.0", Attempt: 1, First: uint64(next)}), requestedPage
		}
		if next != c.tasks*c.batch || feed.Count != uint64(next) {
			t.Errorf("%v: the pages have %d of %d products", c, next, feed.Count)
		}
		for _, q := range []*api.ProductRequest{{Task: "b.0", Attempt: 1, Feed: 1}, {Task: "b.0", Attempt: 2}, {Task: "a.0", Attempt: 1}, {Task: "none"}} {
			if page := x.Products(l.s, q); page != nil {
				t.Errorf("%v has the answer %v", q, page)
			}
		}
	}
}
