package scan_test

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"farm/internal/tables/codecs"
	"farm/internal/tables/scan"
	"farm/internal/testutil/seeds"
)

func open(t testing.TB, in io.Reader) *scan.Text {
	t.Helper()
	text, err := scan.Decode(bufio.NewReader(in), "utf-8", codecs.All{}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func allRows(t testing.TB, in io.Reader, separator rune) (rows []scan.Row, err error) {
	for r := open(t, in).Rows(separator, false); ; {
		row, err := r.Next()
		if errors.Is(err, io.EOF) {
			return rows, nil
		}
		if err != nil {
			return rows, err
		}
		row.Cells, row.Quoted = slices.Clone(row.Cells), slices.Clone(row.Quoted)
		rows = append(rows, row)
	}
}

func allValues(t testing.TB, in io.Reader, split bool) (values []string, err error) {
	v := open(t, in).Values(split)
	for err == nil {
		var value []byte
		if value, _, err = v.Next(); err == nil {
			values = append(values, string(value))
		}
	}
	if errors.Is(err, io.EOF) {
		return values, nil
	}
	return values, err
}

// Each cell that encoding/csv writes comes back, with the line of its row.
func TestWrittenRowsAreRead(t *testing.T) {
	pieces := []string{"a", "é", "x y", ",", ";", "\t|", `"`, `""`, "\nx", "x\r\nx", "#"}
	for seed := range seeds.Range(200, 5000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var file bytes.Buffer
		w := csv.NewWriter(&file)
		w.Comma = []rune{',', ';', '\t', '§'}[rnd.IntN(4)]
		file.WriteString("\n")
		var want [][]string
		var lines []int
		for range 1 + rnd.IntN(5) {
			cells := make([]string, 2+rnd.IntN(3))
			for i := range cells {
				for range rnd.IntN(3) {
					cells[i] += pieces[rnd.IntN(len(pieces))]
				}
			}
			file.WriteString([]string{"", "\n", "\r\n"}[rnd.IntN(3)])
			want, lines = append(want, cells), append(lines, 1+bytes.Count(file.Bytes(), []byte("\n")))
			w.WriteAll([][]string{cells})
		}
		got, err := allRows(t, iotest.OneByteReader(bytes.NewReader(file.Bytes())), w.Comma)
		if err != nil || len(got) != len(want) {
			t.Fatalf("seed %d: %q gives %v, %v", seed, &file, got, err)
		}
		for i, row := range got {
			if !slices.Equal(row.Cells, want[i]) || row.Line != lines[i] {
				t.Fatalf("seed %d: row %d of %q is %q on line %d, want %q on line %d", seed, i, &file, row.Cells, row.Line, want[i], lines[i])
			}
		}
	}
}

func TestFromUTF16(t *testing.T) {
	for in, want := range map[string]string{"\xff\xfea\x00\n\x00": "a\n", "\ufeffa": "a", "a\xe9": "a\xe9", "": ""} {
		if b, err := io.ReadAll(scan.FromUTF16(strings.NewReader(in))); string(b) != want || err != nil {
			t.Errorf("%q is %q, %v", in, b, err)
		}
	}
}

// The window does not grow with the file.
func TestLargeFilesAreStreamed(t *testing.T) {
	const lines = 100_000
	text := open(t, strings.NewReader(strings.Repeat("one,two,three\n", lines)))
	rows := text.Rows(',', false)
	for range lines {
		if _, err := rows.Next(); err != nil || cap(text.Rest()) > 2*scan.SampleBytes {
			t.Fatalf("a window of %d bytes: %v", cap(text.Rest()), err)
		}
	}
}

// Where encoding/csv in its strict mode reads a text, Rows gives the same cells. Short reads change
// nothing.
func FuzzRows(f *testing.F) {
	for _, text := range []string{"a,b\n\"1\"\"\",2\n", "\n\r\n \"a\nb\", c\r\n", "a,\"b\"x\n", "a,\"b", "5\" pipe,\"\"\r", "a\rb\r"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := allRows(t, strings.NewReader(text), ',')
		slow, slowErr := allRows(t, iotest.OneByteReader(strings.NewReader(text)), ',')
		if fmt.Sprint(got, err) != fmt.Sprint(slow, slowErr) {
			t.Fatalf("%v, %v, but byte by byte %v, %v", got, err, slow, slowErr)
		}
		strict := csv.NewReader(strings.NewReader(text))
		strict.FieldsPerRecord, strict.TrimLeadingSpace = -1, true
		want, strictErr := strict.ReadAll()
		if strictErr != nil || !isPlain(text) {
			return
		}
		isSame := func(r scan.Row, cells []string) bool {
			return slices.EqualFunc(r.Cells, cells, func(a, b string) bool { return strings.TrimSpace(a) == strings.TrimSpace(b) })
		}
		if err != nil || !slices.EqualFunc(got, want, isSame) {
			t.Fatalf("%v, %v, want %q", got, err, want)
		}
	})
}

// isPlain reports whether decoding leaves a text as it is, and whether it is within the limit.
func isPlain(text string) bool {
	return len(text) < 500 && strings.ToValidUTF8(text, "") == text && !strings.ContainsAny(text, "\r\ufeff")
}

// Each value is JSON, a text that is JSON stays as it is, and short reads change no value.
func FuzzValues(f *testing.F) {
	for _, text := range []string{`{"NaN": NaN, "a": "\" inf"}`, "[1,\n-Infinity]\n[]", "1 2\n", "{}{}\nnull", `["NaN\\", "inf"]`, "[1,]", "[1"} {
		f.Add(text, false)
		f.Add(text, true)
	}
	f.Fuzz(func(t *testing.T, text string, split bool) {
		got, err := allValues(t, strings.NewReader(text), split)
		slow, slowErr := allValues(t, iotest.OneByteReader(strings.NewReader(text)), split)
		if !slices.Equal(got, slow) || (err == nil) != (slowErr == nil) {
			t.Fatalf("%q, %v, but byte by byte %q, %v", got, err, slow, slowErr)
		}
		for _, value := range got {
			if !json.Valid([]byte(value)) || strings.Contains(value, "\n") {
				t.Fatalf("%q is not JSON on one line", value)
			}
		}
		var want, have bytes.Buffer
		if split || json.Compact(&want, []byte(text)) != nil || !isPlain(text) {
			return
		}
		if err != nil || len(got) != 1 || json.Compact(&have, []byte(got[0])) != nil || have.String() != want.String() {
			t.Fatalf("%q, %v, want %s", got, err, &want)
		}
	})
}
