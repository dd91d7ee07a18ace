package live

import (
	"encoding/json"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	ns "farm/internal/namespace"
)

func TestYieldTellsSetupFromSlowInputs(t *testing.T) {
	const inputs = 20
	const common = `import ("sync"; "time")
func load() int { time.Sleep(time.Second); return 1 }
var once = sync.OnceValue(load)
`
	for source, want := range map[string]int{
		`func F(int) int { return load() }`:                                       1,
		`var k = 2; func F(int) int { return k * load() }`:                        2,
		`func F(int) int { time.Sleep(time.Millisecond); return once() }`:         inputs,
		`func F(int) int { time.Sleep(900*time.Millisecond); return once() }`:     5,
		`var k = load(); func F(int) int { time.Sleep(time.Second/8); return k }`: inputs,
	} {
		synctest.Test(t, func(t *testing.T) {
			run := ns.Run{Source: common + source, Call: "F", Discard: true, YieldAfter: time.Second / 2}
			run.Inputs = slices.Repeat([]json.RawMessage{[]byte("0")}, inputs)
			res, err := New(LoadOptions{}).Run(t.Context(), run)
			if err != nil || len(res.Results) != want {
				t.Errorf("%s: %d results, want %d; %v", source, len(res.Results), want, err)
			}
		})
	}
}
