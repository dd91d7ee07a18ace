package dashboard

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestFromTheOverviewToTheCause(t *testing.T) {
	tier.Gate(t)
	b, _ := newTab(t)
	b.open("")
	b.press("#failures", "connection refused")
	b.see("#log", "connecting to the mail server")
	b.see("#timeline", "Attempt 1: failed")
	b.see("#timeline", "app-1")
	b.see("#input", `"mail server: connection refused"`)

	b.open("")
	b.press("#failures", "12 tasks")
	b.until("$$('#tasks [data-key^=invoice]').length == 12")

	b.open("")
	b.press("#waiting", plural(*waitingTasks, "task")+" stuck")
	b.see("#tasks h2", plural(*waitingTasks, "task"))
	last := b.eval("$('#tasks tbody tr:last-child').dataset.key")
	b.press("#tasks", "Next")
	b.until(fmt.Sprintf("$('#tasks tbody tr').dataset.key > %q", last))
	b.press("#tasks tbody", "")
	b.see("#waiting", "transcode")
}

func TestChangeAllMatchingTasks(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	queue := tasks.NewID()
	expect := func(state tasks.State, want int) {
		t.Helper()
		if got := len(must(f.List(t.Context(), tasks.Filter{Queue: queue, State: state}))(t)); got != want {
			t.Fatalf("%d tasks are %s, want %d", got, state, want)
		}
	}
	f.fail(t, 70, "disk full", tasks.Task{Queue: queue})
	f.fail(t, 2, "another problem", tasks.Task{Queue: queue})
	b.open("tasks")
	b.fill("[name=queue]", queue)
	b.fill("[name=error]", "disk")
	b.press("#filter", "Filter")
	b.see(".command", "farm task list --error disk --queue "+queue)
	b.press("#tasks", "Retry all")
	b.see("h2", "Retry 70 failed tasks?")
	f.fail(t, 1, "disk full", tasks.Task{Queue: queue}) // the user has not agreed to this one
	check(t, f.PauseQueue(t.Context(), queue))
	b.press("#confirm", "Retry all")
	b.see("#change", "70 tasks retried")
	b.see("#change", "Done")
	b.audit("change")
	expect(tasks.Queued, 70)

	b.open("tasks?queue=" + queue)
	b.press("#tasks", "Cancel all")
	b.see("h2", "Cancel 70 queued tasks?")
	b.press("#confirm", "Cancel all")
	b.see("#change", "70 tasks cancelled")
	expect(tasks.Cancelled, 70)

	b.open("tasks?state=cancelled&queue=" + queue)
	b.press("#tasks", "Remove all")
	b.press("#confirm", "Remove all")
	b.see("#change", "70 tasks removed")
	expect(tasks.Cancelled, 0)
	expect(tasks.Failed, 3)
}

func TestRetryAcceptsAKindOfCaution(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	queue := tasks.NewID()
	f.fail(t, 1, "disk full", tasks.Task{Queue: queue, FailAfterLosses: 1})
	b.open("confirm?verb=retry&state=failed&queue=" + queue)
	b.press("#confirm", "Retry all")
	b.see("#change", "left out 1 task with cautions")
	b.press("#change", "Accept a kind of caution")
	b.see("h2", "Retry 1 failed task?")
	b.eval(`document.querySelector("[name=accept][value=once]").click()`)
	b.press("#confirm", "Retry all")
	b.see("#change", "1 task retried")
}

func TestRetryAndRemoveATask(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	const markup = `<b id="injected">bold</b>`
	id := tasks.NewID()
	f.fail(t, 1, markup+"\revent:end\r\r", tasks.Task{ID: id, Key: markup})
	b.open("task?id=" + id + "-0")
	b.press("main", "Retry")
	b.see("#timeline", "Attempt 2: failed")
	b.see("#live", "Live")
	for _, part := range []string{"#failure", "#log", "#timeline", "#facts"} {
		b.see(part, markup)
	}
	b.press("main", "Remove…")
	b.see(":popover-open", "cannot undo")
	b.audit("question")
	must(f.Get(t.Context(), id+"-0"))(t)
	b.press(":popover-open", "Remove")
	b.see(".notice", "removed")
	if _, err := f.Get(t.Context(), id+"-0"); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("after the removal: %v", err)
	}
}

func TestJobAndItsSlowInput(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	b.open("stream?job=sweep")
	b.until("$$('rect').length >= 60 && $('rect.failed') && $$('.lanes svg').every((e) => e.clientHeight == 44)")
	widest := b.eval("$$('rect').sort((a, b) => b.getBBox().width - a.getBBox().width)[0].parentNode.getAttribute('href')")
	b.until(fmt.Sprintf("$$('#slowest a').some((a) => a.getAttribute('href') == %q)", widest))
	slow := must(f.JobResultPage(t.Context(), "sweep", "", 0))(t).Results[17].Task
	b.press("#slowest", slow)
	b.see("#input td", "17")
	b.press("#result", "Whole result")
	b.see("#value td", "289")

	b.open("job?id=sweep")
	b.see("#failures code", "40")
	b.until("$('progress.failed + #failures') != null")
	b.until("$$('#results figure b').map((e) => e.innerText) == 'Height,Energy'")
	b.press("#results", "Next")
	b.see("#results td", "3481")
}

