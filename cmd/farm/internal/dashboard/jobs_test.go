package dashboard

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestIncompleteJobSaysSo(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	id := must(f.OpenJob(t.Context(), tasks.JobSpec{}))(t)
	must(f.Submit(t.Context(), tasks.Task{Job: id, Source: "1", Labels: map[string]string{"no": "worker"}}))(t)
	must(f.JobHandle(id).Cancel(t.Context()))(t)
	token, _ := f.newToken(t, tasks.TokenOptions{Role: tasks.RoleAdmin})
	u := f.signIn(t, token)
	for _, path := range []string{"job?id=" + id, "jobs"} {
		if _, page := u.get(path); !strings.Contains(page, "before it received the end of its input") || !strings.Contains(page, "--id "+id) || strings.Contains(page, "job-retry") {
			t.Errorf("%s:\n%s", path, page)
		}
	}
}

// No worker has the grant, so the test needs no sandbox.
func TestPagesShowCommands(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	id := "commands-" + tasks.NewID()
	m := tasks.Map{ID: id, Command: []string{"grep", "<b>", "{}"}, Env: map[string]string{"KEY": "hidden"}, Files: map[string][]byte{"a": {1}},
		KeepFiles: true, Grants: []string{"read:nowhere"}}
	must(f.Map(m, tasks.Values([]string{"first"})).Submit(t.Context()))(t)
	defer f.JobHandle(id).Cancel(t.Context())
	token, _ := f.newToken(t, tasks.TokenOptions{})
	u := f.signIn(t, token)
	for path, texts := range map[string][]string{
		"job?id=" + id:         {"grep &#39;&lt;b&gt;&#39;", "Shared files: "},
		"task?id=" + id + ".0": {"grep &#39;&lt;b&gt;&#39; first", "Shared files: ", "<code>KEY</code>", "read:nowhere", "--allow commands"},
	} {
		_, page := u.get(path)
		for _, text := range texts {
			if !strings.Contains(page, text) || strings.Contains(page, "KEY=") {
				t.Errorf("%s lacks %s, or shows the value of a variable:\n%s", path, text, page)
			}
		}
	}
}

func TestPageOfAJobOffersItsFiles(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	token, _ := f.newToken(t, tasks.TokenOptions{})
	u := f.signIn(t, token)
	for line, want := range map[string][]string{
		"test {} != 2 && echo 123 >{}.txt": {"2 output files", "<code>3.txt</code>", "--max-failures -1 --out-dir", "Download files"},
		"true {}":                          nil,
	} {
		m := tasks.Map{ID: "files-" + tasks.NewID(), Command: []string{line}, Shell: true}
		must(f.Map(m, tasks.Values([]int{1, 2, 3})).Submit(t.Context()))(t)
		must(f.JobHandle(m.ID).Wait(t.Context()))(t)
		_, page := u.get("job?id=" + m.ID)
		if slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(page, text) }) || strings.Contains(page, "Download files") != (want != nil) {
			t.Errorf("%s: want %q in\n%s", line, want, page)
		}
		check(t, f.RemoveJob(t.Context(), m.ID))
	}
}

func TestPagesShowAPipeline(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	const source = "func Share(n int) int { return 6 / n }; func Twice(n int) int { return 2 * n }; func Count(all []int) int { return len(all) }"
	must(f.SetQueue(t.Context(), "shares", tasks.QueueChange{Paused: new(true)}))(t)
	must(f.Map(tasks.Map{ID: "share", Source: source, Call: "Share", Queue: "shares"}, tasks.Values([]int{1, 0, 2})).Submit(t.Context()))(t)
	must(f.Map(tasks.Map{ID: "twice", Source: source, Call: "Twice", From: []string{"share"}}, nil).Submit(t.Context()))(t)
	must(f.Map(tasks.Map{ID: "count", Source: source, Call: "Count", FromAll: []string{"twice"}}, nil).Submit(t.Context()))(t)
	for name, path := range map[string]string{"pipeline-overview": "", "pipeline-jobs": "jobs", "pipeline-waiting": "job?id=twice"} {
		b.open(path)
		b.see("tr[data-key=twice]", "waits for job share")
		b.until("$$('tr').map((e) => e.dataset.key).join().includes('share,twice,count')")
		b.until("!$('tr[data-key=twice] .stuck')")
		b.audit(name)
	}
	failedBefore := must(f.Overview(t.Context()))(t).Tasks.Failed
	must(f.SetQueue(t.Context(), "shares", tasks.QueueChange{Paused: new(false)}))(t)
	must(f.JobHandle("count").Wait(t.Context()))(t)
	if o := must(f.Overview(t.Context()))(t); o.Tasks.Failed != failedBefore+1 || o.Skipped != 2 {
		t.Errorf("one bad input counts as %d failed and %d skipped tasks", o.Tasks.Failed-failedBefore, o.Skipped)
	}
	b.open("job?id=twice")
	b.see("#stages tr[data-key=share] .state", "failed")
	b.see("#stages tr[data-key=twice]", "2 of 3 inputs, 1 skipped")
	b.see("#skipped", "has failed in job share")
	b.until("!$('#failures')")
	b.audit("pipeline-failed")
	b.open("task?id=count.0")
	b.see(".state", "skipped")
	b.until("!$('#cautions') && !document.body.innerText.includes('null')")
	for _, id := range []string{"count", "twice", "share"} {
		check(t, f.RemoveJob(t.Context(), id))
	}
}

