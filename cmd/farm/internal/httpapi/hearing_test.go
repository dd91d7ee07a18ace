package httpapi

import "testing"

func testHearing(t *testing.T, u user) {
	wantHeard := func(id string, want bool) {
		t.Helper()
		if got := must(u.farm.Get(t.Context(), id))(t).Heard; got != want {
			t.Errorf("task %s has heard=%t", id, got)
		}
	}
	u.send("POST tasks", cell("panic(1)", `"id":"heard"`), 201)
	for _, err := range u.farm.Watch(t.Context(), "heard") {
		check(t, err)
	}
	u.send("GET tasks/heard", "", 200, `"state":"failed"`)
	wantHeard("heard", false)
	u.send("GET tasks/heard?wait=2m", "", 200, `"state":"failed"`)
	wantHeard("heard", true)

	const failing, call = "func F(n int) int { return 1 / n }", `"call":"F","inputs":[0]`
	u.send("POST jobs?wait=2m", cell(failing, call, `"id":"heard-job"`), 201, `"state":"failed"`)
	wantHeard("heard-job.0", true)
}
