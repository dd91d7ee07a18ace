package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// TestInspection uses the calls that describe tasks, maps and namespaces through the client
// library.
func TestInspection(t *testing.T) {
	tier.Nightly(t)
	c := startSecured(t)
	testVersionChanges(t, c)
	testResultPages(t, c)
	testFindFailures(t, c)
}

func testVersionChanges(t *testing.T, c *securedCluster) {
	ctx, ns := testContext(t), c.admin.Namespace("changes")
	if _, err := ns.Changes(ctx); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("without a namespace: %v", err)
	}
	info, err := ns.Exec(ctx, "func f() {}\nx, y := 1, 2")
	c.must(errors.Join(err, ns.Set(ctx, "x", 3), ns.Delete(ctx, "y"), ns.Set(ctx, "y", 4), ns.Delete(ctx, "x")))
	versions, err := ns.Changes(ctx)
	c.must(err)
	var got []string
	for _, v := range versions {
		got = append(got, fmt.Sprint(v.Version, v.Items))
	}
	want := []string{"5 [{x true removed}]", "4 [{y true added}]", "3 [{y true removed}]", "2 [{x true changed}]", "1 [{f false added} {x true added} {y true added}]"}
	if !slices.Equal(got, want) || versions[4].Task != info.ID {
		t.Errorf("%q, want %q", got, want)
	}
}

func testResultPages(t *testing.T, c *securedCluster) {
	const source = "func F(n int) int { return 12 / (n - 2) }"
	ctx := testContext(t)
	_, err := c.admin.Map(tasks.Map{ID: "m", Source: source, Call: "F", Chunk: 3, Queue: "maps", Files: map[string][]byte{"a": {1, 2}}}, func(yield func(json.RawMessage, error) bool) {
		for i := 0; i < 7 && yield(fmt.Append(nil, i), nil); i++ {
		}
	}).Submit(ctx)
	c.must(err)
	_, err = c.admin.JobHandle("m").Wait(ctx)
	c.must(err)
	check := func(third string) {
		t.Helper()
		var got strings.Builder
		for cursor, more := "", true; more; more = cursor != "" {
			page, err := c.admin.JobResultPage(ctx, "m", cursor, 2)
			c.must(err)
			for _, r := range page.Results {
				fmt.Fprintf(&got, " %s=%s", r.Input, string(r.Value))
				if r.State != tasks.Succeeded {
					fmt.Fprint(&got, r.State, ",", r.Error != nil)
				}
			}
			got.WriteString(";")
			cursor = page.Next
		}
		if want := " 0=-6 1=-12; 2=" + third + " 3=12; 4=6 5=4; 6=3;"; got.String() != want {
			t.Errorf("the pages are %q, want %q", &got, want)
		}
	}
	check("failed,true")
	c.must(c.admin.PauseQueue(ctx, "maps"))
	_, err = c.admin.JobHandle("m").Retry(ctx)
	c.must(err)
	check("queued,false")
	if _, err := c.admin.JobResultPage(ctx, "m", "nonsense", 0); !errors.Is(err, tasks.ErrInvalid) {
		t.Errorf("with a wrong cursor: %v", err)
	}
	if in, err := c.admin.TaskInput(ctx, "m.3"); err != nil || in.Kind != "call" || in.Source != source || in.First != 3 || len(in.Inputs) != 3 || in.Files["a"] != 2 {
		t.Errorf("%+v, %v", in, err)
	}
	other := c.login(c.token(tasks.TokenOptions{Role: tasks.RoleRead, Namespaces: []string{"*"}, Queues: []string{"maps"}}))
	if in, err := other.TaskInput(ctx, "m.3"); err != nil || in.Source != "" {
		t.Errorf("a token that sees the task but not its job: %+v, %v", in, err)
	}
}

func testFindFailures(t *testing.T, c *securedCluster) {
	ctx := testContext(t)
	for i, message := range []string{"no user 1", "no user 22", "other"} {
		if _, err := c.admin.Run(ctx, tasks.Task{ID: fmt.Sprint("f", i), Source: fmt.Sprintf("panic(%q)", message)}); err == nil {
			t.Fatal("the task succeeded")
		}
	}
	o, err := c.admin.Overview(ctx)
	c.must(err)
	if g := o.Failures[0]; g.Count != 2 || g.Task != "f1" || !strings.Contains(g.Message, "no user 22") || o.OtherFailures != 0 {
		t.Fatalf("%+v", o.Failures)
	}
	if l, err := c.admin.Attempts(ctx, tasks.AttemptFilter{Task: "f0"}); err != nil || len(l.Attempts) != 1 || l.Attempts[0].Outcome != "failed" {
		t.Errorf("%+v, %v", l, err)
	}
	f := tasks.Filter{Cause: o.Failures[0].Cause, Until: o.Time.Add(1), Limit: 1}
	page, err := c.admin.Search(ctx, f, "")
	c.must(err)
	cursor := page.Next
	for i := range c.nodes {
		c.stop(i)
	}
	c.startAll()
	eventually(t, "a complete index", func() bool {
		page, err = c.admin.Search(ctx, f, cursor)
		return err == nil && !page.Indexing
	})
	if len(page.Tasks) != 1 || page.Tasks[0].ID != "f0" || page.Next != "" {
		t.Errorf("the second page, after a restart: %+v", page)
	}
	for _, err := range c.admin.DropAll(ctx, f) {
		c.must(err)
	}
	if n, err := c.admin.Count(ctx, tasks.Filter{State: tasks.Failed, Queue: tasks.DefaultQueue}, ""); err != nil || n.Tasks != 1 {
		t.Errorf("after the removal of a group: %+v, %v", n, err)
	}
}
