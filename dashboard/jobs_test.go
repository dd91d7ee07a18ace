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
