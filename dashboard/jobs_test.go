package dashboard

import (
	"strings"
	"testing"

	"farm/tasks"
)

func TestIncompleteJobSaysSo(t *testing.T) {
	f := sharedFarm(t)
	id := must(f.OpenJob(t.Context(), tasks.JobSpec{}))(t)
	must(f.Submit(t.Context(), tasks.Task{Job: id, Source: "1", Labels: map[string]string{"no": "worker"}}))(t)
	must(f.CancelJob(t.Context(), id))(t)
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
	f := sharedFarm(t)
	id := "commands-" + tasks.NewID()
	m := tasks.Map{ID: id, Command: []string{"grep", "<b>", "{}"}, Env: map[string]string{"KEY": "hidden"}, Files: map[string][]byte{"a": {1}},
		KeepFiles: true, Grants: []string{"read:nowhere"}}
	must(f.Map(m, tasks.Values([]string{"first"})).Submit(t.Context()))(t)
	defer f.CancelJob(t.Context(), id)
	token, _ := f.newToken(t, tasks.TokenOptions{})
	u := f.signIn(t, token)
	for path, texts := range map[string][]string{
		"job?id=" + id:         {"grep &#39;&lt;b&gt;&#39;", "Shared files: ", "--out-dir DIR " + id},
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
