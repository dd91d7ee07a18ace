package reads

import (
	"testing"
	"time"

	"farm/internal/api"
	"farm/scheduler/record"
)

func TestSeriesOfTimeouts(t *testing.T) {
	r := &read{
		Request: Request{ReadObject: &api.ReadObject{Namespace: "acct-7", Method: "Account.Total"}},
		version: &version{Deployment: &record.Deployment{Pattern: "acct-*"}},
		timeout: 10 * time.Minute,
	}
	m, key, now := missesByMethod{}, method{"acct-*", "Account.Total"}, time.Now()
	for _, c := range []struct {
		pause time.Duration
		want  int
	}{{0, 1}, {r.timeout, 2}, {r.timeout + 2*problemTime, 1}, {0, 2}} {
		now = now.Add(c.pause)
		m.add(r, now)
		if got := m[key].misses; got != c.want {
			t.Fatalf("after %v the series has %d reads, want %d", c.pause, got, c.want)
		}
	}
	answers := 0
	for ; m[key] != nil; answers++ {
		m.addAnswer(r)
	}
	if answers != 2*answersPerTimeout {
		t.Errorf("%d answers outweigh two timeouts", answers)
	}
}
