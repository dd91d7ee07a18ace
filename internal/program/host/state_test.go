package host

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/wire/changes"
	"farm/internal/value/codec"
)

func TestSpareCapacityBeyondTheLimitGetsAdvice(t *testing.T) {
	type shard struct{ List []byte }
	r, err := newReceiver(reflect.TypeFor[shard](), 1000)
	if err != nil {
		t.Fatal(err)
	}
	fields := r.Pointer.Interface().(*shard)
	fields.List = make([]byte, 10, 5000)
	if err := (&state{Receiver: r}).store(); !strings.Contains(fmt.Sprint(err), "slices.Clip") {
		t.Errorf("the error has no remedy: %v", err)
	}
	fields.List = slices.Clip(fields.List)
	if err := r.Tracker.Encode(r.Codec, r.Roots, func(u codec.Unit, _ changes.Patch) []byte { return u.Data }); err != nil {
		t.Errorf("the remedy does not help: %v", err)
	}
}