func TestCancelAndRetryAJob(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	id := tasks.NewID()
	check(t, f.PauseQueue(t.Context(), id))
	must(f.Map(tasks.Map{ID: id, Queue: id, Source: "func F(n int) int { return n * 111 }", Call: "F"}, tasks.Values([]int{1, 2, 3})).Submit(t.Context()))(t)
	b.open("job?id=" + id)
	b.press("main", "Cancel job")
	b.press(":popover-open", "Cancel job")
	b.see("header .state", "cancelled")
	check(t, f.ResumeQueue(t.Context(), id))
	b.press("main", "Retry failed inputs")
	b.see("#progress", "3 of 3 inputs")
	b.see("#results td", "333")
}

func (b *tab) runCell(source string) {
	b.t.Helper()
	b.until("$('#prompt').ariaBusy != 'true'")
	b.fill("#source", source)
	// One event, as from a keyboard. chromedp.KeyEvent would type a newline although the page
	// prevents that.
	must(chromedp.Call(b.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Key: "Enter", Text: "\r", Modifiers: 8 /* Shift */}))(b.t)
}

func TestNotebook(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	name := tasks.NewID()
	b.open("namespace?name=shop")
	b.press("main", "Fork…")
	b.fill("[name=to]", name)
	b.press(":popover-open", "Fork")
	b.see("h1", name)
	b.see("[data-key=sales] td", "Lisbon")
	b.until("$('[data-key=heat] img').naturalWidth == 240 && $('[data-key=demand] path.series').getBBox().height > 40")
	b.runCell(`sales[0].City = "Porto"; total := 6 * 7; total`)
	b.see("#notebook .value", "42")
	b.see("[data-key=sales] td", "Porto")
	b.see("#history li:first-child", "added total")

	b.runCell("import \"fmt\"\nfunc f() {}\nfmt.Print(1); panic(total)\nf()")
	b.until("$('#notebook mark').parentNode.innerText == 'fmt.Print(1); panic(total)'")

	b.runCell("total++\n_ = \"é\" + missing")
	b.see("#notebook mark", "missing")
	b.open("namespace?name=" + name) // the cells come from the farm
	b.press("#notebook li:last-child", "Edit")
	b.until("$('#source').value.slice($('#source').selectionStart) == 'missing'")

	b.press("main", "Undo…")
	b.press(":popover-open", "Undo")
	b.see("[data-key=sales] td", "Lisbon")
	if _, err := f.Namespace(name).Variable(t.Context(), "total"); !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("after the undo: %v", err)
	}
	b.press("#notebook", "succeeded")
	b.see("#version", "changed sales")
}

func TestQueuesSchedulesAndWorkers(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	name := tasks.NewID()
	b.open("queue?name=" + name)
	b.fill("[name=rate]", "fast")
	b.fill("[name=key-concurrency]", "2")
	b.press("#limits", "Save")
	b.see(".notice.bad", "fast")
	b.see("#live", "Live") // an update must not clear the form either
	b.until("$('[name=rate]').value == 'fast'")
	b.fill("[name=rate]", "10/s")
	b.press("#limits", "Save")
	b.see(".notice", "saved")
	b.press("main", "Pause")
	b.see(".state", "paused")
	if q := must(f.Queue(t.Context(), name))(t); !q.Paused || q.KeyConcurrency != 2 || q.Rate.Count != 10 || q.Rate.Per != time.Second {
		t.Errorf("%+v", q)
	}
	b.press("main", "Resume")
	b.see("main button", "Pause")

	b.open("schedules")
	b.press("main", "Pause")
	b.press("main", "Resume")
	b.see("main button", "Pause")
	b.press("main", "Run now")
	b.see("#result", "42")

	b.open("nodes")
	b.press("[data-key=app-1]", "Drain…")
	b.press(":popover-open", "Drain")
	b.press("[data-key=app-1]", "Undo drain")
	b.see("[data-key=app-1]", "ready")
}

func TestDashboardOfANodeBehindAProxy(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	proxy := httptest.NewServer(http.StripPrefix("/ops/farm", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: f.nodes.HTTPAddrs()[0]})
	}}))
	defer proxy.Close()
	defer proxy.CloseClientConnections()
	token, id := f.newToken(t, tasks.TokenOptions{})
	b.signIn(must(RequestLink(t.Context(), proxy.URL+"/ops/farm", token))(t))
	b.see("footer", id)
	b.press("#failures", "connection refused")
	b.see("#log", "connecting")
	b.see("#live", "Live")
	b.until("!$('main button')")
	b.press("footer", "Sign out")
	b.fill("[name=token]", token)
	b.audit("login")
	b.press("main", "Sign in")
	b.see("#live", "Live")
	must(f.RemoveToken(t.Context(), id))(t)
	b.until("$('h1').innerText == 'Forbidden' || $('#live').innerText.includes('Signed out')")
}

func TestLongNameOfAQueueFitsAPhone(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	queue := strings.Repeat("w", 64)
	check(t, f.PauseQueue(t.Context(), queue))
	must(f.Submit(t.Context(), tasks.Task{Source: "1", Queue: queue}))(t)
	defer func() { check(t, f.ResumeQueue(t.Context(), queue)) }()
	for _, page := range []string{"", "tasks?queue=" + queue, "queues", "queue?name=" + queue} {
		b.open(page)
		b.see("main", queue)
		b.audit("long-queue")
	}
}
