package dashboard

import (
	"bufio"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

func TestUpdatesDoNotMoveRows(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	queue := tasks.NewID()
	f.fail(t, 1, "the older one", tasks.Task{Queue: queue})
	b.open("tasks?queue=" + queue)
	b.press("#filter", "More filters")
	b.fill("[name=job]", "half a wo")
	f.fail(t, 1, "the newer one", tasks.Task{Queue: queue})
	b.see("#tasks h2", "2 tasks")
	b.until("$$('#tasks tbody tr').length == 1 && $('details').open && document.activeElement.value == 'half a wo'")
	b.press("body", "Show new changes")
	b.see("#tasks tbody tr:first-child", "the newer one")
}

func TestLiveOutputKeepsTheSelection(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	task := must(tasks.Declare[int, any]("export", tasks.Task{}).Submit(t.Context(), f.Client, 0))(t)
	f.lines <- "first line"
	b.open("task?id=" + task.ID)
	b.see("#log", "first line")
	b.eval("getSelection().selectAllChildren($('#log pre'))")
	f.lines <- "second line"
	b.see("#changes", "Show new changes")
	b.until("String(getSelection()).trim() == 'first line'")
	b.eval("getSelection().empty()")
	b.see("#log", "first line\nsecond line")
	b.press(".top", "Pause updates")
	b.see("#live", "Paused")
	b.press("main", "Cancel task")
	b.press(":popover-open", "Cancel task")
	b.see("header .state", "cancelled")
}

func TestStreamsLeaveConnectionsFree(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	u := f.signIn(t, f.nodes.Token())
	var open []io.Reader
	for range maxStreams {
		events := bufio.NewReader(u.send(http.MethodGet, "queues", nil, "Accept", eventStream).Body) //nolint:bodyclose // the stream stays open until the test ends
		if line := must(events.ReadString('\n'))(t); line != "event:page\n" {
			t.Fatalf("the stream begins with %q", line)
		}
		open = append(open, events)
	}
	if _, events := u.get("queues", "Accept", eventStream); strings.Count(events, "event:") != 1 {
		t.Errorf("a further stream: %s", events)
	}
	u.post("logout", nil)
	must(io.ReadAll(io.MultiReader(open...)))(t) // signing out ends the streams
}

func TestNodesDieWhileThePageIsOpen(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	b.open("")
	b.see("#nodes", "3 of 3 answer")
	b.eval("window.sameDocument = true")
	leader := must(f.PeekStatus(t.Context(), false))(t).Leader
	first := slices.IndexFunc(f.nodes.Nodes(), func(n localfarm.NodeAddresses) bool { return n.ID == leader })
	second := (first + 1) % 3
	check(t, f.nodes.Kill(first))
	f.fail(t, 1, "after the death of the leader", tasks.Task{})
	b.see("#health", "Node "+leader+" does not answer")
	b.see("#failures", "after the death of the leader")
	if _, page := f.signIn(t, f.nodes.Token()).get("task?id=invoice-0"); !strings.Contains(page, "connecting to the mail server") {
		t.Errorf("the log is lost: %s", page)
	}

	check(t, f.nodes.Kill(second))
	b.see("#health", "No leader answers")
	b.see("#nodes", "1 of 3 answer")
	b.audit("no-leader")
	check(t, loadInParallel(func() error { return f.nodes.Restart(t.Context(), first) }, func() error { return f.nodes.Restart(t.Context(), second) }))
	b.see("#nodes", "3 of 3 answer, 2 restarted")
	b.see("#health", "Node "+leader+" restarted")
	b.see("#failures", "connection refused")
	b.until("window.sameDocument")
}

func TestPageLearnsOfTheRestartOfItsNode(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	b.signIn(must(RequestLink(t.Context(), "http://"+f.nodes.HTTPAddrs()[0], f.nodes.Token()))(t))
	b.see("#live", "Live")
	check(t, f.nodes.Kill(0))
	check(t, f.nodes.Restart(t.Context(), 0))
	b.see("#live", "has restarted")
	b.open("")
	b.fill("[name=token]", f.nodes.Token())
	b.press("main", "Sign in")
	b.see("#health", "Node "+f.nodes.Nodes()[0].ID+" restarted")
}
