package main

import (
	"bytes"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
	"farm/internal/api"
	"farm/internal/testutil/faketime"
)

// A command whose --timeout is over ends with exit code 3 and names the operation for which
// it waited.
func TestTimeout(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		f := newFakeFarm(t)
		f.tasks["c"] = &api.Task{Id: "c", State: "running"}
		for _, args := range [][]string{
			{"task", "wait", "--timeout", "50ms", "c"},
			{"--timeout", "50ms", "task", "wait", "c"},
		} {
			var out, errs bytes.Buffer
			a := fakeApp(t, f, &console.Streams{In: strings.NewReader(""), Out: &out, Err: &errs})
			code := a.run(t.Context(), append([]string{"farm"}, args...))
			r := commandResult{code, out.String(), errs.String()}
			if r.code != exitUnreachable || !strings.Contains(r.err, "wait for c") || !strings.Contains(r.err, "timed out") {
				t.Errorf("%q: exit %d, %s", args, r.code, r.err)
			}
		}
		farmCommand(t.Context(), t, f, "", "status", "--timeout", "1m", "-o", "{{.leader}}").check(t, 0, "n1\n", "")
		if r := farmCommand(t.Context(), t, nil, "", "status", "--timeout", "0s"); r.code != exitUsage {
			t.Errorf("--timeout 0s: exit %d, %s", r.code, r.err)
		}
	})
}
