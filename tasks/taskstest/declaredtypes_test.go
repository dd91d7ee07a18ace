package taskstest_test

import (
	"go/ast"
	"go/token"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"text/template/parse"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"farm/tasks"
	"farm/tasks/taskstest"
)

// setAndGet sets a declared variable twice, because a variable that exists takes another path, and
// reads it.
func setAndGet[T any](t *testing.T, ns *tasks.Namespace, name string, v T) T {
	t.Helper()
	variable := tasks.DeclareVar[T](name)
	for range 2 {
		if err := variable.Set(t.Context(), ns, v); err != nil {
			t.Fatalf("set %s: %v", name, err)
		}
	}
	got, err := variable.Get(t.Context(), ns)
	if err != nil {
		t.Fatalf("get %s: %v", name, err)
	}
	return got
}

type optional[T any] struct{ Value T }

func TestDeclaredTypesWithEqualNames(t *testing.T) {
	type names struct {
		File     token.Pos
		Template parse.Pos
		One      optional[int]
		Many     optional[[]int]
		Pointer  optional[*int]
	}
	want := names{File: 1, Template: 2, One: optional[int]{3}, Many: optional[[]int]{[]int{4}}, Pointer: optional[*int]{new(5)}}
	if got := setAndGet(t, taskstest.New(t).Client().Namespace("n"), "v", want); !reflect.DeepEqual(got, want) {
		t.Errorf("the value is %v, want %v", got, want)
	}
}

func TestTwoVariablesWhoseTypesHaveOneName(t *testing.T) {
	ns := taskstest.New(t).Client().Namespace("n")
	type status string
	type record struct {
		ID     int
		Status status
	}
	first := record{1, "sent"}
	for range 2 {
		if got := setAndGet(t, ns, "order", first); got != first {
			t.Errorf("the order is %v, want %v", got, first)
		}
		type status int
		type record struct {
			ID     string
			Status status
		}
		if got, want := setAndGet(t, ns, "payment", record{"a", 2}), (record{"a", 2}); got != want {
			t.Errorf("the payment is %v, want %v", got, want)
		}
	}
}

func TestDeclaredDate(t *testing.T) {
	type date time.Time
	ns := taskstest.New(t).Client().Namespace("n")
	now := time.Now()
	for _, want := range []time.Time{now, now.UTC(), now.In(time.FixedZone("IST", 19800)), {}} {
		got := time.Time(setAndGet(t, ns, "v", map[string]date{"due": date(want)})["due"])
		if got.String() != want.Round(0).String() {
			t.Errorf("the date is %v, want %v", got, want.Round(0))
		}
	}
}

func TestDeclaredMessages(t *testing.T) {
	type order struct {
		Placed  *timestamppb.Timestamp
		Details []*structpb.Value
		Options *descriptorpb.FieldOptions
	}
	want := order{timestamppb.New(time.Unix(7, 8)), []*structpb.Value{structpb.NewStringValue("a")}, &descriptorpb.FieldOptions{Lazy: new(true)}}
	proto.Size(want.Placed) // fills the private state of the message
	ns := taskstest.New(t).Client().Namespace("n")
	got := setAndGet(t, ns, "v", want)
	for _, pair := range [][2]proto.Message{
		{got.Placed, want.Placed}, {got.Details[0], want.Details[0]}, {got.Options, want.Options},
		{setAndGet(t, ns, "stamp", want.Placed), want.Placed}, {setAndGet(t, ns, "detail", want.Details[0]), want.Details[0]},
	} {
		if !proto.Equal(pair[0], pair[1]) {
			t.Errorf("the message is %v, want %v", pair[0], pair[1])
		}
	}
}

// threshold stores itself, because it has a function.
type threshold struct{ get func() int }

func (h threshold) MarshalBinary() ([]byte, error) { return []byte(strconv.Itoa(h.get())), nil }

func (h *threshold) UnmarshalBinary(b []byte) error {
	n, err := strconv.Atoi(string(b))
	h.get = func() int { return n }
	return err
}

func TestDeclaredTypeStoresItself(t *testing.T) {
	ns := taskstest.New(t).Client().Namespace("n")
	seven := threshold{func() int { return 7 }}
	if got := setAndGet(t, ns, "one", seven).get(); got != 7 {
		t.Errorf("the value is %d, want 7", got)
	}
	if got := setAndGet(t, ns, "list", []threshold{{}, seven})[1].get(); got != 7 {
		t.Errorf("the element is %d, want 7", got)
	}
	err := tasks.DeclareVar[ast.Filter]("filter").Set(t.Context(), ns, nil)
	if err == nil || !strings.Contains(err.Error(), "MarshalBinary") {
		t.Errorf("a function has the error %v, want advice", err)
	}
}

// A message does that when it gains its first oneof.
func TestDeclaredTypeBeginsToStoreItself(t *testing.T) {
	ns := taskstest.New(t).Client().Namespace("n")
	{
		type threshold struct{ Earlier int }
		setAndGet(t, ns, "v", []threshold{{3}})
	}
	if got := setAndGet(t, ns, "v", []threshold{{func() int { return 7 }}})[0].get(); got != 7 {
		t.Errorf("the value is %d, want 7", got)
	}
}

type cents int

func (c cents) MarshalJSON() ([]byte, error) { return []byte(strconv.Itoa(int(c) / 100)), nil }

func TestJSONRepeatsTheMarkedValuesOfALargeVariable(t *testing.T) {
	type offer struct {
		Text  string
		Price cents
	}
	ns := taskstest.New(t).Client().Namespace("n")
	setAndGet(t, ns, "v", offer{strings.Repeat("a", 1<<20), 1200})
	if err := ns.SetJSON(t.Context(), "v", []byte(`{"Text":"b","Price":13}`)); err == nil {
		t.Error("JSON has changed the price")
	}
	if err := ns.SetJSON(t.Context(), "v", []byte(`{"Text":"b","Price":1200}`)); err != nil {
		t.Error(err)
	}
}
