package superstep

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"farm/internal/base/wire"
)

func blobs(texts ...string) (list [][]byte) {
	for _, text := range texts {
		list = append(list, []byte(text))
	}
	return list
}

// Each direct message differs from its predecessor in one part of its body, or in none.
var directMessages = []DirectMessage{
	{From: 1, To: 2},
	{From: 1, To: 2, Call: "f", Encoded: blobs("a", "b")},
	{From: 1, To: 300, Call: "f", Encoded: blobs("a", "b")},
	{From: 2, To: 0, Call: "g", Encoded: blobs("a", "b")},
	{From: 2, To: 0, Call: "g", Encoded: blobs("a", "c")},
	{From: 2, To: 0, Call: "g", Encoded: blobs("a", "c"), Inputs: blobs("1", "2")},
}

var (
	batch  = &Batch{Place: Place{1, 2, 3}, Order: Repeat, Unheard: true, Members: []string{"a", "b"}, Room: 4, DirectMessages: directMessages}
	answer = &Answer{Place: Place{1, 2, 3}, Lost: "no", Exit: Failure, Delivered: 4, Local: 5, Votes: 6, CallOutputs: []CallOutput{{7, []byte("x")}}, DirectMessages: directMessages}
)

func TestEncodingKeepsEveryField(t *testing.T) {
	for _, whole := range []any{*batch, *answer} {
		for field, value := range reflect.ValueOf(whole).Fields() {
			if value.IsZero() {
				t.Errorf("the test lacks a value for %s", field.Name)
			}
		}
	}
	if got, err := DecodeBatch(join(batch.Encode())); err != nil || !reflect.DeepEqual(got, batch) {
		t.Errorf("the batch is %+v, %v", got, err)
	}
	if got, err := DecodeAnswer(join(answer.Encode())); err != nil || !reflect.DeepEqual(got, answer) {
		t.Errorf("the answer is %+v, %v", got, err)
	}
}

func TestDecodersRefuseInvalidInput(t *testing.T) {
	batches := [][]byte{append(join(batch.Encode()), 0), join((&Batch{Order: Repeat + 1}).Encode()), join((&Batch{DirectMessages: make([]DirectMessage, MaxDirectMessages+1)}).Encode())}
	for n := range join(batch.Encode()) {
		batches = append(batches, join(batch.Encode())[:n])
	}
	for i, p := range batches {
		if _, err := DecodeBatch(p); err == nil {
			t.Errorf("batch %d is accepted", i)
		}
	}
	answers := [][]byte{append(join(answer.Encode()), 0), join((&Answer{Exit: Failure + 1}).Encode()), join((&Answer{CallOutputs: make([]CallOutput, MaxDirectMessages+1)}).Encode())}
	for n := range join(answer.Encode()) {
		answers = append(answers, join(answer.Encode())[:n])
	}
	for i, p := range answers {
		if _, err := DecodeAnswer(p); err == nil {
			t.Errorf("answer %d is accepted", i)
		}
	}
}

func TestBroadcastTravelsOnce(t *testing.T) {
	const size = 10_000
	var list []DirectMessage
	for to := range 50 {
		list = append(list, DirectMessage{To: to, Call: "f", Encoded: [][]byte{make([]byte, size)}})
	}
	encoded := join(encodeDirectMessages(nil, list))
	got := ReadDirectMessages(wire.NewReader(encoded))
	if SizeOf(list) > 2*size || len(encoded) > SizeOf(list) || &got[0].Encoded[0][0] != &got[49].Encoded[0][0] {
		t.Errorf("the list counts %d bytes, and has %d", SizeOf(list), len(encoded))
	}
}

func TestEmptyArgumentsHaveASize(t *testing.T) {
	list := []DirectMessage{{Encoded: make([][]byte, 1000)}}
	if encoded := join(encodeDirectMessages(nil, list)); len(encoded) > SizeOf(list) {
		t.Errorf("the list counts %d bytes, and has %d", SizeOf(list), len(encoded))
	}
}

func TestPiecesFitTogether(t *testing.T) {
	var j Joiner
	for _, size := range []int{1, PieceBytes, PieceBytes + 1, 3 * PieceBytes, 2} {
		whole := slices.Repeat([]byte("abcdefg"), size)[:size]
		for piece, rest := range Pieces(Encoding{whole}) {
			got, err := j.Add(piece, rest, uint64(size))
			isRight := got == nil
			if rest == 0 {
				isRight = bytes.Equal(got, whole)
			}
			if err != nil || len(piece) > PieceBytes || !isRight {
				t.Fatalf("%d bytes, %d before the end: %d bytes, %v", size, rest, len(got), err)
			}
		}
	}
}

func TestJoinerRefusesWrongPieces(t *testing.T) {
	type piece struct{ size, rest uint64 }
	for name, pieces := range map[string][]piece{
		"empty":      {{0, 0}},
		"too large":  {{11, 0}},
		"too long":   {{5, 6}},
		"overflow":   {{1, 1<<64 - 1}},
		"growing":    {{2, 4}, {2, 3}},
		"ends early": {{2, 4}, {2, 0}},
	} {
		var j Joiner
		var err error
		for _, p := range pieces {
			_, err = j.Add(make([]byte, p.size), p.rest, 10)
		}
		if !errors.Is(err, ErrPieces) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// FuzzDecode checks that no input causes a panic, and that an accepted one survives a further
// encoding.
func FuzzDecode(f *testing.F) {
	f.Add(join(batch.Encode()))
	f.Add(join(answer.Encode()))
	f.Fuzz(func(t *testing.T, p []byte) {
		if b, err := DecodeBatch(p); err == nil {
			again, err := DecodeBatch(join(b.Encode()))
			if err != nil || !bytes.Equal(join(again.Encode()), join(b.Encode())) {
				t.Errorf("%+v becomes %+v, %v", b, again, err)
			}
		}
		if a, err := DecodeAnswer(p); err == nil {
			again, err := DecodeAnswer(join(a.Encode()))
			if err != nil || !bytes.Equal(join(again.Encode()), join(a.Encode())) {
				t.Errorf("%+v becomes %+v, %v", a, again, err)
			}
		}
	})
}

func join(e Encoding) []byte { return slices.Concat(e...) }

func TestLargeArgumentsAreNotCopied(t *testing.T) {
	argument := func(n int) []byte { return bytes.Repeat([]byte{byte(n), 1, 2}, n)[:n] }
	large, small := argument(2*PieceBytes+1), argument(minSharedBytes-1)
	want := &Batch{DirectMessages: []DirectMessage{
		{To: 1, Call: "A", Encoded: [][]byte{large, small}},
		{To: 2, Call: "A", Encoded: [][]byte{large, small}},
		{To: 2, Call: "B", Inputs: [][]byte{argument(minSharedBytes)}, Encoded: [][]byte{argument(7), large}},
	}}
	e := want.Encode()
	if len(e) != 7 || &e[1][0] != &large[0] {
		t.Errorf("the encoding has %d slices, or a copy of the first argument", len(e))
	}
	var j Joiner
	var joined []byte
	for piece, rest := range Pieces(e) {
		var err error
		if joined, err = j.Add(piece, rest, MaxBytes); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := DecodeBatch(joined); err != nil || !reflect.DeepEqual(got.DirectMessages, want.DirectMessages) {
		t.Errorf("other letters have arrived, or an error: %v", err)
	}
}
