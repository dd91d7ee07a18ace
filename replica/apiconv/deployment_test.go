package apiconv

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/work/kinds"
)

// The scheduler finds the method in the bytes of a call, whichever other field its work has.
func TestSchedulerReadsTheMethod(t *testing.T) {
	fields := (&api.Work{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		w := &api.Work{}
		setSample(w.ProtoReflect(), fields.Get(i), 1)
		w.Source, w.Call = "", "Account.Deposit"
		body, err := proto.MarshalOptions{Deterministic: true}.Marshal(w)
		if got := kinds.CallIn(body); err != nil || got != w.Call {
			t.Errorf("with the field %s, the method is %q: %v", fields.Get(i).Name(), got, err)
		}
	}
}

func TestNamesAloneCallADeployedMethod(t *testing.T) {
	for call, want := range map[string]kinds.Name{"Account.Deposit": kinds.Program, "Deposit": kinds.Cell} {
		c, err := Submit(&api.Submit{Id: "t", Namespace: "a", Work: &api.Work{Call: call}})
		if err != nil {
			t.Fatal(err)
		}
		if got := kindOf(c.Options).Name; got != want {
			t.Errorf("%s is a %s, want a %s", call, got, want)
		}
	}
	twice := &api.Work{Call: "Account.Deposit", Inputs: [][]byte{[]byte("1"), []byte("2")}}
	if _, err := Submit(&api.Submit{Id: "t", Namespace: "a", Work: twice}); err == nil {
		t.Error("a call with two inputs was accepted, although the method would run once")
	}
}
