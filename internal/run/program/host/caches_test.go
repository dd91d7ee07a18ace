package host

import (
	"reflect"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestOnlyNestedCachesNeedALoadAfterAFailure(t *testing.T) {
	type padded struct {
		_    int
		Gone struct{} `farm:"-"`
		At   *timestamppb.Timestamp
	}
	type indexed struct {
		Index map[string]int `farm:"-"`
	}
	clearsAll := func(sample any) bool {
		r, err := newReceiver(reflect.TypeOf(sample), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		return r.ClearCaches()
	}
	if !clearsAll(struct{ P padded }{}) {
		t.Error("a message, a blank field or a removed field counts as a cache")
	}
	if clearsAll(struct{ I []indexed }{}) {
		t.Error("a nested cache survives a failure")
	}
}
