package outcome

import (
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

func TestReadAgreesWithTheAPI(t *testing.T) {
	list := func(prefix string) [][]byte { return [][]byte{nil, []byte(prefix + "1")} }
	b, err := proto.Marshal(&api.Outcome{
		Value: []byte("value"), Stdout: []byte("output"), Took: 5, Discarded: "a.txt",
		Error:   &api.TaskError{Kind: "skipped", Message: "why"},
		Results: list("result"), Encoded: list("encoded"), Exact: list("exact"),
		Failed: []*api.InputError{{Error: &api.TaskError{Kind: "panic"}}, {Index: 300, Error: &api.TaskError{Kind: "error", Message: "no"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	o := Read(b)
	forms := [4][]byte{[]byte("value"), []byte("result1"), []byte("encoded1"), []byte("exact1")}
	if got := o.Forms(1); !reflect.DeepEqual(got, forms) || len(o.Result(0)) > 0 || o.Result(2) != nil {
		t.Errorf("the forms of input 1 are %q", got)
	}
	failed := map[int]Error{0: {Kind: "panic"}, 300: {Kind: "error", Message: "no"}}
	if !reflect.DeepEqual(o.Failed, failed) || o.Error != (Error{Kind: "skipped", Message: "why"}) || !o.Discarded {
		t.Errorf("got %+v", o)
	}
	for n := range b { // a cut outcome has no result that the whole one lacks
		if got := Read(b[:n]).Result(1); got != nil && string(got) != "result1" {
			t.Errorf("the first %d bytes have the result %q", n, got)
		}
	}
}
