package dashboard

import (
	"strings"
	"testing"

	"farm/tasks"
)

func renderPart(t *testing.T, page, part string, data any) string {
	t.Helper()
	var html strings.Builder
	check(t, must(templateOf(page))(t).ExecuteTemplate(&html, part, data))
	return html.String()
}

func TestRemedyLinksToItsListAndKeepsFlagsWhole(t *testing.T) {
	for remedy, want := range map[string]string{
		"See: farm task list --state failed --queue a": `<a href="tasks?state=failed&amp;queue=a"><code class="parts"><span>farm</span> ` +
			`<span>task</span> <span>list</span> <span>--state failed</span> <span>--queue a</span></code></a>`,
		"See: farm task list --ns 'm-*'":   `<a href="tasks?ns=m-%2A">`,
		"See: farm job show a/b":           `<a href="job?id=a%2Fb">`,
		"To continue: farm queue resume a": `To continue:</span> <code class="parts">`,
		`only words name "farm status"`:    `Only words name &#34;farm status&#34;.`,
	} {
		if got := renderPart(t, "overview", "problems", []tasks.Problem{{Message: "x", Remedy: remedy}}); !strings.Contains(got, want) {
			t.Errorf("%s\nhas no %s", got, want)
		}
	}
}

func TestListShowsCautions(t *testing.T) {
	got := renderPart(t, "tasks", "task-row", &tasks.Info{ID: "a", State: tasks.Failed, Cautions: []string{"once"}})
	if !strings.Contains(got, "Caution: it was meant to run at most once") {
		t.Error(got)
	}
}
