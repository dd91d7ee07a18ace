package replica

import (
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/replica/internal/store"
)

// oversized does not fit into a log entry, but into a message.
var oversized = strings.Repeat("x", store.MaxEntry+1)

// extremes contains unusual values for each kind of field. Invalid UTF-8 is missing among the
// strings, because no sender can encode it; packages tasks and text test that.
var extremes = map[protoreflect.Kind][]any{
	protoreflect.BoolKind:   {true},
	protoreflect.EnumKind:   {protoreflect.EnumNumber(0), protoreflect.EnumNumber(-1), protoreflect.EnumNumber(99)},
	protoreflect.Int32Kind:  {int32(math.MinInt32), int32(math.MaxInt32)},
	protoreflect.Int64Kind:  {int64(math.MinInt64), int64(-1), int64(math.MaxInt64)},
	protoreflect.Uint32Kind: {uint32(0), uint32(math.MaxUint32)},
	protoreflect.Uint64Kind: {uint64(1 << 40), uint64(math.MaxUint64)},
	protoreflect.StringKind: {"", "\x00/../[%s\n", strings.Repeat("€", 3000), oversized},
	protoreflect.BytesKind:  {[]byte{}, []byte("\xff\xfe\x00{"), []byte(oversized)},
}

// variants yields descriptions and copies of m. Each copy has an extreme value in one field of m or
// of a message in it.
func variants(m protoreflect.Message) iter.Seq2[string, protoreflect.Message] {
	return func(yield func(string, protoreflect.Message) bool) {
		fields := m.Descriptor().Fields()
		for i := range fields.Len() {
			f := fields.Get(i)
			for name, v := range valuesFor(m, f) {
				c := proto.Clone(m.Interface()).ProtoReflect()
				switch {
				case f.IsMap():
					c.Mutable(f).Map().Set(protoreflect.ValueOfString(fmt.Sprintf("%.200q", v.Interface())).MapKey(), v)
				case f.IsList():
					c.Clear(f)
					c.Mutable(f).List().Append(v)
				default:
					c.Set(f, v)
				}
				if !yield(string(f.Name())+name, c) {
					return
				}
			}
		}
	}
}

// valuesFor yields extreme values for a field of m, or for its elements.
func valuesFor(m protoreflect.Message, f protoreflect.FieldDescriptor) iter.Seq2[string, protoreflect.Value] {
	return func(yield func(string, protoreflect.Value) bool) {
		if f.IsMap() {
			f = f.MapValue()
		}
		for i, v := range extremes[f.Kind()] {
			if !yield(fmt.Sprint("#", i), protoreflect.ValueOf(v)) {
				return
			}
		}
		isRecursive := f.Message() == m.Descriptor() // its variants would never end
		if f.Message() == nil || isRecursive {
			return
		}
		inner := proto.Clone(m.Interface()).ProtoReflect().Mutable(f)
		if f.IsList() {
			inner.List().AppendMutable()
			inner = inner.List().Get(0)
		}
		for name, v := range variants(inner.Message()) {
			if !yield("."+name, protoreflect.ValueOfMessage(v)) {
				return
			}
		}
	}
}

// validCalls contains the starting points for variants; other calls start empty. The text NEW
// stands for an unused ID.
var validCalls = map[protoreflect.Name]string{
	"submit":          `id: "NEW" work { handler: "h" input: "1" }`,
	"wait":            `id: "done"`,
	"get_task":        `id: "done"`,
	"get_work":        `task: "done"`,
	"list_map_tasks":  `job: "job"`,
	"get":             `namespace: "ns" key: "x"`,
	"set":             `id: "NEW" namespace: "ns" key: "x" json: "1"`,
	"delete":          `id: "NEW" namespace: "ns" key: "x"`,
	"get_namespace":   `name: "ns"`,
	"drop":            `id: "NEW" namespace: "other"`,
	"restore":         `id: "NEW" namespace: "ns" version: 1`,
	"fork":            `id: "NEW" namespace: "NEW" from: "ns"`,
	"import":          `id: "NEW" namespace: "NEW"`,
	"open_job":        `id: "NEW" spec { source: "func f(n int) int { return n }" call: "f" }`,
	"seal_job":        `id: "job"`,
	"list_failures":   `job: "job"`,
	"retry_job":       `id: "job"`,
	"set_queue":       `name: "q" rate { count: 1 period: 1000000000 } key_rate { count: 1 period: 1000000000 }`,
	"retry_task":      `id: "done" request: "NEW"`,
	"put_schedule":    `replace: true schedule { name: "s" spec: "0 0 1 1 *" task { work { handler: "h" input: "1" } } }`,
	"change_schedule": `name: "s" change: "run" id: "NEW"`,
	"change_tasks":    `change: "retry" ids: "done" request: "NEW"`,
}

