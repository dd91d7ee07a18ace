package dashboard

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestOverviewShowsShortRetention(t *testing.T) {
	const week = 7 * 24 * time.Hour
	const want = "Limits shorten the retention of 7 days: succeeded tasks stay for 13 h, results of jobs for 3 days, failed tasks for 7 days."
	for r, shown := range map[*tasks.Retention]bool{
		nil: false,
		{Usual: week, Tasks: week, Jobs: week, Failed: week}:                     false,
		{Usual: week, Tasks: 13 * time.Hour, Jobs: 72 * time.Hour, Failed: week}: true,
	} {
		data := &overviewData{Health: &clusterHealth{Status: &tasks.Status{Retention: r}}}
		page := string(must(render(&screen{template: "overview", May: &permissions{}, Data: data}, "content"))(t))
		if strings.Contains(page, want) != shown || strings.Contains(page, "retention") != shown {
			t.Errorf("%+v: %s", r, page)
		}
	}
}

func TestPagesTellOfRecentRestarts(t *testing.T) {
	for since, shown := range map[time.Duration]bool{0: false, 3 * time.Minute: true, time.Hour: false} {
		h := newClusterHealth(&tasks.Status{Nodes: []tasks.NodeStatus{{ID: "n1", Reachable: true, SinceRestart: since}}}, false)
		page := string(must(render(&screen{template: "overview", May: &permissions{}, Data: &overviewData{Health: h}}, "content"))(t))
		tells := strings.Contains(page, "Node n1 restarted") && strings.Contains(page, "3 min ago")
		if tells != shown || strings.Contains(page, "Nothing is stuck") == shown {
			t.Errorf("%v after the restart: %s", since, page)
		}
	}
}

func TestFailedCountEqualsItsListAfterARetry(t *testing.T) {
	tier.Gate(t)
	f, id := sharedFarm(t), tasks.NewID()
	token, _ := f.newToken(t, tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{id + "*"}}) // it sees only its own tasks
	c := must(tasks.Options{Token: token, Timeout: patience}.Dial(t.Context(), f.nodes.Addrs()...))(t)
	defer c.Close()
	divisor := c.Namespace(id)
	must(divisor.Exec(t.Context(), "By := 0"))(t)
	source := `import ("fmt"; d "ns/` + id + `")
func F(n int) int { fmt.Println("dividing", n); return n / (n - 7 + d.By) }`
	must(c.Map(tasks.Map{ID: id, Source: source, Call: "F", Chunk: 2}, tasks.Values([]int{7, 8})).Submit(t.Context()))(t)
	must(c.JobHandle(id).Wait(t.Context()))(t)
	u, link := f.signIn(t, token), `href="job?id=`+id+`"`
	u.expect("", "Failed <b>1</b>", link)
	u.expect("tasks?state=failed", ">1 task<", "to retry its failed inputs")
	u.expect("task?id="+id+".0", "Retry through its job")
	u.expect("job?id="+id, "Retry failed inputs", "dividing 7")

	must(divisor.Exec(t.Context(), "By = 1"))(t)
	u.post("job-retry", url.Values{"id": {id}})
	must(c.JobHandle(id).Wait(t.Context()))(t)
	if _, page := u.post("ns-fork", url.Values{"name": {id}, "to": {id}}); !strings.Contains(page, "notice bad") {
		t.Errorf("a fork to a name that exists: %s", page)
	}
	u.post("ns-restore", url.Values{"name": {id}, "version": {"999"}})
	u.expect("", "Failed <b>0</b>", "No task has failed")
	u.expect("tasks?state=failed", ">0 tasks<")
}
