package validate

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
	"farm/scheduler"
	"farm/scheduler/record"
)

const today = int64(1_800_000_000 * time.Second)

// generator makes commands in which all fields are ordinary, except for at most one, which is at or
// beyond the edge of its rule.
type generator struct {
	*rand.Rand
	left int    // fields before the unusual one
	text string // its value, as a message must show it
}

func field[T any](g *generator, show func(T) string, ordinary T, edges ...T) T {
	g.left--
	if g.left != -1 {
		return ordinary
	}
	v := edges[g.IntN(len(edges))]
	g.text = show(v)
	return v
}

func (g *generator) name(ordinary string) string {
	var random strings.Builder
	for range 1 + g.IntN(4) {
		random.WriteRune([]rune("aZ7_.-:@/ *é\n")[g.IntN(13)])
	}
	long := strings.Repeat("n", []int{64, 128, 256}[g.IntN(3)]+g.IntN(2))
	return field(g, func(s string) string { return fmt.Sprintf("%.60q", s) }, ordinary, "", random.String(), "x"+random.String(), long)
}

func (g *generator) duration(ordinary, least, most int64) int64 {
	return field(g, func(d int64) string { return time.Duration(d).String() }, ordinary, -1, least-1, least, most, most+1)
}

func (g *generator) count(ordinary, most uint32) uint32 {
	return field(g, func(n uint32) string { return fmt.Sprint(n) }, ordinary, 0, most, most+1)
}

func (g *generator) date() int64 {
	return field(g, func(t int64) string { return time.Unix(0, t).UTC().Format(time.RFC3339) }, 0, -1, today+record.MaxAhead, today+record.MaxAhead+1)
}

func (g *generator) list(prefix string, most uint32) (list []string) {
	for i := range g.count(0, most) {
		list = append(list, fmt.Sprintf("%s%04d", prefix, i))
	}
	return list
}

func (g *generator) task() *record.Submit {
	o := &record.TaskOptions{Queue: g.name("q"), Key: g.name("k"), Needs: g.list("label:k=", record.MaxNeeds),
		Unique:  &record.UniqueKey{Key: g.name("u"), While: record.WhilePeriod, Period: g.duration(1, 1, record.MaxUniqueFor)},
		Sharing: &record.Sharing{Imports: []record.Import{{Name: g.name("other")}}},
		Timing: record.Timing{Backoff: g.duration(5, 0, record.MaxBackoff), BackoffMax: g.duration(record.MaxBackoff, 5, record.MaxBackoff),
			Within: g.duration(0, 0, record.MaxAhead), Keep: g.duration(0, record.MinKeep, record.MaxKeep)}}
	return &record.Submit{Kind: record.Run, Namespace: g.name("home"), Body: make([]byte, g.count(1, record.MaxBodyBytes)), Options: o,
		Timeout: g.duration(0, 0, record.MaxAhead), Delay: g.duration(0, 0, record.MaxAhead), Retries: g.count(0, record.MaxRetries)}
}

func (g *generator) command() record.Command {
	switch g.IntN(6) {
	case 0:
		c := g.task()
		o := c.Options
		c.ID, o.At, o.Deadline, o.After = g.name("t"), g.date(), g.date(), g.list("t", record.MaxAfter)
		if o.After != nil {
			o.AfterWhen = record.AllFinished
		}
		return c
	case 1:
		return &record.PutSchedule{Name: g.name("s"), Spec: g.name("@daily"), Zone: g.name("UTC"), CatchUp: record.CatchUpNone, Next: today, Task: g.task()}
	case 2:
		return &record.OpenJob{ID: g.name("j"), Fold: g.name("f"), Body: make([]byte, g.count(1, record.MaxBodyBytes))}
	case 3:
		period := []time.Duration{time.Millisecond, time.Second, time.Hour}[g.IntN(3)]
		return &record.SetQueue{Name: g.name("q"), Concurrency: new(g.count(1, record.MaxLive)), KeyConcurrency: new(g.count(1, record.MaxLive)),
			Rate: &record.Rate{Count: g.count(1, record.MaxRateCount), Burst: g.count(1, record.MaxRateCount),
				Period: g.duration(int64(period), int64(time.Millisecond), record.MaxRatePeriod)}}
	case 4:
		return &record.WorkerUp{Worker: g.name("w"), Incarnation: 1, Slots: g.count(1, record.MaxSlots), Has: g.list("handler:", record.MaxHas)}
	}
	return &record.CreateToken{Lifetime: g.duration(0, 0, record.MaxTokenLifetime), Grant: record.Grant{Name: g.name("ann"), Key: record.Fingerprint{3},
		Role: record.Role(g.name("run")), Queues: []string{g.name("*")}, Handlers: g.list("h", record.MaxPatterns)}}
}

// Command refuses exactly the commands that the scheduler finds invalid, with the same code, and
// its message has the value and the rule.
func TestAgreesWithScheduler(t *testing.T) {
	refused := 0
	for seed := range seeds.Range(2_000, 20_000) {
		s, err := scheduler.Load(record.MapRecords{})
		if err != nil {
			t.Fatal(err)
		}
		s.Advance(today)
		s.Step(&record.RaiseLevel{Level: record.NewestLevel})
		s.Step(&record.Secure{Stage: record.StageSecured, Members: []record.Member{{Node: "n", Key: record.Fingerprint{1}}},
			Authority: record.Authority{PrivateKey: []byte{1}}, Admin: record.Fingerprint{2}})
		g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
		g.left = g.IntN(20)
		c := g.command()
		got, want := Command(c, s.Today), s.Step(c)
		switch {
		case got == nil && (want.Code == record.OK || want.Code == record.NotFound): // NotFound: a dependency
			continue
		case got == nil || got.Code != want.Code:
			t.Fatalf("seed %d: %T with %s: %v, but the scheduler answers %v", seed, c, g.text, got, want)
		case !strings.Contains(got.Message, g.text):
			t.Fatalf("seed %d: the value %s is missing in: %s", seed, g.text, got.Message)
		case !slices.ContainsFunc([]string{": use ", "the limit is "}, func(rule string) bool { return strings.Contains(got.Message, rule) }):
			t.Fatalf("seed %d: the rule is missing in: %s", seed, got.Message)
		}
		refused++
	}
	if refused < seeds.Count(200, 2_000) {
		t.Errorf("only %d commands were invalid", refused)
	}
}