func TestPagesSayWhyAJobWaits(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	id := "gpu-" + tasks.NewID()
	m := tasks.Map{ID: id, Source: "func F(n int) int { return n }", Call: "F", Resources: map[string]int{"gpu": 1}}
	must(f.Map(m, tasks.Values([]int{1})).Submit(t.Context()))(t)
	token, _ := f.newToken(t, tasks.TokenOptions{Role: tasks.RoleAdmin})
	u := f.signIn(t, token)
	reason := must(f.InspectJob(t.Context(), id))(t).Waiting
	for _, path := range []string{"", "jobs", "job?id=" + id} {
		if _, page := u.get(path); reason.Cause != "resource" || !strings.Contains(page, "waits for "+reason.Text) || !strings.Contains(page, id) {
			t.Errorf("%s lacks %+v:\n%s", path, reason, page)
		}
	}
	if _, page := u.get("job?id=" + id); !strings.Contains(page, `"state stuck"`) || strings.Contains(page, `"state running"`) {
		t.Errorf("the stuck job looks busy:\n%s", page)
	}
	if status, _ := u.get("job-results?id=" + id); status != http.StatusConflict {
		t.Errorf("the download of a running job has the status %d", status)
	}
	u.post("job-cancel", url.Values{"id": {id}})
	u.post("job-remove", url.Values{"id": {id}})
	if status, _ := u.get("job?id=" + id); status != http.StatusNotFound {
		t.Errorf("the page of the removed job has the status %d", status)
	}
}

func TestPagesShowTheVerdict(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	token, _ := f.newToken(t, tasks.TokenOptions{Role: tasks.RoleRead})
	u := f.signIn(t, token)
	owner := must(f.JobHandle("prices").Get(t.Context()))(t).By
	for id, texts := range map[string][]string{
		"prices":          {`"state succeeded"`, "<code>Price</code>", "<dd>" + owner + "</dd>", "<h2>Total</h2>", ">22000000<"},
		"stopped-prices":  {`"state failed"`, `class="banner failed"`, "Incomplete total", ">12000000<"},
		"unfolded-prices": {`"state failed"`, "Incomplete total", ">16000000<", "1<small>fold</small>", "<code>-2</code>"},
	} {
		_, page := u.get("job?id=" + id)
		for _, text := range texts {
			if !strings.Contains(page, text) {
				t.Errorf("the page of %s lacks %s:\n%s", id, text, page)
			}
		}
	}
	_, list := u.get("jobs")
	_, row, _ := strings.Cut(list, `data-key="unfolded-prices"`)
	row, _, _ = strings.Cut(row, "</tr>")
	if !strings.Contains(row, `"Failed tasks">1<`) {
		t.Errorf("the list does not count the failed fold: %s", row)
	}
}

func TestDownloadOfResults(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	id := tasks.NewID()
	m := tasks.Map{ID: id, Source: `func F(s string) string { return "<b>" + s }`, Call: "F"}
	must(f.Map(m, tasks.Values([]string{"a", "b"})).Submit(t.Context()))(t)
	must(f.JobHandle(id).Wait(t.Context()))(t)
	token, _ := f.newToken(t, tasks.TokenOptions{Role: tasks.RoleRead})
	u := f.signIn(t, token)
	r := u.send(http.MethodGet, "job-results?id="+id, nil)
	const want = `{"input":"a","result":"<b>a","error":null}` + "\n" + `{"input":"b","result":"<b>b","error":null}` + "\n"
	if _, got := u.read(r); got != want || r.Header.Get("Content-Disposition") != "attachment; filename="+id+".jsonl" {
		t.Errorf("the download is %q with %v", got, r.Header)
	}
	if status, _ := u.get("job-files?id=" + id); status != http.StatusBadRequest {
		t.Errorf("the files of a job that keeps none have the status %d", status)
	}
	if status, _ := f.stranger(t).get("job-results?id=" + id); status != http.StatusUnauthorized {
		t.Errorf("a stranger gets the status %d", status)
	}
}

func TestFailureLine(t *testing.T) {
	for failure, want := range map[string]string{
		"exit: exit status 1; standard error:\n    Traceback:\n    ValueError: 7": "exit: exit status 1: ValueError: 7",
		"panic: a\nb": "panic: a …",
	} {
		if got := failureLine(failure); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestCancelledInputsAreNoFailures(t *testing.T) {
	list := &jobFailures{}
	list.add(&tasks.InputError{Task: "j.0", Input: []byte("111"), Err: &tasks.TaskError{Kind: "panic"}})
	list.add(&tasks.InputError{Task: "j.1", Input: []byte("222"), Err: &tasks.TaskError{Kind: "cancelled"}})
	page := renderPart(t, "job", "job-failures", &screen{Data: &jobData{Failures: list}})
	failed, cancelled, _ := strings.Cut(page, "Cancelled inputs")
	if !strings.Contains(failed, "111") || strings.Contains(failed, "222") || !strings.Contains(cancelled, "222") {
		t.Error(page)
	}
}
