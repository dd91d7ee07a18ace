package protocol

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"farm/internal/namespace"
)

// Stored programs speak this protocol for ever, so these bytes must never change.
func TestBytesOfVersion1(t *testing.T) {
	req := &Request{Number: 9, Task: "t", Job: "j", Attempt: 2, ScheduledFor: 3, Args: map[string]string{"a": "b"}, After: map[string]Dependency{"d": {[]byte("1"), "y", "m", nil}},
		CPUs: 4, Memory: 5, Units: map[string][]string{"g": {"0"}}, Call: "F", Inputs: [][]byte{[]byte("6")}, Skipped: 7, ForFold: true, Folder: FolderForOneCall}
	if got := hex.EncodeToString(req.Append(nil)); got != "090174016a0206010161016201016401310179016d080a010167010130014601013607010002" {
		t.Errorf("request: %s", got)
	}
	if got, err := ReadRequest(append(req.Append(nil), "later fields"...)); err != nil || !reflect.DeepEqual(got, req) {
		t.Errorf("%+v, %v", got, err)
	}
	resp := &Response{Number: 9, Refusal: "r", Type: "t", Spent: true, Allocated: 1, Results: []Result{{[]byte("1"), []byte("e"), "m", "x"}}}
	if got := hex.EncodeToString(resp.Append(nil)); got != "09017201740100020101310165016d0178" {
		t.Errorf("response: %s", got)
	}
	for flags := range 8 {
		resp.Lingering, resp.Answer, resp.Lendable = flags&1 != 0, flags&2 != 0, flags&4 != 0
		if got, err := ReadResponse(resp.Append(nil), 1); err != nil || !reflect.DeepEqual(got, resp) {
			t.Errorf("%+v, %v", got, err)
		}
	}
	setting := Setting{Main: true, StackBytes: 8, ReadsOptions: true, Lasting: true, EndsContexts: true, ReadsTemp: true, ExactReplies: true,
		ReadsWhole: true, Memory: 9, Borrows: true, ReadsSignals: true, ReadsZones: true}
	const text = "true 8 true true true true true true 9 true true true"
	if got, ok := ParseSetting(text + " later"); !ok || got != setting {
		t.Errorf("the setting of a later worker: %+v, %v", got, ok)
	}
	if got := setting.String(); got != text {
		t.Errorf("the setting is %q, want %q", got, text)
	}
}

// An earlier program ignores the end of a request, so the encoded results must come last.
func TestEncodedResultsFollowTheRequest(t *testing.T) {
	for _, method := range []*Method{nil, {Namespace: "a", Arguments: [][]byte{{1}}}} {
		req := &Request{After: map[string]Dependency{"d": {JSON: []byte("1")}}, Method: method}
		earlier := req.Append(nil)
		req.After["d"] = Dependency{JSON: []byte("1"), Encoded: []byte("e")}
		if !bytes.HasPrefix(req.Append(nil), earlier) {
			t.Errorf("%x does not begin with %x", req.Append(nil), earlier)
		}
		got, err := ReadRequest(req.Append(nil))
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got.After, req.After) || !reflect.DeepEqual(got.Method, method) {
			t.Errorf("got %+v, want %+v", got, req)
		}
	}
}

func TestLimitsOfCells(t *testing.T) {
	if MaxResult != namespace.DefaultMaxResult {
		t.Error("the limits of programs differ from those of cells")
	}
}

// An earlier program reads the beginning of such a request.
func TestObjectFollowsTheRequest(t *testing.T) {
	r := &Request{After: map[string]Dependency{"d": {JSON: []byte("1"), Encoded: []byte("e")}}, Method: &Method{Namespace: "a"}}
	plain := r.Append(nil)
	r.Method.Object, r.Method.Forget, r.Method.MayRemove = 300, []uint64{7, 1 << 40}, true
	body := r.Append(nil)
	if !bytes.HasPrefix(body, plain) {
		t.Errorf("%x does not begin with %x", body, plain)
	}
	got, err := ReadRequest(body)
	if err != nil {
		t.Fatal(err)
	}
	if again := got.Append(nil); !bytes.Equal(again, body) {
		t.Errorf("%x after decoding, want %x", again, body)
	}
}

func TestCollectFollowsTheRequest(t *testing.T) {
	r := &Request{Method: &Method{Keep: true}}
	earlier := r.Append(nil)
	r.Method.Collect = true
	body := r.Append(nil)
	if !bytes.Equal(body, append(earlier, 34)) {
		t.Errorf("the request is %x, and without Collect %x", body, earlier)
	}
	if got, err := ReadRequest(body); err != nil || !got.Method.Keep || !got.Method.Collect {
		t.Errorf("got %+v, %v", got, err)
	}
}