// Each call with an extreme value in any field gets a final answer, and the stream continues.
func TestEveryFieldOfCalls(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
	t.Parallel()
	c := dial(t, startNode(t, t.TempDir()).API())
	c.set("done", "ns", "x", "1")
	c.call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "job", Spec: &api.JobSpec{Source: "func f(n int) int { return n }", Call: "f"}}}})
	stream, err := c.Do(t.Context(), grpc.MaxCallRecvMsgSize(api.MaxMessage))
	if err != nil {
		t.Fatal(err)
	}
	operations := (&api.Call{}).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	var seq uint64
	for i := range operations.Len() {
		op := operations.Get(i)
		valid := (&api.Call{}).ProtoReflect().NewField(op).Message()
		if err := prototext.Unmarshal([]byte(validCalls[op.Name()]), valid.Interface()); err != nil {
			t.Fatal(err)
		}
		for name, m := range variants(valid) {
			seq++
			for f, v := range m.Range {
				if v.Equal(protoreflect.ValueOfString("NEW")) {
					m.Set(f, protoreflect.ValueOfString(fmt.Sprint("id", seq)))
				}
			}
			call := &api.Call{Seq: seq}
			call.ProtoReflect().Set(op, protoreflect.ValueOfMessage(m))
			if call.GetSubmit().GetWait() {
				continue // no worker has the handler
			}
			var answer *api.Replies
			for err = stream.Send(&api.Calls{Calls: []*api.Call{call}}); err == nil && len(answer.GetReplies()) == 0; {
				answer, err = stream.Recv()
			}
			if err != nil {
				t.Fatalf("%s.%s broke the stream: %v", op.Name(), name, err)
			}
			if r := answer.Replies[0]; r.Seq != seq || r.Error.GetCode() == api.Code_UNAVAILABLE {
				t.Errorf("%s.%s: %.200v", op.Name(), name, r.String())
			}
		}
	}
	if task := c.cell("last", "fresh", "1+1"); string(task.Value) != "2" || seq < 500 {
		t.Errorf("after %d calls: %v", seq, task)
	}
}

// A report with an extreme value in any field leaves the worker's stream open and its task
// readable.
func TestEveryFieldOfReports(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
	faketime.Test(t, func(t *testing.T) {
		n := startFakeNode(t, t.TempDir())
		c := dial(t, n.API())
		stream, err := n.router.DialLeader(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		last := "the hello"
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s broke the stream: %.300v", last, err)
			}
		}
		check(stream.Send(&api.FromWorker{Hello: &api.Hello{Worker: "w", Incarnation: 1, Slots: 1000, Has: []string{kinds.HandlerPrefix + "h"}}}))
		assign := func(id string) {
			c.call(&api.Call{Op: &api.Call_Submit{Submit: &api.Submit{Id: id, Work: &api.Work{Handler: "h", Input: []byte("1")}}}})
			for assigned := false; !assigned; {
				m, err := stream.Recv()
				check(err)
				assigned = slices.ContainsFunc(m.Instructions, func(i *api.Instruction) bool { return i.GetAssign().GetTask() == id })
			}
		}
		valid := &api.Complete{Task: "NEW", Attempt: 1, Ending: api.Ending_SUCCESS, Outcome: &api.Outcome{Value: []byte("1")},
			Submits: []*api.Submit{{Work: &api.Work{Handler: "other", Input: []byte("1")}}}}
		count := 0
		assign("t0")
		for name, m := range variants(valid.ProtoReflect()) {
			id, report := fmt.Sprint("t", count), m.Interface().(*api.Complete)
			if report.Task == "NEW" {
				report.Task = id
			}
			count, last = count+1, name
			check(stream.Send(&api.FromWorker{Completes: []*api.Complete{report}}))
			assign(fmt.Sprint("t", count))
			if report.Task == id && report.Attempt == 1 && report.Read == 0 { // the report of a read ends no task
				eventually(t, "the end of the attempt after "+name, func() bool {
					task := c.call(&api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id}}}).GetTask()
					return task != nil && (task.State != "running" || task.Attempt > 1)
				})
			}
		}
	})
}
