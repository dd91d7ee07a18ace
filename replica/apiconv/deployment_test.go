package apiconv

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler"
	"farm/scheduler/record"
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

func TestMethodIsFoundInAnyOrderOfFields(t *testing.T) {
	want := &api.Work{Call: "Account.Deposit", Inputs: [][]byte{[]byte("1")}}
	work, _ := proto.Marshal(&api.Work{Inputs: want.Inputs})
	work, _ = proto.MarshalOptions{}.MarshalAppend(work, &api.Work{Call: want.Call})
	body, got := kinds.WithCallFirst(work, want.Call), &api.Work{}
	if err := proto.Unmarshal(body, got); err != nil || !proto.Equal(got, want) || kinds.CallIn(body) != want.Call {
		t.Errorf("the body is %q: %v", body, err)
	}
	if again := kinds.WithCallFirst(body, want.Call); len(again) != len(body) {
		t.Errorf("a body that begins with its method has become %q", again)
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

func TestCallCannotChangeOrGuessAnArgument(t *testing.T) {
	s, err := scheduler.Load(record.MapRecords{})
	if err != nil {
		t.Fatal(err)
	}
	code := []byte("code")
	hash := chunk.HashOf(code)
	program := &api.Submit{
		Work:     &api.Work{Args: map[string]string{"password": "right"}},
		Attached: &api.Attachments{Program: []*api.Executable{{Arch: "amd64", Content: &api.Manifest{Size: 4, Hashes: hash[:]}}}},
	}
	command, err := deploy(&api.Deploy{Deployment: &api.Deployment{Pattern: "a*", Program: program, Methods: []string{"A.Pay"}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []record.Command{&record.RaiseLevel{Level: record.NewestLevel}, &record.Upload{Hash: hash, Bytes: code}, command} {
		if r := s.Step(c); r.Code != record.OK {
			t.Fatalf("%T: %s", c, r.Detail)
		}
	}
	call, err := Submit(&api.Submit{Id: "t", Namespace: "a1", Work: &api.Work{Call: "A.Pay"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, value, token string
		accepted           bool
	}{
		{name: "password", value: "right", accepted: true},
		{name: "password", value: "wrong"},
		{name: "password", value: "right", token: "stranger"},
		{name: "other", value: "any", token: "stranger", accepted: true},
	} {
		if err := CheckArguments(s, call, map[string]string{c.name: c.value}, c.token); (err == nil) != c.accepted {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
