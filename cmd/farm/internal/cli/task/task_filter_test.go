package task

import (
	"testing"
	"time"
)

func TestParsePastTime(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.FixedZone("", 3600))
	for text, age := range map[string]time.Duration{"90m": 90 * time.Minute, "2026-03-01": 12 * time.Hour, "2026-03-01 11:00:00": time.Hour, "2026-03-01T11:00:00Z": 0} {
		if got, err := parsePastTime(text, now); err != nil || now.Sub(got) != age {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "-1h", "yesterday", "0001-01-01T00:00:00Z"} {
		if _, err := parsePastTime(text, now); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
