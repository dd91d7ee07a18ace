package deploycheck

import (
	"os/exec"
	"path/filepath"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"farm/internal/testutil/tier"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// The check and the decoder agree with protobuf about the edits in testdata/messages/edits.txt.
func TestEditsOfMessages(t *testing.T) {
	tier.Nightly(t)
	if !tier.IsNightly {
		t.Skip("compiles generated code")
	}
	dir := t.TempDir()
	for _, args := range [][]string{
		{"run", "./testdata/messages/generate", dir},
		{"run", "-overlay", filepath.Join(dir, "overlay.json"), "./testdata/messages"},
	} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Stderr = t.Output()
		if out, err := cmd.Output(); err != nil || len(out) > 0 {
			t.Fatalf("go %v: %v\n%s", args, err, out)
		}
	}
}

func TestMessageLearnsItsUnknownFields(t *testing.T) {
	type clock struct{ Stamp *timestamppb.Timestamp }
	const stillUnknown = "\x48\x01"
	stored := &timestamppb.Timestamp{Seconds: 9}
	stored.ProtoReflect().SetUnknown([]byte("\x08\x01\x10\x07" + stillUnknown))
	want := &timestamppb.Timestamp{Seconds: 9, Nanos: 7}
	want.ProtoReflect().SetUnknown([]byte(stillUnknown))
	if got := convert[clock](t, clock{stored}, 0, 0).Stamp; !proto.Equal(got, want) {
		t.Errorf("the message is %v, want %v", got, want)
	}
}

func TestEditedMessageStaysShared(t *testing.T) {
	//nolint:unused // the fields of generated code
	type Timestamp struct {
		Whole         int32  `protobuf:"varint,1,opt,name=whole"`
		Nanos         *int32 `protobuf:"varint,2,opt,name=nanos"`
		unknownFields []byte
		sizeCache     int32
	}
	type before struct {
		First, Again *Timestamp
		Values       map[int]Timestamp
	}
	type after struct {
		First, Again *timestamppb.Timestamp
		Values       map[int]timestamppb.Timestamp
	}
	stamp := &Timestamp{Whole: 9, Nanos: new(int32(7))}
	got := convert[after](t, before{First: stamp, Again: stamp, Values: map[int]Timestamp{1: *stamp}}, 0, 0)
	if got.First != got.Again || !proto.Equal(got.First, &timestamppb.Timestamp{Seconds: 9, Nanos: 7}) {
		t.Errorf("the messages are %p and %p, with %[1]v", got.First, got.Again)
	}
	if nanos := got.Values[1].Nanos; nanos != 7 {
		t.Errorf("the message in the map has %d nanoseconds, want 7", nanos)
	}
}

func TestMessagesOfADescriptionWithoutNumbers(t *testing.T) {
	type account struct{ Details *structpb.Value }
	released := describe[account](t)
	for i, typ := range released.Types {
		released.Types[i].Message = false
		for j := range typ.Fields {
			typ.Fields[j].Number = 0
		}
	}
	for what, v := range map[string]Verdict{"upgrade": deploy(t, released, describe[account](t)), "rollback": deploy(t, describe[account](t), released)} {
		wantTexts(t, what, append(v.Refusals, v.Warnings...))
	}
}

func TestPointersIntoAnEditedMessage(t *testing.T) {
	//nolint:unused // the fields of generated code
	type Timestamp struct {
		Nanos         *int32 `protobuf:"varint,2,opt,name=nanos"`
		Whole         int64  `protobuf:"varint,1,opt,name=whole"`
		unknownFields []byte
		sizeCache     int32
	}
	type clock[Message any] struct {
		Renamed  *int64
		Reshaped *int32
		Stamp    *Message
	}
	stamp := &Timestamp{Whole: 9, Nanos: new(int32(7))}
	from := succeeds(gotypes.NewReceiver(reflect.TypeFor[clock[Timestamp]](), nil, nil, codec.Limits{}))(t)
	to := succeeds(gotypes.NewReceiver(reflect.TypeFor[clock[timestamppb.Timestamp]](), nil, nil, codec.Limits{}))(t)
	from.Pointer.Elem().Set(reflect.ValueOf(clock[Timestamp]{Renamed: &stamp.Whole, Reshaped: stamp.Nanos, Stamp: stamp}))
	if err := to.Decode(succeeds(from.Codec.Encode(from.Roots))(t)[0], false); err != nil {
		t.Fatal(err)
	}
	got := to.Pointer.Interface().(*clock[timestamppb.Timestamp])
	if got.Renamed != &got.Stamp.Seconds {
		t.Error("the pointer to a renamed field leads to a copy")
	}
	if *got.Renamed != 9 || *got.Reshaped != 7 || got.Stamp.Nanos != 7 {
		t.Errorf("the values are %d, %d and %v", *got.Renamed, *got.Reshaped, got.Stamp)
	}
	wantTexts(t, "warnings", to.TakeWarnings(), "nanos has changed its shape")
}
