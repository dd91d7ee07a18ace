package records

import (
	"errors"
	"io"
	"testing"

	"farm/internal/tables/codecs"
)

func BenchmarkRecords(b *testing.B) {
	for name, line := range map[string]string{
		"a.jsonl":  `{"id": 12345, "name": "some text", "values": [1.5, 2.5, 3.5]}` + "\n",
		"n.jsonl":  "12345\n",
		"a.csv":    "12345,some text,1.5\n",
		"list.txt": "some text\n",
	} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(line)))
			r, err := NewReader(&endless{line: line, left: b.N + 1}, name, ReaderOptions{Codecs: codecs.All{}, MaxRecord: 1 << 20, Header: NoHeader})
			for err == nil {
				_, err = r.Next()
			}
			if !errors.Is(err, io.EOF) {
				b.Fatal(err)
			}
		})
	}
}

func BenchmarkNumbers(b *testing.B) {
	o := ReaderOptions{Codecs: codecs.All{}, MaxRecord: 1 << 20, Header: NoHeader, Type: typeOf(b, "struct{A int; B, C float64}{}")}
	r, err := NewReader(&endless{line: "12345,0.25,-1234.5\n", left: b.N + 1}, "a.csv", o)
	for err == nil {
		_, err = r.Next()
	}
	if !errors.Is(err, io.EOF) {
		b.Fatal(err)
	}
}

func BenchmarkFittingJSON(b *testing.B) {
	const line = `{"id": 12345, "name": "some text", "count": 7, "values": [1.5, 2.5, 3.5]}` + "\n"
	o := ReaderOptions{Codecs: codecs.All{}, MaxRecord: 1 << 20, Type: typeOf(b, "struct{ID int; Name string; Count int64; Values []float64}{}")}
	b.SetBytes(int64(len(line)))
	r, err := NewReader(&endless{line: line, left: b.N + 1}, "a.jsonl", o)
	for err == nil {
		_, err = r.Next()
	}
	if !errors.Is(err, io.EOF) {
		b.Fatal(err)
	}
}
