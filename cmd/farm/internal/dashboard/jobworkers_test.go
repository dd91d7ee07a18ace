package dashboard

import (
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

func TestJobPageNamesWorkersAndStragglers(t *testing.T) {
	var page strings.Builder
	err := must(templateOf("job"))(t).ExecuteTemplate(&page, "job-workers", map[string]any{
		"Workers":         []tasks.JobWorker{{ID: "lab1", Done: 1200, Mean: 2 * time.Second}, {ID: "lab2", Failures: 4, Rests: true}},
		"Stragglers":      []tasks.Straggler{{Task: "night.7", Worker: "lab3", First: 7, Inputs: 1, Input: "<b>", Age: time.Minute, Typical: time.Second}},
		"StragglerRemedy": "stop it",
		"Spoilage":        &suspectedWorkers{"lab2", "farm job retry --retries 2 night"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"Input 7, &lt;b&gt;, has run for 1m0s on worker lab3", `href="task?id=night.7"`, "Stop it.", "1,200", "2 s", "lab2<small>rests",
		"<code>farm job retry --retries 2 night</code>"} {
		if !strings.Contains(page.String(), text) {
			t.Errorf("the page lacks %s:\n%s", text, &page)
		}
	}
}
