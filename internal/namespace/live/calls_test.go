package live

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"testing"

	ns "farm/internal/namespace"
)

// The calls of a run share their reaction to the end of its context. That end stops the present
// call and the next one, and no later run.
func TestCancelAmongManyCalls(t *testing.T) {
	run := ns.Run{Source: "import \"farm\"\nfunc F(n int) int { if n > 0 { farm.Progress(1, 2); for {} }; return n }", Call: "F", Discard: true}
	for _, between := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		opt := LoadOptions{Progress: func(int, int) { cancel() }}
		if between {
			opt = LoadOptions{NextInput: cancel}
		}
		l := New(opt)
		run.Inputs = []json.RawMessage{[]byte("0"), []byte("1")}
		if _, err := l.Run(ctx, run); !errors.Is(err, context.Canceled) {
			t.Errorf("between calls: %v: %v", between, err)
		}
		run.Inputs[1] = run.Inputs[0]
		if res, err := l.Run(t.Context(), run); err != nil || len(res.Results) != 2 || res.Results[1].Error != "" {
			t.Errorf("the next run: %+v, %v", res, err)
		}
		cancel()
	}
}

// Each call begins with the usual settings of the process, whatever the previous one has changed.
func TestCallsDoNotShareSettings(t *testing.T) {
	const source = `import ("log"; "os"; "runtime")
func F(int) bool {
	usual := len(os.Args) == 1 && os.Args[0] == "cell" && log.Prefix() == "" && runtime.GOMAXPROCS(0) > 0 && runtime.GOMAXPROCS(999) != 999
	os.Args[0] = "other"
	log.SetPrefix("other")
	return usual
}`
	res, err := New(LoadOptions{}).Run(t.Context(), ns.Run{Source: source, Call: "F", Discard: true, Inputs: slices.Repeat([]json.RawMessage{[]byte("0")}, 3)})
	if err != nil || len(res.Results) != 3 || slices.ContainsFunc(res.Results, func(r ns.CallResult) bool { return string(r.JSON) != "true" }) {
		t.Errorf("%+v, %v", res.Results, err)
	}
}
