package sim_test

import (
	"os"
	"path/filepath"
	"reflect"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/replica/internal/sim"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // each history uses little memory, so less frequent collections are faster
	m.Run()
}

// search checks that no promise is broken. It runs a fixed number of histories, and each value of
// RAPID_SEED chooses other ones. The usual histories must also have each kind of event; rarest
// returns the count of the rarest kind.
func search(t *testing.T, s sim.Search, rarest func(*sim.Found) int) {
	t.Helper()
	s.Seed = 1 + (seeds.Chosen()-1)*uint64(s.Limit)
	s.For, s.Shrink = 24*time.Hour, 30*time.Second
	f := s.Run()
	var report strings.Builder
	f.Report(&report)
	t.Logf("seed %d: %s", s.Seed, &report)
	switch {
	case f.Failed != nil:
		t.Fail()
	case s.Seed == 1 && rarest(f) == 0:
		t.Errorf("the histories lack some kind of event: %+v", f.Stats)
	}
}

func TestSearch(t *testing.T) {
	search(t, sim.Search{Limit: seeds.Count(10, 110)}, func(f *sim.Found) int {
		s := f.Stats
		laterLeaders := s.Leaders - f.Histories
		common := min(laterLeaders, s.Faults, s.Crashes, s.Refused, s.Losses, s.Spawned, s.Snoozed, s.Retried, s.Resized,
			s.Transfers, s.Observed, s.Followed, s.Reruns, s.Woken)
		if !tier.IsNightly {
			return common
		}
		return min(common, s.Awaited, s.Saved, s.Continued, s.Resumed, s.Booked, s.Passed, s.Faulted, s.Unseen, s.SetAside, s.Rested,
			s.Seconds, s.Overtaken, s.RarestOfMemory())
	})
}

// TestSearchObjects is like TestSearch for farms that serve objects.
func TestSearchObjects(t *testing.T) {
	search(t, sim.Search{Objects: true, Limit: seeds.Count(3, 30)}, func(f *sim.Found) int {
		if !tier.IsNightly {
			return f.Histories
		}
		return min(f.Stats.RarestOfObjects(), f.Stats.Retried, f.Stats.Crashes)
	})
}

// TestSearchSteps is like TestSearch for farms that run steps and loops.
func TestSearchSteps(t *testing.T) {
	search(t, sim.Search{Steps: true, Limit: seeds.Count(3, 20)}, func(f *sim.Found) int {
		if !tier.IsNightly {
			return f.Histories
		}
		return min(f.Stats.RarestOfSteps(), f.Stats.Retried, f.Stats.Crashes)
	})
}

// TestSearchPipelines is like TestSearch for farms that run pipelines.
func TestSearchPipelines(t *testing.T) {
	search(t, sim.Search{Pipelines: true, Limit: seeds.Count(10, 100)}, func(f *sim.Found) int {
		if !tier.IsNightly {
			return f.Histories
		}
		return min(f.Stats.RarestOfPipelines(), f.Stats.Crashes)
	})
}

// TestTranscripts runs histories that found faults in the past.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("there are no transcripts: %v", err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		p, err := sim.Parse(string(b))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if h := sim.Run(p, true); h.Err != nil {
			t.Errorf("%s: %v\n%s", name, h.Err, strings.Join(h.Trace, "\n"))
		}
	}
}

// TestSameSeedSameHistory checks that a seed, or the transcript of its plan, always produces
// the same history.
func TestSameSeedSameHistory(t *testing.T) {
	count := seeds.Count(2, 12)
	hashes := map[uint64]bool{}
	for s := uint64(1); s <= uint64(count); s++ {
		p := sim.Draw(s)
		if s%3 == 2 {
			p = sim.DrawObjects(s)
		}
		if s%6 == 3 {
			p = sim.DrawSteps(s)
		}
		if s%6 == 4 {
			p = sim.DrawPipelines(s)
		}
		first := sim.Run(p, false)
		again, err := sim.Parse(p.String())
		if err != nil {
			t.Fatalf("seed %d: %v", s, err)
		}
		if !reflect.DeepEqual(p, again) {
			t.Fatalf("seed %d: the transcript of\n%s\nis read as\n%s", s, p, again)
		}
		traced := sim.Run(again, true)
		if first.Hash != traced.Hash || !reflect.DeepEqual(first.Stats, traced.Stats) {
			t.Fatalf("seed %d: the same plan gave two histories, %x %+v and %x %+v", s, first.Hash, first.Stats, traced.Hash, traced.Stats)
		}
		hashes[first.Hash] = true
	}
	if len(hashes) != count {
		t.Errorf("%d seeds produced only %d different histories", count, len(hashes))
	}
}

func TestParseRefuses(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"seed x", "line 1"},
		{"seed", "needs a value"},
		{"nodes 1\nslots 0", "line 2"},
		{"nodes 12\nslots 1", "1 to 9"},
		{"1s submit colour=red", `unknown field "colour=red"`},
		{"soon submit id=t1", "line 1"},
		{"1s lag who=n1 for=long", "line 1"},
	} {
		if _, err := sim.Parse(c.text); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: %v, want %q", c.text, err, c.want)
		}
	}
}
