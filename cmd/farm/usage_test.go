package main

import (
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

func TestShowUsage(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	f.tasks["t"] = &api.Task{Id: "t", State: "succeeded", Attempt: 2, Cpu: 1_500_000_000, PeakMemory: 3 << 30,
		Earlier: []*api.AttemptLog{{Attempt: 1, Usage: &api.Usage{PeakMemory: 1 << 30}}}}
	f.jobs = map[string]*api.Job{"j": {Id: "j", State: "succeeded", CpuMicros: 7200e6, PeakMemory: 3 << 30}}
	for command, want := range map[string]string{
		"task show t":        "used       1.5s of processor time, 3GiB of memory at the peak\nearlier    attempt 1: 1GiB of memory at the peak\n",
		"task show --json t": `"cpu_seconds":1.5,"peak_memory":3221225472,"earlier":[{"attempt":1,"peak_memory":1073741824}]`,
		"job show j":         "used         2h0m0s of processor time, 3GiB of memory at the peak\n",
		"job show --json j":  `"cpu_seconds":7200,"peak_memory":3221225472`,
	} {
		if r := farmCommand(t.Context(), t, f, "", strings.Fields(command)...); !strings.Contains(r.out, want) {
			t.Errorf("farm %s: %+v, want %q", command, r, want)
		}
	}
}

func TestShowSlowSteps(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	f.tasks["t"] = &api.Task{Id: "t", Namespace: "n", State: "succeeded", Notice: "warning: namespace n is slow", Slow: []*api.SlowStep{
		{Namespace: "n", Variable: "x", Bytes: 3 << 20, Cause: "moved"},
		{Namespace: "other", Variable: "y", Bytes: 1 << 20, Cause: "later"},
	}}
	for command, want := range map[string]string{
		"task show t": "slow       loaded all of x (3MiB), because the namespace has moved to another worker\n" +
			"slow       loaded or encoded all of other.y (1MiB), with the cause \"later\"\n",
		"task show --json t": `"slow":[{"namespace":"n","variable":"x","bytes":3145728,"cause":"moved","text":"loaded all of x`,
		"logs t":             "farm: warning: namespace n is slow\n",
	} {
		if r := farmCommand(t.Context(), t, f, "", strings.Fields(command)...); strings.Count(r.out+r.err, want) != 1 {
			t.Errorf("farm %s: %+v, want %q once", command, r, want)
		}
	}
}
