package tasks

import (
	"bytes"
	"reflect"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/value/gotypes"
)

func TestSetAcceptsTheUnexportedFieldsOfLibraries(t *testing.T) {
	encoded := func(v any) []byte {
		x, err := encode(reflect.ValueOf(v), gotypes.Loose)
		if err != nil {
			t.Fatal(err)
		}
		return x.data
	}
	if !bytes.Contains(encoded(status.New(codes.Aborted, "kept")), []byte("kept")) {
		t.Error("a library's unexported field stays behind")
	}
	message := &api.SetKey{Key: "k"} // a message of the user's own module
	before := encoded(message)
	proto.Size(message)
	if !bytes.Equal(encoded(message), before) {
		t.Error("the cache of a message travels")
	}
}
