package traceparent

import (
	"strings"
	"testing"
)

func TestHeaders(t *testing.T) {
	const valid = "00-0123456789abcdef0123456789abcdef-1111111111111111-01"
	if got := From(Into(t.Context(), valid)); got != valid {
		t.Errorf("got %q", got)
	}
	invalid := []string{"", valid + "0", strings.Replace(valid, "1111111111111111", "0000000000000000", 1)}
	for i := range valid {
		invalid = append(invalid, valid[:i], valid[:i]+"x"+valid[i+1:])
	}
	for _, header := range invalid {
		if Parse(header).IsValid() {
			t.Errorf("%q is accepted", header)
		}
	}
}

func TestNoTraceAllocatesNothing(t *testing.T) {
	ctx := t.Context()
	if n := testing.AllocsPerRun(100, func() { ctx = Into(ctx, From(ctx)) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
