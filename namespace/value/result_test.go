package value

import (
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"testing"

	"google.golang.org/protobuf/runtime/protoimpl"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

func TestResultsHideNoLoss(t *testing.T) {
	type result struct {
		Err  error
		N    big.Int
		Text string
	}
	for text, want := range map[string]string{"ü": `{"Err":"gone","N":7,"Text":"ü"}`, "\xfc": ""} {
		v := result{errors.New("gone"), *big.NewInt(7), text}
		if j, err := MarshalResult(v, 1<<10); string(j) != want {
			t.Errorf("%q: %s, %v", text, j, err)
		}
		unit, _ := FromGo(v)
		if j, err := Marshal(unit, 0, MarshalOptions{Result: true}); string(j) != want {
			t.Errorf("%q, encoded: %s, %v", text, j, err)
		}
	}
}

// event has the layout of a generated message, and a field with JSON methods.
type event struct {
	state protoimpl.MessageState //nolint:unused // farm does not store it, so each later field has two indexes
	User  string
	Text  string
	Extra *structpb.Struct
	At    *timestamppb.Timestamp
}

func TestJSONOfProtobufMessages(t *testing.T) {
	sent := &event{User: "ann", Text: "hello", Extra: &structpb.Struct{}, At: &timestamppb.Timestamp{Seconds: 5, Nanos: 7}}
	want, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := MarshalResult(sent, 1<<10); string(got) != string(want) {
		t.Errorf("the result is %s, %v; want %s", got, err, want)
	}

	var read event
	if err := (ReadOptions{Strict: true}).DecodeWithMethods(reflect.ValueOf(&read).Elem(), want); err != nil {
		t.Fatal(err)
	}
	if got, err := json.Marshal(&read); string(got) != string(want) {
		t.Errorf("the argument is %s, %v; want %s", got, err, want)
	}
}
