package worker

import (
	"bytes"
	"testing"

	"farm/api"
)

func TestFormForPeopleNeverDisplacesTheValue(t *testing.T) {
	for _, c := range []struct{ value, shown, want int }{{2, 10, 10}, {2, 2 * maxShownBytes, maxShownBytes}, {maxOutcomeBytes - 1000, 2000, 0}} {
		o := &api.Outcome{Value: bytes.Repeat([]byte("1"), c.value), ValueShown: bytes.Repeat([]byte("2"), c.shown)}
		if _, err := new(cellExecutor).fitOutcome(&api.Complete{Outcome: o}); err != nil || len(o.Value) != c.value || len(o.ValueShown) != c.want {
			t.Errorf("%+v: the value has %d bytes, and its form for people %d; %v", c, len(o.Value), len(o.ValueShown), err)
		}
	}
}
