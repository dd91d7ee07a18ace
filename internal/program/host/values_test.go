package host

import (
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/runtime/protoimpl"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"farm/internal/base/text/plainjson"
	"farm/internal/program/protocol"
)

// post has the layout of a generated message, whose first field farm does not store.
type post struct {
	_     protoimpl.MessageState
	User  string
	Text  string
	Extra *structpb.Struct // has JSON methods, and is {} if it is empty, so farm does not leave the JSON to encoding/json
	At    *timestamppb.Timestamp
}

// cents is a number of euros in JSON.
type cents int

func (c cents) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.Int(int64(c) / 100))
}

func (c *cents) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	j, _ := d.ReadValue() // an error leaves no number
	euros, err := strconv.Atoi(string(j))
	*c = cents(100 * euros)
	return err
}

func TestCallsUseTheStreamingMethodsOfJSON(t *testing.T) {
	type price struct {
		Cents cents
		Empty struct{}
	}
	c, _ := callerOf(reflect.ValueOf(func(p price) price { return price{Cents: p.Cents + 100} }), nil, &protocol.Request{})
	if r := c.call([]byte(`{"Cents":12}`)); string(r.JSON) != `{"Cents":13,"Empty":{}}` {
		t.Errorf("got %s, %s", r.JSON, r.Error)
	}
}

func TestInputForSeveralParameters(t *testing.T) {
	c, err := callerOf(reflect.ValueOf(func(a, b int) int { return a + b }), nil, &protocol.Request{})
	if err != nil {
		t.Fatal(err)
	}
	for input, want := range map[string]string{
		`7`:       "the input must be a JSON array with 2 arguments, but is a JSON number",
		`{"a":1}`: "the input must be a JSON array with 2 arguments, but is a JSON object",
		`[1,`:     "the input must be a JSON array with 2 arguments: unexpected end of JSON input",
		`[1,2,3]`: "the input has 3 arguments, but the function has 2 parameters",
	} {
		if r := c.call([]byte(input)); !strings.HasSuffix(r.Error, want) {
			t.Errorf("%s: got %q, want %q", input, r.Error, want)
		}
	}
}

func TestTagWithASymbolHasOneKeyInResults(t *testing.T) {
	type sale struct {
		Amount int `json:"Amount (€)"`
	}
	if r := new(caller).encode(reflect.ValueOf([]sale{{4}})); string(r.JSON) != `[{"Amount":4}]` {
		t.Errorf("got %s, %s", r.JSON, r.Error)
	}
	for _, j := range []string{`{"Amount":4}`, `{"Amount (€)":4}`} {
		var got sale
		task := &Task{Request: &protocol.Request{After: map[string]protocol.Dependency{"a": {JSON: []byte(j)}}}}
		if err := task.Result("a", &got); err != nil || got.Amount != 4 {
			t.Errorf("%s gives %v, %v", j, got, err)
		}
	}
}

func TestJSONOfProtobufMessages(t *testing.T) {
	sent := &post{User: "ann", Text: "hello", Extra: &structpb.Struct{}, At: &timestamppb.Timestamp{Seconds: 5, Nanos: 7}}
	want, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	if r := new(caller).encode(reflect.ValueOf(sent)); string(r.JSON) != string(want) {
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
	if err := errors.Join(plainjson.CheckArguments([]any{at}), plainjson.CheckDecoded(at)); err != nil {
		t.Error(err)
	}
}

func TestJSONDropsNoData(t *testing.T) {
	type point struct{ x, y int } //nolint:unused // the test needs a field that stays zero
	type user struct {
		Name string
		hash string
	}
	type page struct {
		sync.Mutex
		Link  url.URL // has unexported fields behind a nil pointer
		At    time.Time
		Size  *big.Int
		memo  int `json:"-"`
		cache int `farm:"-"`
	}
	for _, c := range []struct {
		value                 any
		input, decoded, reply string // the field that each check refuses
	}{
		{value: &page{At: time.Now(), Size: big.NewInt(5), memo: 1, cache: 1}},
		{value: &[]point{}},
		{value: &user{Name: "ann"}, decoded: "hash"},
		{value: &user{Name: "ann", hash: "x"}, input: "hash", decoded: "hash"},
		{value: &map[string][]point{"a": {{y: 2}}}, input: "y", decoded: "x", reply: "y"},
	} {
		expect := func(check, got, field string) {
			if refuses := strings.Contains(got, "the field "+field); refuses != (field != "") {
				t.Errorf("%s of %+v gives %q, want the field %q", check, c.value, got, field)
			}
		}
		expect("farm.Input", fmt.Sprint(plainjson.CheckArguments([]any{c.value})), c.input)
		expect("farm.Result", fmt.Sprint(plainjson.CheckDecoded(c.value)), c.decoded)
		expect("the result", (&caller{isMethod: true}).encodeForCaller(reflect.ValueOf(c.value)).Error, c.reply)
		expect("the result of a function", new(caller).encode(reflect.ValueOf(c.value)).Error, c.input)
		if r := encodeExactly(reflect.ValueOf(c.value)); r.Error != "" || r.Encoded == nil {
			t.Errorf("a caller in Go does not get %+v: %s", c.value, r.Error)
		}
	}
	withForms := map[string]any{"err": errors.New("boom"), "n": *big.NewInt(5), "set": struct{}{}}
	if r := new(caller).encode(reflect.ValueOf(withForms)); string(r.JSON) != `{"err":"boom","n":5,"set":{}}` {
		t.Errorf("the result is %s, with the error %q", r.JSON, r.Error)
	}
}

func TestKeyThatMissesItsField(t *testing.T) {
	type line struct{ UnitPrice int }
	type tagged struct {
		UnitPrice int `json:"unit_price"`
	}
	call := func(function any, input string) protocol.Result {
		c, err := callerOf(reflect.ValueOf(function), nil, &protocol.Request{})
		if err != nil {
			t.Fatal(err)
		}
		return c.call([]byte(input))
	}
	plain := func(l line) int { return l.UnitPrice }
	if r := call(plain, `{"unit_price":5}`); !strings.Contains(r.Error, "`json:\"unit_price\"`") {
		t.Errorf("the call gives %s, with the error %q", r.JSON, r.Error)
	}
	for _, r := range []protocol.Result{
		call(plain, `{"UnitPrice":5,"unit_price":6,"colour":"red"}`),
		call(func(l tagged) int { return l.UnitPrice }, `{"unit_price":5}`),
	} {
		if string(r.JSON) != "5" {
			t.Errorf("the call gives %s, with the error %q", r.JSON, r.Error)
		}
	}
}
