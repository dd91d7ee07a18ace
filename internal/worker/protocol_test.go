package worker

import (
	"bytes"
	"reflect"
	"testing"

	"farm/internal/base/wire/frame"
	"farm/internal/worker/internal/outcome"
)

func TestFramesRoundTrip(t *testing.T) {
	orders := []*request{
		{mode: loadNothing, task: "t", namespace: "s", attempt: 3, files: map[string][]byte{"f": []byte("x")}, args: map[string]string{"a": "1", "b": ""}, source: "x", call: "f", inputs: [][]byte{[]byte("1"), []byte("[2]")}, firstInput: 9,
			results: map[string][]byte{"x": []byte("1")}, missingResults: map[string][]byte{"y": []byte("it failed")}},
		{mode: loadAll, items: map[string][]byte{"v/x": []byte("1"), "d/f": []byte("2")}, isFold: true},
		{isMessage: true, omitsJSON: true, furtherMessages: []directMessage{{task: "t", call: "f", inputs: [][]byte{nil}, encoded: [][]byte{{1}}}}},
		{mode: loadDelta, delta: delta{Put: map[string][]byte{"v/x": []byte("1")}, Delete: []string{"v/a", "v/b"}}, setVariable: "x", value: []byte("7")},
	}
	for _, req := range orders {
		if got, err := readRequest(req.append(nil, nil)); err != nil || !reflect.DeepEqual(got, req) {
			t.Errorf("%+v, %v; want %+v", got, err, req)
		}
	}
	answers := []*response{
		{value: []byte("1"), valueType: "int", results: outcome.Results{JSON: [][]byte{[]byte("2")}}, delta: delta{Put: map[string][]byte{"v/x": []byte("1")}, Delete: []string{"v/a"}}},
		{retireChild: true, failure: &outcome.Failure{Kind: outcome.Panic, Message: "boom", Stack: []string{"1:2"}, Permanent: true}},
		{failure: &outcome.Failure{Kind: outcome.Call, Message: "input 1: no"}, results: outcome.Results{Failed: []outcome.InputError{{Index: 1, Message: "no"}}, JSON: [][]byte{[]byte("2"), nil}}},
	}
	for _, resp := range answers {
		b, err := frame.End(resp.append(frame.Start(nil, frameResponse)))
		if err != nil {
			t.Fatal(err)
		}
		kind, body, err := frame.Read(bytes.NewReader(b), maxResponse)
		if err != nil || kind != frameResponse {
			t.Fatal(kind, err)
		}
		if got, err := readResponse(body); err != nil || !reflect.DeepEqual(got, resp) {
			t.Errorf("%+v, %v; want %+v", got, err, resp)
		}
	}
}

// FuzzAnswer checks that arbitrary bytes from a child give an error or a valid response.
func FuzzAnswer(f *testing.F) {
	f.Add((&response{value: []byte("1"), results: outcome.Results{JSON: [][]byte{nil}}}).append(nil))
	f.Add((&response{failure: &outcome.Failure{Kind: "x"}}).append(nil))
	f.Add([]byte{0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, b []byte) {
		resp, err := readResponse(b)
		if err != nil {
			return
		}
		again, err := readResponse(resp.append(nil))
		if err != nil || !reflect.DeepEqual(again, resp) {
			t.Errorf("%+v, %v; want %+v", again, err, resp)
		}
	})
}
