package view

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

func TestUsageText(t *testing.T) {
	for want, got := range map[string]string{
		"":                             UsageText(0, 0),
		"250µs of processor time":      UsageText(0.00025, 0),
		"1.5KiB of memory at the peak": UsageText(0, 1536),
		"1h1m2s of processor time":     UsageText(3661.7, 0),
		"10000000h of processor time":  UsageText(3.6e10, 0),
		"1.235s of processor time, 2GiB of memory at the peak": UsageText(1.23456, 2<<30),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestUsageOfATaskThatWaitsForARetry(t *testing.T) {
	last := tasks.Usage{CPU: 1500 * time.Millisecond, PeakMemory: 2048}
	i := &tasks.Info{Attempt: 3, Usage: last, Earlier: []tasks.EarlierAttempt{{Number: 1}, {Number: 2, Usage: tasks.Usage{PeakMemory: 1024}}, {Number: 3, Usage: last}}}
	b, err := json.Marshal(Task(i))
	if err != nil || !strings.Contains(string(b), `"cpu_seconds":1.5,"peak_memory":2048,"earlier":[{"attempt":2,"peak_memory":1024}]`) {
		t.Errorf("%s, %v", b, err)
	}
}
