package host

import (
	"encoding/json"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/runtime/protoimpl"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"farm/internal/run/program/protocol"
)

// post has the layout of a generated message, whose first field farm does not store.
type post struct {
	_     protoimpl.MessageState
	User  string
	Text  string
	Extra *structpb.Struct // has JSON methods, and is {} if it is empty, so farm does not leave the JSON to encoding/json
	At    *timestamppb.Timestamp
}

func TestJSONOfProtobufMessages(t *testing.T) {
	sent := &post{User: "ann", Text: "hello", Extra: &structpb.Struct{}, At: &timestamppb.Timestamp{Seconds: 5, Nanos: 7}}
	want, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	if r := encode(reflect.ValueOf(sent), false); string(r.JSON) != string(want) {
		t.Errorf("the result is %s, want %s", r.JSON, want)
	}

	c, err := callerOf(reflect.ValueOf(func(p *post) string { return p.User + " says " + p.Text }), nil, &protocol.Request{Strict: true})
	if err != nil {
		t.Fatal(err)
	}
	if r := c.call(want); string(r.JSON) != `"ann says hello"` {
		t.Errorf("the argument gives %s, with the error %q", r.JSON, r.Error)
	}
}

func TestCachesOfMessagesAreNoData(t *testing.T) {
	at := &timestamppb.Timestamp{Seconds: 5}
	if _, err := proto.Marshal(at); err != nil { // fills the caches
		t.Fatal(err)
	}
	if field := droppedValue(reflect.ValueOf(at)); field != "" {
		t.Errorf("a warning would name the field %s", field)
	}
}
