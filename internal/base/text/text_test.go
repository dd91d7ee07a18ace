package text

import (
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"farm/internal/api"
)

const latin1 = "M\xfcller"

// TestEveryField puts invalid text into each string field of each message of the API.
func TestEveryField(t *testing.T) {
	fields := 0
	messages := api.File_farm_proto.Messages()
	for i := range messages.Len() {
		for j := range messages.Get(i).Fields().Len() {
			f := messages.Get(i).Fields().Get(j)
			for _, m := range withText(f, latin1) {
				fields++
				name := string(f.Name())
				if _, err := proto.Marshal(m); err == nil {
					t.Fatalf("%s: protobuf accepts the message, so this test proves nothing", f.FullName())
				}
				if err := Check(m); err == nil || !strings.HasPrefix(err.Error(), name+" ") || !strings.Contains(err.Error(), `M\xfcller`) {
					t.Errorf("%s: Check returned %v", f.FullName(), err)
				}
				data, err := NewCodec(Repair).Marshal(m)
				if err != nil {
					t.Errorf("%s: %v", f.FullName(), err)
					continue
				}
				got := m.ProtoReflect().New().Interface()
				if err := proto.Unmarshal(data.Materialize(), got); err != nil {
					t.Errorf("%s: %v", f.FullName(), err)
				}
				if want := withText(f, "M\uFFFDller"); !proto.Equal(got, want[0]) && !proto.Equal(got, want[len(want)-1]) {
					t.Errorf("%s: got %v", f.FullName(), got)
				}
				if Check(m) == nil {
					t.Errorf("%s: Repair changed its argument", f.FullName())
				}
			}
		}
	}
	if fields < 100 {
		t.Errorf("the test found only %d string fields", fields)
	}
}

// withText returns messages with the text s in field f. For a map, one message has s as a
// key and one as a value.
func withText(f protoreflect.FieldDescriptor, s string) (out []proto.Message) {
	text, plain := protoreflect.ValueOfString(s), protoreflect.ValueOfString("x")
	m := dynamicpb.NewMessage(f.ContainingMessage())
	switch {
	case f.IsMap():
		if f.MapValue().Kind() == protoreflect.StringKind {
			m.Mutable(f).Map().Set(f.MapKey().Default().MapKey(), text)
			out = append(out, m)
		}
		if f.MapKey().Kind() != protoreflect.StringKind {
			return out
		}
		m = dynamicpb.NewMessage(f.ContainingMessage())
		value := plain
		if f.MapValue().Kind() != protoreflect.StringKind {
			value = m.Mutable(f).Map().NewValue()
		}
		m.Mutable(f).Map().Set(text.MapKey(), value)
		return append(out, m)
	case f.Kind() != protoreflect.StringKind:
		return nil
	case f.IsList():
		m.Mutable(f).List().Append(text)
	default:
		m.Set(f, text)
	}
	return append(out, m)
}

// TestCheckNamesPath checks that the error contains the path of the field.
func TestCheckNamesPath(t *testing.T) {
	m := &api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Work: &api.Work{Args: map[string]string{"name": latin1}}}}}
	if err := Check(m); err == nil || err.Error() != `submit.work.args is not valid UTF-8: "M\xfcller"` {
		t.Error(err)
	}
	if err := Check(&api.Outcome{Stdout: []byte(latin1)}); err != nil {
		t.Errorf("bytes may be anything: %v", err)
	}
}

// TestClip cuts text with characters of one to four bytes at every length.
func TestClip(t *testing.T) {
	s := strings.Repeat("aü€😀", 5)
	for limit := 4; limit <= len(s)+1; limit++ {
		got := Clip(s, limit)
		if !utf8.ValidString(got) || len(got) > limit || len(got) < limit-3 && got != s {
			t.Errorf("limit %d: %q", limit, got)
		}
	}
	if got := Clip(strings.Repeat("\xfc", 10), 8); got != "\xfc\xfc\xfc\xfc\xfc..." {
		t.Errorf("%q", got)
	}
	if got := Cut("\x80\x80", 1); got != "\x80" {
		t.Errorf("%q", got)
	}
}

// TestTaskError checks that a message arrives unchanged, and that peers that do not know
// Raw receive valid text.
func TestTaskError(t *testing.T) {
	for _, s := range []string{"", "plain", "Müller", latin1} {
		e := TaskError("panic", s, []string{latin1})
		if Message(e) != s || e.Message != Valid(s) || Check(e) != nil {
			t.Errorf("%q became %v", s, e)
		}
	}
	if Message(nil) != "" {
		t.Error("no error has a message")
	}
}
