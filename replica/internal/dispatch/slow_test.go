package dispatch

import (
	"testing"

	"farm/internal/api"
	"farm/internal/base/wire/changes"
	"farm/internal/work/kinds"
	"farm/internal/work/warning"
)

func TestReturnedErrorsCountAsSlow(t *testing.T) {
	for kind, warns := range map[string]bool{kinds.ReturnedError: true, "panic": false} {
		var d Dispatcher
		steps := []*api.SlowStep{{Namespace: "shop", Variable: "Items", Cause: string(changes.Decoded)}}
		c := &api.Complete{Ending: api.Ending_FAILURE, Outcome: &api.Outcome{Slow: steps, Error: &api.TaskError{Kind: kind}}}
		for range warning.SlowRepeats {
			d.warnIfSlow(c)
		}
		if (c.Outcome.Notice != "") != warns {
			t.Errorf("after failures of the kind %s, the notice is %q", kind, c.Outcome.Notice)
		}
	}
}
