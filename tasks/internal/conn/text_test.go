package conn

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
	"farm/internal/base/text"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/fake"
)

const invalidText = "M\xfcller"

// withInvalidText calls fn with copies of root. Each copy has invalid text in one field of m or of
// a message in it.
func withInvalidText(root proto.Message, m protoreflect.Message, depth int, fn func(field string, m proto.Message)) {
	if depth == 0 {
		return // messages can contain each other
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		s := protoreflect.ValueOfString(invalidText)
		name := string(f.FullName())
		switch {
		case f.IsMap() && f.MapKey().Kind() == protoreflect.StringKind:
			m.Mutable(f).Map().Set(s.MapKey(), m.Mutable(f).Map().NewValue())
			fn(name, proto.Clone(root))
		case f.IsMap():
			continue
		case f.IsList() && f.Kind() == protoreflect.StringKind:
			m.Mutable(f).List().Append(s)
			fn(name, proto.Clone(root))
		case f.IsList() && f.Message() != nil:
			withInvalidText(root, m.Mutable(f).List().AppendMutable().Message(), depth-1, fn)
		case f.IsList():
			continue
		case f.Kind() == protoreflect.StringKind:
			m.Set(f, s)
			fn(name, proto.Clone(root))
		case f.Message() != nil:
			withInvalidText(root, m.Mutable(f).Message(), depth-1, fn)
		default:
			continue
		}
		m.Clear(f)
	}
}

// TestInvalidTextInCalls sends a call with invalid text in each possible field. The client refuses
// each one, and the stream continues.
func TestInvalidTextInCalls(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		n := fake.Start(t, fake.Default)
		c := open(t, n)
		if err := run(t, c); err != nil {
			t.Fatal(err)
		}
		calls := 0
		root := &api.Call{}
		withInvalidText(root, root.ProtoReflect(), 5, func(field string, m proto.Message) {
			calls++
			_, err := c.Do(testContext(t), m.(*api.Call), false)
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), `M\xfcller`) {
				t.Errorf("%s: %v", field, err)
			}
		})
		if err := run(t, c); err != nil || calls < 50 {
			t.Errorf("after %d refused calls: %v", calls, err)
		}
		if streams := len(n.Clusters()); streams != 1 {
			t.Errorf("the client needed %d streams", streams)
		}
	})
}

// TestInvalidTextInReplies lets a node answer with invalid text in each possible field. Each answer
// arrives, and the stream continues.
func TestInvalidTextInReplies(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var replies []*api.Reply
		root := &api.Reply{}
		withInvalidText(root, root.ProtoReflect(), 5, func(_ string, m proto.Message) { replies = append(replies, m.(*api.Reply)) })
		var next atomic.Int64
		n := fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
			if c.GetGetTask() != nil {
				return replies[next.Add(1)-1]
			}
			return fake.Default(n, st, c)
		}, grpc.ForceServerCodecV2(text.NewCodec(text.Repair)))
		c := open(t, n)
		for i := range replies {
			r, err := c.Do(testContext(t), &api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{}}}, false)
			if err != nil && !strings.Contains(err.Error(), "M\uFFFDller") || err == nil && text.Check(r) != nil {
				t.Errorf("%v arrived as %v, %v", replies[i], r, err)
			}
		}
		if streams := len(n.Clusters()); streams != 1 || len(replies) < 50 {
			t.Errorf("the client needed %d streams for %d replies", streams, len(replies))
		}
	})
}
