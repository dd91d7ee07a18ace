package records

import (
	"strings"
	"testing"
)

func TestTableWriter(t *testing.T) {
	for _, c := range []struct{ in, csv string }{
		{`{"b":1.50,"a":"x"}` + "\n" + `{"a":"","c":[1,{"d":null}]}` + "\nnull\n" + `{"b":12345678901234567890,"a":null}` + "\n",
			"b,a,c\n1.50,x,\n,,\"[1,{\"\"d\"\":null}]\"\n,,\n12345678901234567890,,\n"},
		{"1\n\"a,b\"\n\"two\\nlines \\\"q\\\"\"\nnull\n\" x\"\ntrue\n", "value\n1\n\"a,b\"\n\"two\nlines \"\"q\"\"\"\n\"\"\n\" x\"\ntrue\n"},
		{"[1,\"é\"]\n[2]\n", "column1,column2\n1,é\n2,\n"},
		{"", ""},
		{"null\n{}\n", "value\n\"\"\n\"\"\n"},
	} {
		var out strings.Builder
		w, err := NewTableWriter(&out, CSV)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(c.in) {
			if _, err := w.Write([]byte(line)); err != nil {
				t.Error(err)
			}
		}
		if err := w.Close(); err != nil || out.String() != c.csv {
			t.Errorf("%s: %s, %v, want %s", c.in, out.String(), err, c.csv)
		}
	}
}

// A Reader can read the output of a TableWriter.
func TestWrittenTablesAreRead(t *testing.T) {
	const in = `{"id":"007","note":" a;b\t\"c\"\r\nd"}` + "\n" + `{"id":"8","note":""}` + "\n"
	for _, f := range []Format{CSV, TSV} {
		var out strings.Builder
		w, err := NewTableWriter(&out, f)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(in) {
			w.Write([]byte(line))
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if got, _, err := read("t."+string(f), out.String(), ReaderOptions{}); got != in || err != nil {
			t.Errorf("%s: %s, %v, of %q", f, got, err, out.String())
		}
	}
}
